package change

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// A rollout succeeds beside a rejected resource that it does not touch. A command whose own input
// contains or needs that resource must still fail, even if it has changed nothing.

// repairGrace is how long the status may still name a resource that was repaired beside another rejection.
const repairGrace = 3 * time.Second

// needsRejected reports whether the scope contains or needs a resource that a proxy rejects.
func (s Scope) needsRejected(status *wire.FleetStatus) bool {
	has := func(name string) bool { return s[name] }
	d := status.NeedsRejected
	return d != nil && slices.ContainsFunc(slices.Concat(d.Sites, d.Objects), has)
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
