//go:build linux

package agent

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
)

func TestSuccessComparison(t *testing.T) {
	type counts = envoy.Outcomes
	busy := counts{Successes: 100}
	refused := func(n uint64) counts { return counts{Connections: n, Refusals: n} }
	for name, c := range map[string]struct {
		old, now counts
		// want lists the judgements that fail, and "note" if the listener is reported as unproven.
		want string
	}{
		"every client is refused":       {busy, refused(100), "early bake switch note"},
		"the smallest baseline":         {counts{Successes: 10, Errors: 1}, refused(10), "bake switch note"},
		"most clients are kept alive":   {busy, refused(12), "bake note"},
		"refusals on one connection":    {busy, counts{Connections: 1, Refusals: 100}, "switch note"},
		"refusals beside a scanner":     {counts{Successes: 100, Refusals: 20}, refused(120), "early bake switch note"},
		"too few successes":             {counts{Successes: 9}, refused(15), ""},
		"an unsteady baseline":          {counts{Successes: 100, Errors: 12}, refused(100), ""},
		"a scanner on a drained Envoy":  {counts{}, refused(100), ""},
		"a scanner beside visitors":     {busy, counts{Connections: 100, Successes: 1, Refusals: 99}, ""},
		"a scanner on both Envoys":      {counts{Successes: 100, Refusals: 50}, refused(110), "note"},
		"a flood":                       {busy, refused(1000), "note"},
		"only TCP health checks remain": {busy, counts{Connections: 100}, "note"},
	} {
		c.old.Successes += 500 // before the bake
		bake := Traffic{Listeners: Listeners{
			Before: map[string]counts{"https": {Successes: 500}},
			Old:    map[string]counts{"http": busy, "https": c.old}, New: map[string]counts{"http": busy, "https": c.now},
		}}
		switched := bake
		switched.Listeners.atSwitch = map[string]counts{}
		for result, got := range map[string]bool{
			"early": bake.judge(false) != nil, "bake": bake.judge(true) != nil,
			"never": switched.judge(false) != nil, "switch": switched.judge(true) != nil,
			"note": strings.Contains(bake.Note(), "listener https"),
		} {
			if got != strings.Contains(c.want, result) {
				t.Errorf("%s: %s is %t", name, result, got)
			}
		}
	}
}
