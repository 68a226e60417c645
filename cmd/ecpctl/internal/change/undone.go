package change

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// A rollout can succeed although a later revision has undone what the command asked for: somebody has
// reverted its revision, or the site check has reverted an earlier one that the command only repeated.

// Repeat makes a dry run of a command that has already been applied.
type Repeat func(context.Context) (*wire.Changed, error)

// AwaitChange follows the rollout of a write, as --wait asks. Without that flag, it watches a new revision
// briefly, and returns no status. A wait for the site check also fails if the change was reverted meanwhile.
// own and repeat may be nil.
func AwaitChange(
	ctx context.Context, env *cli.Env, c *client.Client, f *Flags, changed *wire.Changed, own Scope, repeat Repeat,
) (*wire.FleetStatus, error) {
	switch isNew := len(changed.Changed)+len(changed.Documents) > 0; {
	case !f.FollowsRollout(), !f.Wait.On && !isNew:
		return nil, nil
	case !f.Wait.On:
		return nil, watchChange(ctx, env, c, f.Fleet, changed.Revision)
	}
	status, err := await(ctx, env, c, f.Fleet, changed, f.Wait, own)
	lingers := f.Wait.Goal == WaitHealthy || f.Wait.Goal == waitChecked
	if err != nil || !lingers {
		return status, err
	}
	later, err := revisionsAfter(ctx, c, f.Fleet, changed.Revision)
	if err != nil {
		warnUnchecked(env, err)
		return status, nil
	}
	if len(later) > 0 {
		noteEarlierReverts(ctx, env, c, f.Fleet, changed.Revision)
	}
	if err := checkOwnRevision(env, changed, later); err != nil || repeat == nil {
		return status, err
	}
	return status, checkRepeated(ctx, env, changed.Revision, later, repeat)
}

// noteEarlierReverts names the revisions before own that the site check has reverted since. A script may
// wait only for its last write. That write has succeeded, so the exit code does not change.
func noteEarlierReverts(ctx context.Context, env *cli.Env, c *client.Client, fleet string, own uint64) {
	for r, err := range c.Rollouts(ctx, fleet) {
		if err != nil {
			warnUnchecked(env, err)
			return
		}
		if r.To < own && own < r.RevertedBy {
			env.Note("notice: the earlier revision %d (by %s) %s, and revision %d has reverted it: %s",
				r.To, cli.Clean(r.By), RevertCause(&r), r.RevertedBy, cli.Clean(r.Reason))
		}
	}
}

// RevertCause says why the cluster has reverted a rollout's revision.
func RevertCause(r *wire.Rollout) string {
	if r.Cause == wire.CauseRejected {
		return "was part of a rejected rollout"
	}
	return "broke a site"
}

// SuggestIndependentChanges names the setting that would have spared some of the revisions which a
// rejection has rolled back.
func SuggestIndependentChanges(ctx context.Context, env *cli.Env, c *client.Client, fleet string, r *wire.Rollout) {
	if r.Cause != wire.CauseRejected || len(r.Reverted) < 2 {
		return
	}
	f, err := c.GetFleet(ctx, fleet)
	if err == nil && f.Settings.Changes != wire.ChangesIndependent && f.Labels[kinds.LabelManagedBy] == "" {
		env.Note("notice: one rejection has undone %d revisions; if each change is safe without the others, run: "+
			"ecpctl create fleet %s --changes independent%s", len(r.Reverted), fleet, env.TenantFlag())
	}
}

// WatchRollout prints the progress of a revision until it is stable. It also fails if the site check has
// reverted an earlier revision in the meantime, because a pipeline may watch once after several writes.
func WatchRollout(ctx context.Context, env *cli.Env, c *client.Client, fleet string, revision uint64) (*wire.Rollout, error) {
	said := ""
	say := func(line string) {
		if line != said {
			env.Say("%s", line)
		}
		said = line
	}
	follow := func(n uint64) (*wire.Rollout, error) {
		return followWithWarning(ctx, env, c, fleet, n, WaitHealthy, time.Time{}, say)
	}
	last, err := follow(revision)
	if err != nil {
		return nil, err
	}
	for r, err := range c.Rollouts(ctx, fleet) {
		if err != nil {
			warnUnchecked(env, err)
			break
		}
		isLaterRejection := r.To > revision && r.Cause == wire.CauseRejected
		if r.RevertedBy >= revision && !isLaterRejection {
			return follow(r.To) // this returns its failure
		}
	}
	if last.To != revision || last.State == "" { // the revision's own rollout was superseded or deleted
		if _, err := failIfWithdrawn(ctx, c, fleet, revision); err != nil {
			return nil, err
		}
	}
	return last, nil
}

// revisionsAfter returns the revisions that follow one, newest first.
func revisionsAfter(ctx context.Context, c *client.Client, fleet string, revision uint64) (later []wire.Revision, err error) {
	for r, err := range c.Revisions(ctx, fleet) {
		if err != nil || r.Revision <= revision {
			return later, err
		}
		later = append(later, r)
	}
	return later, nil
}

// checkOwnRevision fails if the command has made a revision, and a later one has reverted it. Scripts
// rely on exit code 0 after a rollback, so that is only a warning.
func checkOwnRevision(env *cli.Env, changed *wire.Changed, later []wire.Revision) error {
	if len(changed.Changed)+len(changed.Documents) == 0 {
		return nil // the revision is somebody else's
	}
	own := changed.Revision
	for _, r := range later {
		if r.RevertOf == own {
			err := fmt.Errorf("revision %d has reverted revision %d during the wait (by %s)", r.Revision, own, cli.Clean(r.By))
			return &cli.ExitError{Code: cli.ExitRejected, Err: err, RolledBackTo: own - 1}
		}
		if r.RollbackOf > 0 && r.RollbackOf < own {
			env.Note("warning: revision %d has rolled the fleet back to revision %d during the wait (by %s), which undoes revision %d",
				r.Revision, r.RollbackOf, cli.Clean(r.By), own)
			return nil
		}
	}
	return nil
}

// checkRepeated fails if the revert of a revision up to own has changed something that the command
// would now change again.
func checkRepeated(ctx context.Context, env *cli.Env, own uint64, later []wire.Revision, repeat Repeat) error {
	reverts := slices.DeleteFunc(slices.Clone(later), func(r wire.Revision) bool { return r.RevertOf == 0 || r.RevertOf > own })
	if len(reverts) == 0 {
		return nil
	}
	again, err := repeat(ctx)
	if err != nil {
		warnUnchecked(env, err)
	}
	if again == nil {
		return nil
	}
	missing := map[[2]string]bool{}
	for _, ch := range NewList(again.Documents, again.Changed).Direct {
		missing[[2]string{ch.Type, ch.Name}] = true
	}
	for _, r := range reverts {
		for _, ch := range NewList(r.Documents, r.Changed).Direct {
			if missing[[2]string{ch.Type, ch.Name}] {
				err := fmt.Errorf("revision %d has reverted revision %d during the wait, so %s %s is no longer as requested\n%s",
					r.Revision, r.RevertOf, ch.Type, cli.Clean(ch.Name), cli.Clean(r.Message))
				return &cli.ExitError{Code: cli.ExitRejected, Err: err}
			}
		}
	}
	return nil
}

func warnUnchecked(env *cli.Env, err error) {
	env.Note("warning: cannot check whether the change was reverted during the wait: %s", cli.Clean(cli.ErrorSummary(err)))
}

// repeatPlan returns the dry run of a plan that has been applied with f.
func repeatPlan(env *cli.Env, c *client.Client, f *Flags, p *Plan) Repeat {
	return func(ctx context.Context) (*wire.Changed, error) {
		again := *f
		again.Expect = nil
		tried, err := Preview(ctx, env, c, &again, p)
		if err != nil {
			return nil, err
		}
		return tried.Change, nil
	}
}
