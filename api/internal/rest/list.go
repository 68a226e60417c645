package rest

import (
	"iter"
	"slices"
)

// MaxListed is the number of items, such as proxies or fleets, that a response lists by name. The
// rest are only counted.
const MaxListed = 100

// FirstMatches returns up to limit matching rows, and counts the other matches.
func FirstMatches[T any](rows []T, limit int, matches func(T) bool) (first []T, more int) {
	first = []T{}
	for _, row := range rows {
		switch {
		case !matches(row):
		case len(first) < limit:
			first = append(first, row)
		default:
			more++
		}
	}
	return first, more
}

// SortedSet sorts names in place, and returns them without duplicates.
func SortedSet(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// MapSeq yields part(row) for each row.
func MapSeq[Row, Part any](rows iter.Seq[Row], part func(Row) Part) iter.Seq[Part] {
	return func(yield func(Part) bool) {
		for row := range rows {
			if !yield(part(row)) {
				return
			}
		}
	}
}
