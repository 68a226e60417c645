package lint

import "slices"

// maxBucket is the number of routes under one key of a routeIndex. It limits the comparisons for
// each route; further routes under a full key are never reported as hiding others.
const maxBucket = 16

// routeIndex finds the routes that cover a given one, without comparing all pairs.
//
// A route can only cover routes that start with its literal and share all of its conditions. It is
// therefore stored under its literal and its least common condition, and a lookup tries each prefix
// of a literal with each condition.
type routeIndex struct {
	buckets map[routeKey][]*routeMatch
	lengths []int // of the stored literals, in ascending order
}

type routeKey struct{ literal, condition, pattern string }

// anyRegex is the pattern under which all regular expressions are stored a second time, because they
// may also cover exact paths.
const anyRegex = "*"

func newRouteIndex() *routeIndex { return &routeIndex{buckets: map[routeKey][]*routeMatch{}} }

func (x *routeIndex) add(m *routeMatch) {
	if i, found := slices.BinarySearch(x.lengths, len(m.literal)); !found {
		x.lengths = slices.Insert(x.lengths, i, len(m.literal))
	}
	x.store(m, m.pattern)
	if m.regex != nil {
		x.store(m, anyRegex)
	}
}

func (x *routeIndex) store(m *routeMatch, pattern string) {
	key := routeKey{literal: lowerASCII(m.literal), pattern: pattern}
	for i, condition := range m.conditions {
		if other := (routeKey{key.literal, condition, pattern}); i == 0 || len(x.buckets[other]) < len(x.buckets[key]) {
			key = other
		}
	}
	if len(x.buckets[key]) < maxBucket {
		x.buckets[key] = append(x.buckets[key], m)
	}
}

// firstCovering returns the earliest stored route that covers m, or nil.
func (x *routeIndex) firstCovering(m *routeMatch) (first *routeMatch) {
	patterns := []string{""}
	if m.pattern != "" {
		patterns = append(patterns, m.pattern)
	} else if m.extent == noSuffix {
		patterns = append(patterns, anyRegex)
	}
	literal, conditions := lowerASCII(m.literal), append([]string{""}, m.conditions...)
	for _, length := range x.lengths {
		if length > len(literal) {
			break
		}
		for _, condition := range conditions {
			for _, pattern := range patterns {
				for _, earlier := range x.buckets[routeKey{literal[:length], condition, pattern}] {
					if (first == nil || earlier.index < first.index) && earlier.covers(m) {
						first = earlier
					}
				}
			}
		}
	}
	return first
}
