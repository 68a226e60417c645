//go:build full

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// writeCrashOnArrival writes a listener that aborts each Envoy while it loads it.
func (f *sharedFleet) writeCrashOnArrival() uint64 {
	f.t.Helper()
	listener := fmt.Sprintf(crashing, freePorts(f.t, 1)[0], "/proc/self/comm", "")
	return f.parseRevision(f.ecpctl(0, listener, "apply", "-f", "-", "--fleet", "edge", "--wait=false"))
}

// crashUntilHeld kills two of a proxy's processes that have routes with a text, and waits for its hold.
func (f *sharedFleet) crashUntilHeld(p *supervised, text string) {
	f.t.Helper()
	stop := f.crashSomeWith(text, []*supervised{p})
	defer stop()
	f.awaitRole([]*supervised{p}, "held")
}

// awaitUndone waits until a revision is undone.
func (f *sharedFleet) awaitUndone(revision uint64) *wire.Undone {
	f.t.Helper()
	testkit.Until(f.t, fmt.Sprintf("revision %d is undone", revision), func() bool {
		return f.status(revision).Undone != nil
	})
	return f.status(revision).Undone
}

func TestCrashOnArrivalSparesTheLastProxy(t *testing.T) {
	t.Parallel()
	f := startCertifiedFleet(t, 3)
	f.setStrategy(`"prove"`)
	var processes []*launch.Envoy
	for _, p := range f.proxies {
		processes = append(processes, p.envoy())
	}
	w := f.startWriter(time.Second)

	f.awaitUndone(f.writeCrashOnArrival())
	w.awaitWrites(1)
	f.awaitRoutes(sharedSite, len(f.proxies))
	survivors := 0
	for i, p := range f.proxies {
		if p.envoy() == processes[i] {
			survivors++
		}
	}
	if survivors == 0 || survivors == len(f.proxies) {
		t.Errorf("%d of %d proxies have never crashed", survivors, len(f.proxies))
	}
}

// The hold is due to end while the change has taken down the only other proxy.
func TestHeldProxyIsSparedAsTheLastOne(t *testing.T) {
	short.Soak(t)
	t.Parallel()
	f := startCertifiedFleet(t, 1)
	last := f.proxies[0]
	victim, err := launch.StartEnvoy(t.Context(), f.enrol("unsupervised"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = victim.Stop(context.Background()) })
	awaitProxy(t, f.api, last.id, "has a peer", func(wire.Proxy) bool {
		fleet, err := f.api.GetFleet(t.Context(), "edge")
		return err == nil && fleet.Connected == 2
	})
	f.setStrategy(`{"steps": [{"percent": 100}], "bake": "40s"}`)
	f.deliver("expose", sharedSite, "--header", "X-Test: harmless")
	f.crashUntilHeld(last, "harmless")
	f.awaitRoutes("harmless", 0)
	process := last.envoy()

	bad := f.writeCrashOnArrival()
	<-victim.Done()
	time.Sleep(fsm.LastProxyWait / 2) // testkit.Patience is too short for the whole wait
	if undone := f.awaitUndone(bad); undone.Cause != wire.CauseLost {
		t.Errorf("the rollback is not due to the loss: %+v", undone)
	}
	if last.envoy() != process || f.visit() != http.StatusOK {
		t.Error("the change has taken down the last proxy")
	}
}

// startReleasedFleet is like startCertifiedFleet, but the nodes run the latest release. upgrade replaces
// them one at a time, and raises the feature level.
func startReleasedFleet(t *testing.T, proxies int) (f *certifiedFleet, upgrade func()) {
	t.Helper()
	var current string
	f = startCertifiedFleetWith(t, proxies, func(c *cluster) {
		current = c.options[0].Bin
		c.startReleased(filepath.Join(releasedBin(t), "envoy-control-plane"), fsm.SupportedLevel)
	})
	return f, func() {
		for i := range f.nodes {
			f.runs(i, current)
		}
		f.finalize()
		f.awaitFeatureLevel(0, fsm.SupportedLevel)
	}
}

func TestUpgradeDuringAHoldUndoesACrashingChange(t *testing.T) {
	short.Soak(t)
	t.Parallel()
	f, upgrade := startReleasedFleet(t, 4)
	bad := f.deliver("expose", sharedSite, "--header", "X-Test: crashing")
	victims := f.proxies[:1]
	f.crashSomeWith("crashing", victims)
	f.awaitRole(victims, "held")

	upgrade()
	f.awaitRoutes("crashing", len(f.proxies)-len(victims))
	f.wantNoneUndone([]uint64{bad})
	skipHalfOfHold()
	f.awaitCrashRollback(bad)
	f.awaitRoutes("crashing", 0)
	f.awaitRole(victims, "")
}

// The release has replaced the held canary immediately, which the newer rules never do.
func TestUpgradeDuringAHoldDeliversAHarmlessChange(t *testing.T) {
	short.Soak(t)
	t.Parallel()
	f, upgrade := startReleasedFleet(t, 4)
	f.setStrategy(`{"steps": [{"proxies": 2, "bake": "40s"}, {"percent": 100}], "bake": "1h"}`)
	good := f.write("expose", sharedSite, "--header", "X-Test: harmless")
	canaries := f.awaitRoutes("harmless", 2)
	i := slices.IndexFunc(f.proxies, func(p *supervised) bool { return p.id == canaries[0] })
	f.crashUntilHeld(f.proxies[i], "harmless")

	upgrade()
	f.awaitRole(f.proxies[i:i+1], "held")
	skipHalfOfHold()
	f.awaitRole(f.proxies[i:i+1], "retried")
	f.awaitDelivered(good)
	f.awaitRoutes("harmless", len(f.proxies))
	f.wantNoneUndone([]uint64{good})
}
