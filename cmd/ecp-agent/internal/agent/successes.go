//go:build linux

package agent

import (
	"fmt"
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
)

// Listeners compares the successes of two Envoys by listener, so that redirects on port 80 cannot
// hide failed handshakes on port 443. Its maps are replaced, never modified.
//
// Strangers can add refusals at will, and traffic can stop at any time. The new Envoy therefore
// fails only if refusals have taken the place of steady successes.
type Listeners struct {
	// Before and Old are the previous Envoy's counts at the start and the end of the bake.
	Before map[string]envoy.Outcomes `json:"before"`
	Old    map[string]envoy.Outcomes `json:"old"`
	New    map[string]envoy.Outcomes `json:"new"`
	// atSwitch is New at the end of the bake. It is nil while both Envoys serve.
	atSwitch map[string]envoy.Outcomes
}

// unproven returns the listeners with steady successes on the previous Envoy and none on the new one.
func (l Listeners) unproven() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.Old)), func(name string) bool {
		old := l.Old[name].Since(l.Before[name])
		steady := l.Before != nil && old.Successes >= fewResponses && old.Successes >= 9*old.Errors
		return !steady || l.New[name].Successes > 0
	})
}

func (l Listeners) judge(final bool) error {
	for _, name := range l.unproven() {
		old, now := l.Old[name].Since(l.Before[name]), l.New[name].Since(l.atSwitch[name])
		// The previous Envoy saw about half of the strangers. The rest is a margin for chance.
		strangers := 3 * old.Refusals
		// During the bake, all visitors may be on kept-alive connections to the previous Envoy. Only
		// new connections are shared evenly, so each counts once.
		refused, needed := min(now.Refusals, now.Connections), uint64(fewResponses)
		switch {
		case l.atSwitch != nil && !final: // The two periods must be equally long.
			return nil
		case l.atSwitch != nil:
			refused, needed = now.Refusals, max(needed, old.Successes/2)
		case !final:
			needed += earlyExcess
		}
		if refused >= strangers+needed && refused <= strangers+2*old.Successes {
			return fmt.Errorf("the new Envoy had no successful response on listener %s, and %d failed handshakes or "+
				"4xx responses; the previous one had %d successes", summarize([]string{name}), now.Refusals, old.Successes)
		}
	}
	return nil
}
