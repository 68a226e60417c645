package change

import (
	"context"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// suspicionInterval is how often a wait asks whether its revision is suspected of causing restarts.
const suspicionInterval = 15 * time.Second

// followWithWarning is like [FollowRollout]. A wait for stability also prints the critical problem of
// "ecpctl status" if the revision may cause restarts. The exit code does not change, because the revision
// stays, and the proxies may have a fault of their own.
func followWithWarning(
	ctx context.Context, env *cli.Env, c *client.Client, fleet string, revision uint64, goal string, until time.Time, tell func(line string),
) (*wire.Rollout, error) {
	if goal != WaitHealthy {
		return FollowRollout(ctx, env, c, fleet, revision, goal, until, tell)
	}
	warned := false
	asked := time.Now()
	r, err := FollowRollout(ctx, env, c, fleet, revision, goal, until, func(line string) {
		if !warned && time.Since(asked) >= suspicionInterval {
			warned = warnIfSuspected(ctx, env, c, fleet, revision)
			asked = time.Now()
		}
		tell(line)
	})
	if !warned && ctx.Err() == nil {
		warnIfSuspected(ctx, env, c, fleet, revision)
	}
	return r, err
}

// warnIfSuspected reports whether it has printed a problem. It asks for the fleet's status first, because
// the list of problems checks the whole tenant.
func warnIfSuspected(ctx context.Context, env *cli.Env, c *client.Client, fleet string, revision uint64) bool {
	status, err := c.FleetStatus(ctx, fleet, client.StatusQuery{Revision: revision})
	if err != nil || !status.Suspected {
		return false // the wait's own requests report a failure
	}
	cause := "proxies keep restarting, and the change may be the cause"
	next := "ecpctl status" + env.TenantFlag()
	if all, err := c.Problems(ctx, client.ProblemsOptions{Tenant: c.Tenant()}); err == nil {
		for _, p := range all.Problems {
			isUnexplained := p.Code == "ProxiesRestarting" && p.Severity == "critical"
			if isUnexplained && p.Fleet == fleet {
				cause, next = p.Cause, p.Next
			}
		}
	}
	env.Progress("")
	env.Note("critical: %s", cli.Clean(cause))
	env.Note("next: %s", cli.Clean(next))
	return true
}
