package api

import (
	"cmp"
	"iter"
	"slices"
)

// smallest keeps the rows with the smallest keys. That is much cheaper than sorting all rows.
type smallest[Row any] struct {
	limit int // must be positive
	rows  []keyedRow[Row]
	// full is set once rows have been dropped. The first limit rows are then sorted.
	full bool
}

type keyedRow[Row any] struct {
	key string
	row Row
}

func (s *smallest[Row]) add(key string, row Row) {
	if s.full && key > s.rows[s.limit-1].key {
		return
	}
	s.rows = append(s.rows, keyedRow[Row]{key, row})
	if len(s.rows) == 2*s.limit {
		s.trim()
	}
}

func (s *smallest[Row]) trim() {
	slices.SortFunc(s.rows, func(a, b keyedRow[Row]) int { return cmp.Compare(a.key, b.key) })
	if len(s.rows) > s.limit {
		s.rows = s.rows[:s.limit]
		s.full = true
	}
}

// sorted yields up to limit rows, by key.
func (s *smallest[Row]) sorted() iter.Seq[Row] {
	s.trim()
	return mapped(slices.Values(s.rows), func(k keyedRow[Row]) Row { return k.row })
}
