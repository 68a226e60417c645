package change

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// mayRollBack reports whether a rollout's site check can still revert it.
func mayRollBack(r *wire.Rollout) bool {
	c := r.SiteCheck
	return c != nil && r.From > 0 && c.Mode == wire.SiteCheckRollback && c.Result == wire.SiteCheckPending
}

// mayBeReverted reports whether the check of an earlier rollout can still revert r too, or just has.
func mayBeReverted(ctx context.Context, c *client.Client, fleet string, r *wire.Rollout) bool {
	if r.SiteCheck == nil || r.Spread.IsZero() || !r.Ended.IsZero() {
		return false
	}
	for other, err := range c.Rollouts(ctx, fleet) {
		if err != nil || other.To < r.To && mayRollBack(&other) || other.To == r.To && other.State == wire.RolloutDegraded {
			return true
		}
	}
	return false
}

// UndoAdvice names the commands that undo a rollout with findings. The rollback has the revision, because
// the last good one need not be the previous stable one. A revert keeps later changes, but is suggested
// only if a single revision can be the cause. Findings without a last good revision cannot be undone.
func UndoAdvice(env *cli.Env, fleet string, r *wire.Rollout) string {
	lastGood := r.SiteCheck.LastGood
	if lastGood == 0 {
		return "the previous backend fails too, so start the new one, or correct its address"
	}
	rollback := fmt.Sprintf("to roll back: ecpctl rollout undo --fleet %s --to %d%s", fleet, lastGood, env.TenantFlag())
	if lastGood+1 != r.To {
		return rollback
	}
	return fmt.Sprintf("to undo only this revision: ecpctl revert %d --fleet %s%s\n%s", r.To, fleet, env.TenantFlag(), rollback)
}

// RevertedLine says how a failed rollout was undone. r.Reverted must not be empty.
func RevertedLine(ctx context.Context, c *client.Client, fleet string, r *wire.Rollout) string {
	if all := revertedTogether(ctx, c, fleet, r); len(all) > 1 {
		return fmt.Sprintf("revision %d reverts revisions %s, and keeps the other changes", r.RevertedBy, strings.Join(all, ", "))
	}
	if r.RevertedBy > r.To+1 { // without later revisions, a revert is the same as a rollback
		return fmt.Sprintf("revision %d reverts revision %d, and keeps the later changes", r.RevertedBy, r.To)
	}
	return "rolled " + RollbackLine(r.Restored, slices.Max(r.Reverted))
}

// revertedTogether returns the revisions that the revert of r has undone, as far as it can list them.
func revertedTogether(ctx context.Context, c *client.Client, fleet string, r *wire.Rollout) (revisions []string) {
	if r.RevertedBy == 0 {
		return nil
	}
	for other, err := range c.Rollouts(ctx, fleet) {
		if err != nil {
			break
		}
		if other.RevertedBy == r.RevertedBy {
			revisions = append(revisions, strconv.FormatUint(other.To, 10))
		}
	}
	slices.Reverse(revisions)
	return revisions
}

// errBroken ends the wait for a rollout that has broken a site, or is held because another one has.
func errBroken(env *cli.Env, fleet string, r *wire.Rollout) error {
	err := fmt.Errorf("revision %d is %s\nto roll back: ecpctl rollout abort --fleet %s%s", r.To, r.Reason, fleet, env.TenantFlag())
	if r.SiteCheck.IsBroken() {
		err = fmt.Errorf("revision %d broke a site, and was not rolled back: %s\n%s", r.To, r.SiteCheck.Detail, UndoAdvice(env, fleet, r))
	}
	if r.Culprit > 0 || r.State == wire.RolloutPaused {
		err = fmt.Errorf("%w\nto continue: ecpctl rollout promote --fleet %s%s", err, fleet, env.TenantFlag())
	}
	return &cli.ExitError{Code: cli.ExitWait, Err: err}
}

// NoteSiteCheck prints what a successful wait has not established about a rollout's sites.
func NoteSiteCheck(ctx context.Context, env *cli.Env, c *client.Client, fleet string, r *wire.Rollout) {
	check := r.SiteCheck
	switch {
	case check == nil, r.From == 0, r.Steps[len(r.Steps)-1].Proxies == 0:
		return
	case check.HasFindings():
		env.Note("warning: a site is %s after revision %d: %s", check.Result, r.To, cli.Clean(check.Detail))
		env.Note("%s", UndoAdvice(env, fleet, r))
	case check.Result == wire.SiteCheckPending:
		env.Note("the site check continues; to wait for it: ecpctl rollout status --fleet %s --watch%s", fleet, env.TenantFlag())
	case check.Result == wire.SiteCheckUnknown && r.State == wire.RolloutHealthy:
		env.Note("the site check has no verdict: %s", cli.Clean(check.Detail))
	}
	if check.Mode != wire.SiteCheckReport {
		return
	}
	if f, err := c.GetFleet(ctx, fleet); err == nil && f.Settings.SiteCheck == "" {
		env.Note("notice: fleet %s only reports changes that break a site; to roll them back: ecpctl create fleet %[1]s --site-check rollback%s",
			fleet, env.TenantFlag())
	}
}

// maxProbesShown is how many passed probes a wait prints.
const maxProbesShown = 5

// noteProbes prints the probes that a change has passed, if traffic gave the site check no evidence.
func noteProbes(env *cli.Env, r *wire.Rollout, probed []string) {
	hasNoVerdict := r.SiteCheck != nil && r.SiteCheck.Result == wire.SiteCheckUnknown
	if !hasNoVerdict || r.State != wire.RolloutHealthy {
		return
	}
	for _, result := range probed[:min(len(probed), maxProbesShown)] {
		env.Note("the probe passed: %s", cli.Clean(result))
	}
	if more := len(probed) - maxProbesShown; more > 0 {
		env.Note("the probe also passed for %s", cli.Plural(more, "other backend"))
	}
}
