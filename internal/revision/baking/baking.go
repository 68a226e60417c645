// Package baking describes a revision that has passed its last rollout step and is not stable yet.
// The list of fleets and ecpctl's --wait share it, so that they agree. It has no state.
package baking

import "fmt"

// Step is the last step of a rollout.
type Step struct {
	// Proxies is the number of proxies in the step, of which Synced have accepted the revision.
	Proxies, Synced uint32
	// Skipped is true for a rollback, which keeps the counts of the rollout that it undoes.
	Skipped bool
}

// Describe says which proxies have the revision. total is s.Proxies with its noun, as in "4 proxies".
func (s Step) Describe(total string) string {
	if s.Proxies == 0 || s.Skipped {
		return "offered to all proxies, not stable yet"
	}
	return fmt.Sprintf("accepted by %d of %s, not stable yet", s.Synced, total)
}
