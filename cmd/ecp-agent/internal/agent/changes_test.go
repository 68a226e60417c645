//go:build linux

package agent

import (
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func TestCheckIntervalFollowsTheFastestRecentCheck(t *testing.T) {
	always := func(d time.Duration) []time.Duration { return slices.Repeat([]time.Duration{d}, recentChecks) }
	for name, c := range map[string]struct {
		checks []time.Duration
		want   time.Duration
	}{
		"a slow first check": {[]time.Duration{time.Second}, changeInterval},
		"one slow check":     {append(always(time.Millisecond), time.Second), changeInterval},
		"a grown Envoy":      {append(always(time.Millisecond), always(50*time.Millisecond)...), 5 * time.Second},
		"a huge Envoy":       {always(time.Second), agentapi.SyncInterval},
		"a recovery":         {append(always(time.Second), time.Millisecond), changeInterval},
	} {
		var checks checkDurations
		for _, d := range c.checks {
			checks.add(d)
		}
		if got := checks.interval(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
