package xds

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestTurnoverLastsUntilTheStateHasTheReport(t *testing.T) {
	t.Parallel()
	const grace = 10 * time.Second
	var changes turnover
	start := time.Unix(0, 0)
	changes.noteBeginning(Identity{Tenant: "a", Fleet: "web", Proxy: "new"}, start)
	changes.noteEnd(Identity{Tenant: "a", Fleet: "web", Proxy: "old"}, start, grace)
	changes.noteEnd(Identity{Tenant: "b", Fleet: "web", Proxy: "foreign"}, start, grace)
	for _, c := range []struct {
		after time.Duration
		want  []string
	}{
		{0, []string{"new", "old"}},
		{grace, []string{"old"}},
		{grace + reportDelay, nil},
	} {
		if got := changes.byFleet("a", start.Add(c.after))["web"]; !slices.Equal(got, c.want) {
			t.Errorf("after %v: got %v, want %v", c.after, got, c.want)
		}
	}
}

func TestTurnoverIsLimited(t *testing.T) {
	t.Parallel()
	var changes turnover
	now := time.Unix(0, 0)
	for i := range 2 * maxTurnover {
		changes.noteBeginning(Identity{Proxy: fmt.Sprint(i)}, now)
	}
	if got := changes.byFleet("", now)[""]; len(got) != maxTurnover || got[0] != fmt.Sprint(maxTurnover) {
		t.Errorf("%d proxies are remembered, beginning with %s", len(got), got[0])
	}
}
