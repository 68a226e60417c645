package sitecheck

import (
	"testing"

	"github.com/org/envoy-control-plane/internal/revision/impact"
)

func TestChangeOnAnotherListenerIsNotBlamed(t *testing.T) {
	t.Parallel()
	change := func(stats string) *diff {
		route := &impact.Route{Stats: []string{stats}}
		return indexDiff(impact.Diff{Changes: []impact.Change{
			{Site: "*", Rule: "/", Old: route, New: route, Partial: true, Aspects: impact.Backend},
		}})
	}
	broken := rulesOf(change("shop"))[0]
	if !change("shop").mayBreak(broken) {
		t.Error("the rule's own change is not blamed")
	}
	if change("wiki").mayBreak(broken) {
		t.Error("the change on another listener is blamed")
	}
}
