package rest

import (
	"cmp"
	"iter"
	"slices"
)

// Smallest keeps the rows with the smallest keys. That is much cheaper than sorting all rows.
type Smallest[Row any] struct {
	Limit int // must be positive
	rows  []keyedRow[Row]
	// full is set once rows have been dropped. The first Limit rows are then sorted.
	full bool
}

type keyedRow[Row any] struct {
	key string
	row Row
}

// Add adds a row with its key.
func (s *Smallest[Row]) Add(key string, row Row) {
	if s.full && key > s.rows[s.Limit-1].key {
		return
	}
	s.rows = append(s.rows, keyedRow[Row]{key, row})
	if len(s.rows) == 2*s.Limit {
		s.trim()
	}
}

func (s *Smallest[Row]) trim() {
	slices.SortFunc(s.rows, func(a, b keyedRow[Row]) int { return cmp.Compare(a.key, b.key) })
	if len(s.rows) > s.Limit {
		s.rows = s.rows[:s.Limit]
		s.full = true
	}
}

// Sorted yields up to Limit rows, by key.
func (s *Smallest[Row]) Sorted() iter.Seq[Row] {
	s.trim()
	return MapSeq(slices.Values(s.rows), func(k keyedRow[Row]) Row { return k.row })
}
