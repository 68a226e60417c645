package content

import (
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// NeedsMore runs for each stream whenever a fleet's progress is counted.
func TestNeedsMoreDoesNotAllocate(t *testing.T) {
	listener := &Item{Name: "web", references: []*fsmpb.Reference{{Kind: fsmpb.Reference_ROUTE, Name: "main"}}}
	c := newContent(KindOf(fsm.TypeListener), []*Item{listener}, false)
	for sub, want := range map[*Subscription]string{
		nil:                        fsm.TypeRoute,
		{Names: []string{"other"}}: fsm.TypeRoute,
		{Names: []string{"main"}}:  "",
		{Wildcard: true}:           "",
	} {
		var got string
		allocations := testing.AllocsPerRun(100, func() { got = c.NeedsMore(func(string) *Subscription { return sub }) })
		if got != want || allocations > 0 {
			t.Errorf("%+v: got %q with %v allocations, want %q", sub, got, allocations, want)
		}
	}
}
