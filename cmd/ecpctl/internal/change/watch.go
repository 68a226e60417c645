package change

import (
	"context"
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// Without --wait, a write watches its rollout only for as long as an ACK or a NACK is about to decide it.
// It fails only if the change has failed. In every other case, it says what is pending, and succeeds.

const (
	// watchLimit is the longest time for which a write watches its rollout.
	watchLimit = 10 * time.Second
	// watchPoll is how long one request waits for the proxies, before the rollout is read again.
	watchPoll = 250 * time.Millisecond
	// stalledGrace replaces watchLimit if only proxies that were already unresponsive are pending.
	stalledGrace = time.Second
)

// watch follows the rollout of a new revision.
type watch struct {
	env      *cli.Env
	c        *client.Client
	fleet    string
	revision uint64

	// status and rollout are the latest observation, and nil before the first. The rollout is the one that
	// delivers the revision, and stays nil if it is no longer kept.
	status  *wire.FleetStatus
	rollout *wire.Rollout
}

// watchChange returns an error with exit code 4 if a new revision is rejected or rolled back within
// watchLimit. A failure to watch is only a warning, because the write has succeeded.
func watchChange(ctx context.Context, env *cli.Env, c *client.Client, fleet string, revision uint64) error {
	w := &watch{env: env, c: c, fleet: fleet, revision: revision}
	limited, cancel := context.WithTimeout(ctx, watchLimit)
	defer cancel()
	err := w.run(limited)
	env.Progress("")
	timedOut := limited.Err() != nil && w.status != nil
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && !timedOut:
		env.Note("warning: cannot check whether the proxies accept revision %d: %s", revision, cli.Clean(cli.ErrorSummary(err)))
		return nil
	case w.status == nil:
		return nil // the fleet has no proxies
	}
	if err := w.failure(ctx); err != nil {
		return err
	}
	w.sayProgress()
	return nil
}

// run observes the rollout until waiting is pointless.
func (w *watch) run(ctx context.Context) error {
	fleet, err := w.c.GetFleet(ctx, w.fleet)
	if err != nil || fleet.Connected == 0 {
		return err
	}
	started := time.Now()
	for {
		next := time.After(PollInterval) // a node responds immediately while a proxy rejects the revision
		if err := w.observe(ctx); err != nil {
			return err
		}
		if w.isDecided() || time.Since(started) >= stalledGrace && w.isStalled(ctx) {
			return nil
		}
		w.env.Progress(rolloutLine(w.rollout))
		select {
		case <-next:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (w *watch) observe(ctx context.Context) error {
	status, err := w.c.FleetStatus(ctx, w.fleet, client.StatusQuery{Revision: w.revision, Wait: watchPoll})
	if err != nil {
		return err
	}
	rollout, _, err := deliveringRollout(ctx, w.c, w.fleet, w.revision, w.revision)
	if err != nil {
		return err
	}
	w.status = status
	w.rollout = rollout
	return nil
}

// isDecided reports whether no further ACK or NACK is due.
func (w *watch) isDecided() bool {
	r, n := w.rollout, w.status.Proxies
	if r == nil || w.status.Undone != nil {
		return true
	}
	isDelivering := r.State == wire.RolloutProgressing && r.Spread.IsZero()
	allAccepted := n.Pending == 0 && n.Rejected == 0
	return !isDelivering || allAccepted || w.obstacle() != ""
}

// obstacle describes the pause, queue, bake time or approval that delays the rollout, or returns "".
func (w *watch) obstacle() string {
	r, n := w.rollout, w.status.Proxies
	if r == nil {
		return ""
	}
	step := r.Steps[r.Step-1]
	stepAccepted := n.Rejected == 0 && n.Synced >= max(int(step.Proxies), 1)
	switch {
	case r.State == wire.RolloutPaused:
		return "the rollout is paused: " + cli.ExplainRestore(r.Reason)
	case r.QueuedBehind > 0:
		return r.Reason
	case !r.Spread.IsZero(), !stepAccepted:
		return ""
	case step.Bake != "":
		return fmt.Sprintf("step %d of %d bakes for %s", r.Step, len(r.Steps), step.Bake)
	case step.Approval:
		return fmt.Sprintf("step %d of %d needs approval", r.Step, len(r.Steps))
	default:
		return ""
	}
}

// isStalled reports whether each pending proxy has lost its node, or has left an earlier revision
// unacknowledged for longer than watchLimit. Such proxies would otherwise delay every write.
func (w *watch) isStalled(ctx context.Context) bool {
	n := w.status.Proxies
	if n.Rejected > 0 {
		return false // the leader's verdict is due
	}
	if n.Pending == w.status.Reconnecting {
		return true
	}
	var accepted uint64
	for _, p := range w.status.Pending {
		accepted = max(accepted, p.Revision)
	}
	if accepted+1 >= w.revision {
		return false
	}
	missed, err := w.c.GetRevision(ctx, w.fleet, accepted+1)
	return err == nil && w.rollout.Started.Sub(missed.At) >= watchLimit
}

// failure returns the same error as --wait if the change has failed, and otherwise nil.
func (w *watch) failure(ctx context.Context) error {
	r := w.rollout
	switch {
	case r != nil && r.State == wire.RolloutDegraded:
		return errFailed(ctx, w.env, w.c, w.fleet, r)
	case isWithdrawn(w.status):
		return errWithdrawn(w.status)
	case r != nil && isPausedByRejection(r):
		return errPaused(r)
	default:
		return nil
	}
}

// sayProgress prints how far a change that has not failed has come.
func (w *watch) sayProgress() {
	n, obstacle := w.status.Proxies, w.obstacle()
	connected := cli.Plural(n.Connected, "connected proxy")
	if obstacle == "" && n.Synced > 0 && n.Synced == n.Connected {
		baking := ""
		if w.status.Outcome != wire.OutcomeStable {
			baking = ", not stable yet"
		}
		w.env.Say("revision %d: %s, all synced%s", w.revision, connected, baking)
		return
	}
	if obstacle == "" {
		obstacle = w.describeUnsynced()
	}
	w.env.Note("revision %d: %d of %s synced%s%s", w.revision, n.Synced, connected, exceptHeld(n), cli.Prefixed("; ", cli.Clean(obstacle)))
	w.env.Note("to follow the rollout: ecpctl rollout status --fleet %s --watch%s", w.fleet, w.env.TenantFlag())
}

// describeUnsynced names a proxy that lacks the revision, or returns "".
func (w *watch) describeUnsynced() string {
	s := w.status
	switch {
	case len(s.Rejections) > 0:
		return fmt.Sprintf("%d rejected, such as %s: %s", s.Proxies.Rejected, s.Rejections[0].Proxy, s.Rejections[0].Detail)
	case w.rollout != nil && w.rollout.Reason != "":
		return w.rollout.Reason
	case len(s.Pending) > 0:
		first := s.Pending[0]
		return fmt.Sprintf("%d pending, such as %s%s", s.Proxies.Pending, first.Proxy, cli.Prefixed(", waiting for ", first.WaitingFor))
	default:
		return ""
	}
}
