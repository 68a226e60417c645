package lint

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxDistance is the maximum number of consecutive characters in which similar names differ.
const maxDistance = 2

// maxCompared is the maximum number of candidates that ClosestName reads from each list.
const maxCompared = 10_000

// ClosestName returns the candidate that is most similar to name, or "" if none is similar. The
// first candidate wins a tie.
func ClosestName(name string, lists ...iter.Seq[string]) string {
	best, least := "", maxDistance+1
	for _, names := range lists {
		compared := 0
		for candidate := range names {
			if d := distance(name, candidate); d < least && candidate != name {
				best, least = candidate, d
			}
			if compared++; compared == maxCompared || least == 0 {
				break
			}
		}
	}
	return best
}

// ClosestService is like ClosestName, for the services that have endpoints in a tenant or in with.
func ClosestService(st *fsm.State, tenant, name string, with []string) string {
	return ClosestName(name, slices.Values(with), mapped(st.EndpointsOf(tenant, ""), (*fsmpb.Endpoints).GetService))
}

// mapped yields part(row) for each row.
func mapped[T, Part any](rows iter.Seq[T], part func(T) Part) iter.Seq[Part] {
	return func(yield func(Part) bool) {
		for row := range rows {
			if !yield(part(row)) {
				return
			}
		}
	}
}

// distance returns the length of the span in which two names differ, or more than maxDistance if
// they are not similar. It ignores case and treats "_" as "-". Names that differ only in digits are
// not similar: edge-1 is not a typo for edge-2.
func distance(a, b string) int {
	if len(a) > len(b)+maxDistance || len(b) > len(a)+maxDistance {
		return maxDistance + 1
	}
	a, b = normalise(a), normalise(b)
	same := 0
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b, same = a[1:], b[1:], same+1
	}
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a, b, same = a[:len(a)-1], b[:len(b)-1], same+1
	}
	switch n := max(len(a), len(b)); {
	case n == 0:
		return 0
	case len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0] && same > 0:
		return 1 // two letters are transposed
	case n > maxDistance || same <= n || strings.Trim(a+b, "0123456789") == "":
		return maxDistance + 1
	default:
		return n
	}
}

func normalise(name string) string { return strings.ReplaceAll(strings.ToLower(name), "_", "-") }

// Suggestion returns a "Did you mean" sentence to append to a message, or "" if name is empty.
func Suggestion(name string) string {
	if name == "" {
		return ""
	}
	return fmt.Sprintf(". Did you mean %q?", name)
}
