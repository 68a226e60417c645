package change

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestRolloutLineGivesCounts(t *testing.T) {
	t.Parallel()
	started := time.Unix(1000, 0)
	for want, spread := range map[string]time.Time{
		"revision 2: step 1 of 1, 88 of 100 proxies synced":         {},
		"revision 2: accepted by 88 of 100 proxies, not stable yet": started.Add(time.Minute),
		"revision 2: offered to all proxies, not stable yet":        started,
	} {
		r := &wire.Rollout{
			To: 2, State: wire.RolloutProgressing, Started: started, Spread: spread,
			Step: 1, Steps: []wire.RolloutStep{{Proxies: 100, Synced: 88}},
		}
		if got := rolloutLine(r); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
