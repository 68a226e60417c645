//go:build full

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// certifiedFleet is a sharedFleet whose proxies use mTLS.
type certifiedFleet struct {
	*sharedFleet

	authorities string
}

// startCertifiedFleet is like startSharedFleet with a long bake time, but the proxies use mTLS.
func startCertifiedFleet(t *testing.T, proxies int) *certifiedFleet {
	t.Helper()
	return startCertifiedFleetWith(t, proxies, (*cluster).start)
}

// startCertifiedFleetWith is like startCertifiedFleet, with a function that starts the nodes.
func startCertifiedFleetWith(t *testing.T, proxies int, start func(*cluster)) *certifiedFleet {
	t.Helper()
	c := newSharedCluster(t)
	authorities := c.certify()
	start(c)
	f := &certifiedFleet{sharedFleet: newSharedFleet(t, c), authorities: authorities}
	supervisor := &outage{cluster: c}
	for n := range proxies {
		id := fmt.Sprint("edge-", n)
		f.proxies = append(f.proxies, supervisor.superviseWith(id, f.enrol(id)))
	}
	f.awaitRoutes(sharedSite, proxies)
	f.proven("edge")
	f.setStrategy(longBake)
	return f
}

// enrol returns the options of an Envoy that has a certificate for the fleet.
func (f *certifiedFleet) enrol(id string) launch.EnvoyOptions {
	f.t.Helper()
	dir := filepath.Join(f.t.TempDir(), id)
	f.run("bootstrap", id, "--fleet", "edge", "--pki", f.authorities, "--out", dir)
	text, err := os.ReadFile(filepath.Join(dir, "bootstrap.yaml"))
	if err != nil {
		f.t.Fatal(err)
	}
	return launch.EnvoyOptions{Bootstrap: text, Dir: dir}
}

// restartAll stops one Envoy after another, and checks that the restart is no crash and brings no role. round
// counts from 1.
func (f *sharedFleet) restartAll(round int, revision uint64) {
	f.t.Helper()
	for _, p := range f.proxies {
		if err := p.envoy().Stop(f.t.Context()); err != nil {
			f.t.Fatal(err)
		}
		awaitProxy(f.t, f.api, p.id, "has restarted", func(p wire.Proxy) bool {
			isCrash := func(r wire.ProxyRestart) bool { return r.Crashed }
			if roleOf(p) != "" || slices.ContainsFunc(p.Restarts, isCrash) {
				f.t.Fatalf("a planned restart counts as a crash: %+v", p)
			}
			return len(p.Restarts) == round && p.Revision == revision
		})
	}
}

func TestTwoRollingRestartsHoldNoProxy(t *testing.T) {
	t.Parallel()
	f := startCertifiedFleet(t, 3)
	good := f.deliver("expose", sharedSite, "--header", "X-Test: harmless")

	// The nodes' own ends of connections must not count either.
	for _, n := range f.nodes {
		f.run("cluster", "drain", n.ID, "--within", "1s", "--wait")
		f.run("cluster", "undrain", n.ID)
	}
	f.restartAll(1, good)
	f.restartAll(2, good)

	later := f.deliver("expose", sharedSite, "--header", "X-Test: later")
	f.awaitRoutes("later", len(f.proxies))
	f.wantNoneUndone([]uint64{good, later})
	if problems := f.problems(); strings.Contains(problems, "ProxiesRestarting") {
		t.Errorf("the restarts are a problem: %s", problems)
	}
}

func TestTwoCrashesUndoAChange(t *testing.T) {
	t.Parallel()
	f := startCertifiedFleet(t, 1)
	crashing := f.deliver("expose", sharedSite, "--header", "X-Test: crashing")

	began := time.Now()
	f.crashWith("crashing")
	f.awaitCrashRollback(crashing)
	t.Logf("the rollback took %s", time.Since(began).Round(time.Second))
	if reason := f.status(crashing).Undone.Reason; !strings.Contains(reason, "has restarted twice") {
		t.Errorf("the rollback has waited for more restarts: %s", reason)
	}
	testkit.Until(t, "the crashes are shown", func() bool {
		return strings.Count(f.run("proxies", "get", "edge-0"), "crashed") >= 2
	})
	f.awaitRoutes("crashing", 0)
}
