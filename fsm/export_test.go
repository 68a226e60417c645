package fsm

import "iter"

// All lets stateBytes read a table through reflection, which cannot call the generic allRows.
func (t *table[T]) All() iter.Seq2[[]byte, T] { return allRows(t) }
