package fsm

import (
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// phase is the stage of a rollout's life. It is derived from the stored fields and never stored itself,
// so phases can be added or renamed without a feature level.
type phase string

const (
	// phaseNone is the phase of a rollout that does not exist.
	phaseNone phase = "none"

	// In these phases, the rollout has not started, and no proxy is assigned its revision.

	// phaseQueued waits for an overdue rollout to finish (queue.go).
	phaseQueued phase = "queued"
	// phaseAwaitingSecret starts automatically when the fleet has its secrets (waiting.go).
	phaseAwaitingSecret phase = "awaiting a secret" //nolint:gosec // the name of a phase
	// phasePausedBeforeStart starts only with an operator's command, even if its secrets arrive.
	phasePausedBeforeStart phase = "paused before its start"

	// In these phases, the proxies of the current step are assigned the revision.

	// phaseDelivering advances when the leader finds that the step has passed its checks.
	phaseDelivering phase = "delivering"
	// phaseBlocked is a pause that ends automatically with its cause, such as an unresponsive canary.
	phaseBlocked phase = "blocked"
	// phasePaused waits for an operator: after a pause command, an inconclusive check, a restore, a
	// failure that was not rolled back, or for an approval.
	phasePaused phase = "paused"

	// In these phases, the revision has reached all proxies, but is not stable.

	// phaseBaking waits for the bake time of its revision, or of a newer one.
	phaseBaking phase = "baking"
	// phaseHeld has broken a site, and paused instead of rolling back (sitecheck.go).
	phaseHeld phase = "held"

	// In these phases, the rollout has ended.

	// phaseSuperseded has left its changes to the rollout of a newer revision.
	phaseSuperseded phase = "superseded"
	// phaseStable means that the revision, or a newer one, has become the stable revision.
	phaseStable phase = "stable"
	// phaseFailed means that the revision was rolled back, aborted or reverted.
	phaseFailed phase = "failed"
)

// phaseTransitions lists the phases to which one command can move a rollout. A rollout may also keep its
// phase, or be deleted. The table does not apply to a restore, which replaces all rollouts.
//
// Apply does not consult the table, because correcting an entry would then need a feature level. The
// simulations and the tests of this package assert it after every command.
var phaseTransitions = map[phase][]phase{
	phaseNone: {
		phaseQueued, phaseAwaitingSecret, phaseDelivering,
		// A revision that changes only documents takes the phase of its predecessor (inherit).
		phasePausedBeforeStart, phaseBlocked, phasePaused, phaseBaking, phaseStable,
	},
	phaseQueued: {
		phaseAwaitingSecret, phaseDelivering, phaseSuperseded, phaseFailed,
		// The batch starts, and the same command pauses it.
		phasePausedBeforeStart, phasePaused,
	},
	phaseAwaitingSecret:    {phasePausedBeforeStart, phaseDelivering, phaseSuperseded, phaseFailed},
	phasePausedBeforeStart: {phaseAwaitingSecret, phaseDelivering, phaseSuperseded, phaseFailed},
	// A fleet's first revision becomes stable without baking.
	phaseDelivering: {phaseBlocked, phasePaused, phaseBaking, phaseSuperseded, phaseStable, phaseFailed},
	phaseBlocked:    {phaseDelivering, phasePaused, phaseBaking, phaseSuperseded, phaseStable, phaseFailed},
	phasePaused:     {phaseDelivering, phaseBlocked, phaseBaking, phaseSuperseded, phaseFailed},
	phaseBaking:     {phaseHeld, phaseStable, phaseFailed},
	phaseHeld:       {phaseBaking, phaseFailed},
	// A revert or a partial undo can name a superseded revision as the faulty one.
	phaseSuperseded: {phaseFailed},
	phaseStable:     {},
	phaseFailed:     {},
}

// phaseOf returns the phase of a rollout, which may be nil.
func phaseOf(r *fsmpb.Rollout) phase {
	paused := r.GetState() == fsmpb.Rollout_PAUSED
	switch {
	case r == nil:
		return phaseNone
	case r.State == fsmpb.Rollout_DEGRADED:
		return phaseFailed
	case r.State == fsmpb.Rollout_HEALTHY:
		return phaseStable
	case r.EndedAt != 0:
		return phaseSuperseded // it keeps the other fields of its last phase
	case r.SpreadAt != 0 && paused:
		return phaseHeld
	case r.SpreadAt != 0:
		return phaseBaking
	case r.Waits && !paused:
		return phaseQueued
	case r.Waits && r.Recovers:
		return phaseAwaitingSecret
	case r.Waits:
		return phasePausedBeforeStart
	case !paused:
		return phaseDelivering
	case r.Recovers:
		return phaseBlocked
	default:
		return phasePaused
	}
}

// CheckRolloutTransition returns an error if no command other than a restore may take a rollout from the
// phase of before to that of after. Either is nil if the rollout does not exist. It is meant for
// simulations; later releases may allow other transitions.
func CheckRolloutTransition(before, after *fsmpb.Rollout) error {
	from, to := phaseOf(before), phaseOf(after)
	if from == to || to == phaseNone || slices.Contains(phaseTransitions[from], to) {
		return nil
	}
	return fmt.Errorf("the rollout of revision %d must not move from the phase %q to %q", after.To, from, to)
}
