package change

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// A rollout succeeds beside a rejected resource that it does not touch. A command whose own input
// contains or needs that resource still fails if it changes nothing, or changes an affected site. It
// succeeds if it changes only other sites, because pipelines apply all of their files for each change.

// repairGrace is how long the status may still name a resource that was repaired beside another rejection.
const repairGrace = 3 * time.Second

// needsRejected reports whether a command with this scope must fail for a standing rejection.
func (s Scope) needsRejected(status *wire.FleetStatus, changed *wire.Changed) bool {
	has := func(name string) bool { return s[name] }
	d := status.NeedsRejected
	if d == nil || !slices.ContainsFunc(slices.Concat(d.Sites, d.Objects), has) {
		return false
	}
	isAffected := func(document wire.Change) bool {
		isShared := strings.HasPrefix(document.Name, "Gateway/")
		return !isShared && slices.Contains(d.Objects, document.Name)
	}
	unchanged := len(changed.Changed)+len(changed.Documents) == 0
	return unchanged || slices.ContainsFunc(changed.Documents, isAffected)
}

// failForRejection prints and returns the status without a revision, which has all rejections.
func failForRejection(ctx context.Context, env *cli.Env, c *client.Client, fleet string) (*wire.FleetStatus, error) {
	status, err := c.FleetStatus(ctx, fleet, client.StatusQuery{})
	if err == nil { // the list is optional
		sayUnsynced(env, status)
	}
	err = errors.New("a proxy still rejects a resource that this configuration needs; nothing was rolled back\n" +
		"repair or delete the resource")
	return status, &cli.ExitError{Code: cli.ExitRejected, Err: err}
}

// warnOfRejections says that a successful wait has ignored a rejection.
func warnOfRejections(env *cli.Env, s *wire.FleetStatus) {
	if s.NeedsRejected != nil {
		env.Note(`warning: a proxy still rejects part of fleet %s; see "ecpctl proxies --fleet %[1]s%[2]s"`,
			cli.Clean(s.Fleet), env.TenantFlag())
	}
}
