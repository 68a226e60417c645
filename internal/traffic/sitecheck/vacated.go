package sitecheck

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// VacatedNames returns the journal's names for the generated rules that a change removes or renumbers.
// The names of raw routes are their author's, who may well keep one for another match.
func VacatedNames(before, after *fsm.Revision) (vacated []string) {
	if !before.HasDocuments() {
		return nil
	}
	// A generated name starts with the ID of its document: kind/namespace/name/position.
	isGenerated := func(name string) bool { return strings.Count(name, "/") >= 3 }
	for _, c := range impact.ChangedRoutes(before, after) {
		if c.Old == nil || !slices.ContainsFunc(c.Old.Logs, isGenerated) {
			continue
		}
		var kept []string
		if c.New != nil {
			if slices.Equal(c.Old.Logs, c.New.Logs) {
				continue
			}
			kept = namesOf(c.Site, c.New)
		}
		for _, name := range namesOf(c.Site, c.Old) {
			if !slices.Contains(kept, name) {
				vacated = append(vacated, name)
			}
		}
	}
	return vacated
}
