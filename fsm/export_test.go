package fsm

import (
	"iter"
)

// All lets stateBytes read a table through reflection, which cannot call the generic allRows.
func (t *table[T]) All() iter.Seq2[[]byte, T] { return allRows(t) }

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
