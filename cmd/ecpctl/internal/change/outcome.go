package change

import (
	"context"
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// A wait follows the rollouts that supersede its own. Their success proves nothing if one of them has
// undone the change, and old rollouts are deleted. The outcome in the fleet's status has the last word.

// isWithdrawn reports whether a revision was undone before it reached all proxies.
func isWithdrawn(s *wire.FleetStatus) bool { return s.Undone != nil && !s.Undone.Delivered }

// checkOutcome fails if a command's change was undone before it reached all proxies. followed is the
// status of the revision at which the wait has ended. checkOutcome returns the status to report.
func checkOutcome(
	ctx context.Context, c *client.Client, fleet string, followed *wire.FleetStatus, own Scope, changed *wire.Changed, until time.Time,
) (*wire.FleetStatus, error) {
	for {
		if followed.Revision == changed.Revision && !isWithdrawn(followed) {
			return followed, nil
		}
		status, err := failIfWithdrawn(ctx, c, fleet, changed.Revision)
		if err != nil && !revertsAnotherChange(status, changed) {
			return status, err
		}
		if !isWithdrawn(followed) {
			return followed, nil
		}
		// Only somebody else's revision was undone, so the undoing one delivers the change.
		if followed, err = converge(ctx, c, fleet, followed.Undone.Revision, own, changed, until); err != nil {
			return nil, err
		}
	}
}

// revertsAnotherChange reports whether a command that changed nothing has waited for a revision that a
// client then undid. That says nothing about the command's own input. status may be nil.
func revertsAnotherChange(status *wire.FleetStatus, changed *wire.Changed) bool {
	if status == nil || len(changed.Changed)+len(changed.Documents) > 0 {
		return false
	}
	return status.Undone.Cause == wire.CauseRevert || status.Undone.Cause == wire.CauseRollback
}

// failIfWithdrawn returns the status of a revision, and an error with exit code 4 if the revision was
// undone before it reached all proxies.
func failIfWithdrawn(ctx context.Context, c *client.Client, fleet string, revision uint64) (*wire.FleetStatus, error) {
	status, err := c.FleetStatus(ctx, fleet, client.StatusQuery{Revision: revision})
	if err != nil {
		return nil, fmt.Errorf("checking the outcome of revision %d: %w", revision, err)
	}
	if !isWithdrawn(status) {
		return status, nil
	}
	return status, errWithdrawn(status)
}

// errWithdrawn returns the error for a revision that was undone before it reached all proxies.
func errWithdrawn(status *wire.FleetStatus) error {
	undone, revision := status.Undone, status.Revision
	reason := undone.Reason
	if undone.Proxy != "" {
		reason = fmt.Sprintf("the rollout failed on proxy %s: %s", undone.Proxy, reason)
	}
	err := fmt.Errorf("revision %d has reverted revision %d before it reached all proxies: %s", undone.Revision, revision, cli.Clean(reason))
	return &cli.ExitError{
		Code: cli.ExitRejected, Err: err, RolledBackTo: revision - 1, BrokeSite: undone.Cause == wire.CauseTraffic,
	}
}
