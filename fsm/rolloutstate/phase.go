package rolloutstate

import (
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Phase is the stage of a rollout's life. It is derived from the stored fields and never stored itself,
// so phases can be added or renamed without a feature level.
type Phase string

// The phases of a rollout.
const (
	// None is the phase of a rollout that does not exist.
	None Phase = "none"

	// In these phases, the rollout has not started, and no proxy is assigned its revision.

	// Queued waits for an overdue rollout to finish (fsm/queue.go).
	Queued Phase = "queued"
	// AwaitingSecret starts automatically when the fleet has its secrets (fsm/waiting.go).
	AwaitingSecret Phase = "awaiting a secret" //nolint:gosec // the name of a phase
	// PausedBeforeStart starts only with an operator's command, even if its secrets arrive.
	PausedBeforeStart Phase = "paused before its start"

	// In these phases, the proxies of the current step are assigned the revision.

	// Delivering advances when the leader finds that the step has passed its checks.
	Delivering Phase = "delivering"
	// Blocked is a pause that ends automatically with its cause, such as an unresponsive canary.
	Blocked Phase = "blocked"
	// Paused waits for an operator: after a pause command, an inconclusive check, a restore, a
	// failure that was not rolled back, or for an approval.
	Paused Phase = "paused"

	// In these phases, the revision has reached all proxies, but is not stable.

	// Baking waits for the bake time of its revision, or of a newer one.
	Baking Phase = "baking"
	// Halted has broken a site, and paused instead of rolling back (fsm/sitecheck.go). Its
	// name is the one that released versions print.
	Halted Phase = "held"

	// In these phases, the rollout has ended.

	// Superseded has left its changes to the rollout of a newer revision.
	Superseded Phase = "superseded"
	// Stable means that the revision, or a newer one, has become the stable revision.
	Stable Phase = "stable"
	// Failed means that the revision was rolled back, aborted or reverted.
	Failed Phase = "failed"
)

// transitions lists the phases to which one command can move a rollout. A rollout may also keep its
// phase, or be deleted. The table does not apply to a restore, which replaces all rollouts.
//
// Apply does not consult the table, because correcting an entry would then need a feature level. The
// simulations and the tests of fsm assert it after every command.
var transitions = map[Phase][]Phase{
	None: {
		Queued, AwaitingSecret, Delivering,
		// A revision that changes only documents takes the phase of its predecessor.
		PausedBeforeStart, Blocked, Paused, Baking, Stable,
	},
	Queued: {
		AwaitingSecret, Delivering, Superseded, Failed,
		// The batch starts, and the same command pauses it.
		PausedBeforeStart, Paused,
	},
	AwaitingSecret:    {PausedBeforeStart, Delivering, Superseded, Failed},
	PausedBeforeStart: {AwaitingSecret, Delivering, Superseded, Failed},
	// A fleet's first revision becomes stable without baking.
	Delivering: {Blocked, Paused, Baking, Superseded, Stable, Failed},
	Blocked:    {Delivering, Paused, Baking, Superseded, Stable, Failed},
	Paused:     {Delivering, Blocked, Baking, Superseded, Failed},
	Baking:     {Halted, Stable, Failed},
	Halted:     {Baking, Failed},
	// A revert or a partial undo can name a superseded revision as the faulty one.
	Superseded: {Failed},
	Stable:     {},
	Failed:     {},
}

// Transitions yields each transition of the table.
func Transitions(yield func(from, to Phase) bool) {
	for from, targets := range transitions {
		for _, to := range targets {
			if !yield(from, to) {
				return
			}
		}
	}
}

// PhaseOf returns the phase of a rollout, which may be nil.
func PhaseOf(r *fsmpb.Rollout) Phase {
	paused := r.GetState() == fsmpb.Rollout_PAUSED
	switch {
	case r == nil:
		return None
	case r.State == fsmpb.Rollout_DEGRADED:
		return Failed
	case r.State == fsmpb.Rollout_HEALTHY:
		return Stable
	case r.EndedAt != 0:
		return Superseded // it keeps the other fields of its last phase
	case r.SpreadAt != 0 && paused:
		return Halted
	case r.SpreadAt != 0:
		return Baking
	case r.Waits && !paused:
		return Queued
	case r.Waits && r.Recovers:
		return AwaitingSecret
	case r.Waits:
		return PausedBeforeStart
	case !paused:
		return Delivering
	case r.Recovers:
		return Blocked
	default:
		return Paused
	}
}

// CheckTransition returns an error if no command other than a restore may take a rollout from the
// phase of before to that of after. Either is nil if the rollout does not exist.
func CheckTransition(before, after *fsmpb.Rollout) error {
	from, to := PhaseOf(before), PhaseOf(after)
	if from == to || to == None || slices.Contains(transitions[from], to) {
		return nil
	}
	return fmt.Errorf("the rollout of revision %d must not move from the phase %q to %q", after.To, from, to)
}

// ApprovalGate is the last check of a step that needs an approval. It stays inconclusive.
const ApprovalGate = "approval"

// AwaitsApproval reports whether only an approval is missing from a rollout's step. A step that was
// paused earlier, or has failed since, needs another command. r may be nil.
func AwaitsApproval(r *fsmpb.Rollout) bool {
	if PhaseOf(r) != Paused || r.GetCause() != fsmpb.Rollout_CAUSE_UNSPECIFIED {
		return false
	}
	isApproval := func(g *fsmpb.Gate) bool { return g.GetName() == ApprovalGate }
	return slices.ContainsFunc(r.GetSteps()[r.GetStep()].GetGates(), isApproval)
}
