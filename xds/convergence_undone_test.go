package xds

import (
	"testing"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The proxies are synced with the rollback, but never had the revisions before it.
func TestUndoneRevisionsDoNotConverge(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowingFixture(t)
		f.begin("e")
		f.settledProxies(adsDelta, 3)
		f.replace(cluster(t, "a", 2), listener(t, "l", 80))
		f.replace(cluster(t, "a", 3), listener(t, "l", 80))
		f.verdict(fsmpb.RolloutVerdict_FAIL)
		f.wantConvergence(2, "3: 0 synced, 0 rejected, 0 departed")
		f.wantConvergence(3, "3: 0 synced, 0 rejected, 0 departed")
	})
}
