package probe

import (
	"context"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
)

// Rule identifies a rule, as in impact.Change.
type Rule struct{ Site, Rule string }

// Comparison says how the backends of a rule responded before and after a change. Both were probed
// at the same time.
type Comparison struct {
	Verdict Verdict
	// Detail describes both sides, as in "10.0.0.5:8088 refused the connection from proxy edge-1;
	// 10.0.0.5:8080 responds with 200".
	Detail string
}

// Verdict is the result of a comparison.
type Verdict uint8

// The verdicts.
const (
	// Undecided means that one side has no result.
	Undecided Verdict = iota
	// OldFails means that the previous backend does not work either.
	OldFails
	// NoWorse means that the new backend responds as well as the previous one.
	NoWorse
	// Worse means that the previous backend works, and the new one is down or suspect on all of its
	// probed addresses.
	Worse
)

// Outweighs reports whether v decides for several backends or rules, if another one has the verdict
// other. One bad backend makes them worse, and all must be shown to be no worse.
func (v Verdict) Outweighs(other Verdict) bool {
	order := []Verdict{NoWorse, Undecided, OldFails, Worse}
	return slices.Index(order, v) > slices.Index(order, other)
}

// Comparer probes the rules that differ between two revisions of a fleet.
type Comparer interface {
	// Compare takes a few seconds at most. st supplies the endpoints. A rule that is missing in the
	// result is Undecided.
	Compare(ctx context.Context, st *fsm.State, before, after *fsm.Revision, rules []Rule) map[Rule]Comparison
}
