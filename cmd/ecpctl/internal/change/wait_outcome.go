package change

import (
	"context"
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// keptPauseGrace is how long the leader may take to end a kept pause for a change that adds a protection.
const keptPauseGrace = 2 * time.Second

// awaitStable follows the outcome of a revision whose rollout is no longer kept, until the revision is stable
// or undone. Like --wait=healthy, it has no timeout.
func awaitStable(ctx context.Context, c *client.Client, fleet string, revision uint64) error {
	// An unknown outcome still shows a recent undo. The fleet's stable revision then tells when the wait is
	// over. A rollback advances that too, so the outcome is read once more afterwards.
	var stable uint64
	for {
		status, err := c.FleetStatus(ctx, fleet, client.StatusQuery{Revision: revision})
		if err != nil {
			return fmt.Errorf("checking the outcome of revision %d: %w", revision, err)
		}
		// The callers report a change that was undone before it reached all proxies.
		if undone := status.Undone; undone != nil && undone.Delivered {
			err := fmt.Errorf("revision %d has reverted revision %d: %s", undone.Revision, revision, cli.Clean(undone.Reason))
			return &cli.ExitError{Code: cli.ExitRejected, Err: err, RolledBackTo: revision - 1, BrokeSite: undone.Cause == wire.CauseTraffic}
		}
		isUnknown := status.Outcome == wire.OutcomeUnknown && stable < revision
		isOpen := isUnknown || status.Outcome == wire.OutcomePending || status.Outcome == wire.OutcomeDelivered
		if !isOpen || status.Proxies.Connected == 0 {
			return nil
		}
		if isUnknown {
			f, err := c.GetFleet(ctx, fleet)
			if err != nil {
				return fmt.Errorf("checking whether revision %d is stable: %w", revision, err)
			}
			stable = f.Stable
			if stable >= revision {
				continue
			}
		}
		if err := failIfStopped(ctx, c, fleet, status); err != nil {
			return err
		}
		select {
		case <-time.After(PollInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// failIfStopped fails if a revision cannot become stable until an operator continues the newest rollout.
func failIfStopped(ctx context.Context, c *client.Client, fleet string, status *wire.FleetStatus) error {
	r, err := c.GetRollout(ctx, fleet)
	if err != nil {
		return fmt.Errorf("watching the rollout of revision %d: %w", status.Revision, err)
	}
	isHeld := r.Culprit > 0 && r.Culprit <= status.Revision && r.Ended.IsZero()
	isPending := status.Outcome == wire.OutcomePending || r.From < status.Revision && r.Spread.IsZero()
	isPaused := r.State == wire.RolloutPaused && isPending
	if !isHeld && !isPaused {
		return nil
	}
	return &cli.ExitError{Code: cli.ExitWait, Err: fmt.Errorf("the rollout of revision %d has stopped: %s", r.To, r.Reason)}
}

// retryCommand returns the command that retries a failed revision, and no other.
func retryCommand(env *cli.Env, fleet string, revision uint64) string {
	return fmt.Sprintf("ecpctl rollout retry --fleet %s%s --revision %d", fleet, env.TenantFlag(), revision)
}
