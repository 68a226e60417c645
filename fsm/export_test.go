package fsm

import (
	"iter"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// All lets stateBytes read a table through reflection, which cannot call the generic allRows.
func (t *table[T]) All() iter.Seq2[[]byte, T] { return allRows(t) }

// PhaseOf returns the name of a rollout's phase.
func PhaseOf(r *fsmpb.Rollout) string { return string(phaseOf(r)) }

// PhaseTransitions yields the names of the phases in each allowed transition.
func PhaseTransitions(yield func(from, to string) bool) {
	for from, targets := range phaseTransitions {
		for _, to := range targets {
			if !yield(string(from), string(to)) {
				return
			}
		}
	}
}

// The limits on remembered revocations.
const (
	MaxEndedGrantsPerTenant = maxEndedGrantsPerTenant
	MaxEndedGrants          = maxEndedGrants
)

// WithoutLevel returns a copy of the state that can be compared with a state at another feature level.
func (s *State) WithoutLevel() *State {
	c := *s
	c.level, c.levelIndex = 0, 0
	return &c
}
