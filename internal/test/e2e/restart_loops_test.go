//go:build full

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// A proxy that keeps restarting may have a bad change, or a bad machine. These tests check both errors
// that the leader can make, while another job keeps writing.

func TestSickProxiesUndoNothing(t *testing.T) {
	t.Parallel()
	f := startSharedFleet(t, 0, "")
	port := freePorts(t, 1)[0]
	f.ecpctl(0, fleetYAML(t, port, startUpstream(t, "web")), "apply", "-f", "-", "--fleet", "edge")
	f.addProxies(twentyInSoak(4))
	f.setStrategy(longBake)
	testkit.Until(t, "the stable listener is open", func() bool { return statusOf(port) == http.StatusOK })

	w := f.startWriter(time.Second)
	denyAll := httpListener("edge", port, adsSource, "rbac.v3.RBAC, rules: {action: ALLOW}", "router.v3.Router")
	protecting := f.parseRevision(f.ecpctl(0, denyAll, "apply", "-f", "-", "--fleet", "edge", "--wait=5m"))
	f.awaitDelivered(protecting)
	f.repeat(20*time.Millisecond, func(context.Context) {
		if statusOf(port) == http.StatusOK {
			t.Error("a request has passed the RBAC filter")
		}
	})

	// Three restarts make a loop, so the leader dies during the experiment.
	sick := []*sickProxy{f.keepKilling(f.proxies[0]), f.keepKilling(f.proxies[1])}
	f.awaitKills(sick, 3)
	f.killLeader()
	during := f.write("expose", sharedSite, "--header", "X-Test: during")
	f.awaitKills(sick, 3)
	f.awaitRole(f.proxies[:2], "excused", "unexplained") // the baseline is not stable
	later := f.deliver("expose", sharedSite, "--header", "X-Test: later")
	f.awaitKills(sick, 2)

	w.stop()
	f.wantNoneUndone(append(w.revisions(), protecting, during, later))
	testkit.Until(t, "the listener refuses requests", func() bool { return statusOf(port) == http.StatusForbidden })
}

func TestCrashOfAllProxiesNeedsNoExperiment(t *testing.T) {
	t.Parallel()
	f := startSharedFleet(t, twentyInSoak(4), longBake)
	w := f.startWriter(time.Second)
	crashing := f.deliver("expose", sharedSite, "--header", "X-Test: crashing")

	began := time.Now()
	f.crashWith("crashing")
	f.awaitCrashRollback(crashing)
	took := time.Since(began)
	t.Logf("the rollback took %s", took.Round(time.Second))
	// Either sign alone can come from a busy machine.
	hasFailedRetry := strings.Contains(f.status(crashing).Undone.Reason, "keeps restarting")
	if hasFailedRetry && took >= shortestHold {
		t.Error("the rollback has waited for a hold to end")
	}
	w.awaitWrites(1)
	f.awaitRoutes("crashing", 0)
	testkit.Until(t, "the site works", func() bool { return f.visit() == http.StatusOK })
}

func TestCrashOfTwoProxiesIsRolledBack(t *testing.T) {
	t.Parallel()
	proxies := twentyInSoak(5)
	f := startSharedFleet(t, proxies, longBake)
	w := f.startWriter(time.Second)
	crashing := f.deliver("expose", sharedSite, "--header", "X-Test: crashing")
	f.awaitRoutes("crashing", proxies)

	began := time.Now()
	victims := f.proxies[:2]
	f.crashSomeWith("crashing", victims)
	f.awaitRole(victims, "held")
	f.awaitRoutes("crashing", proxies-len(victims))
	f.wantNoneUndone([]uint64{crashing})

	f.killLeader()
	skipHalfOfHold()
	f.awaitCrashRollback(crashing)
	t.Logf("the rollback took %s", time.Since(began).Round(time.Second))
	w.awaitWrites(1)
	f.awaitRoutes("crashing", 0)
}

// shortestHold is how long a held proxy must stay up before it is retried, if the bake time is long.
const shortestHold = 2 * time.Minute

// skipHalfOfHold sleeps, because testkit.Patience is too short for a whole experiment on a busy machine.
func skipHalfOfHold() { time.Sleep(shortestHold / 2) }

// twentyInSoak returns the size of a fleet.
func twentyInSoak(otherwise int) int {
	if short.Soaking() {
		return 20
	}
	return otherwise
}

// sickProxy is an Envoy that keeps being killed, whatever its configuration.
type sickProxy struct {
	*supervised
	kills atomic.Int64
}

// keepKilling kills each of a proxy's processes once it has served for a moment. The fleet's listeners must
// not change meanwhile.
func (f *sharedFleet) keepKilling(p *supervised) *sickProxy {
	const uptime = 2 * time.Second
	sick := &sickProxy{supervised: p}
	var servingSince time.Time
	f.repeat(200*time.Millisecond, func(context.Context) {
		switch {
		case !strings.Contains(p.admin("/ready"), "LIVE"):
			servingSince = time.Time{}
		case servingSince.IsZero():
			servingSince = time.Now()
		case time.Since(servingSince) > uptime:
			if sick.kills.Load() > 0 {
				f.wantListenersUnchanged(p)
			}
			p.envoy().Kill()
			sick.kills.Add(1)
			servingSince = time.Time{}
		}
	})
	return sick
}

// wantListenersUnchanged checks that an Envoy has started with its current listeners. Requests would rarely
// notice an older listener, which lasts for milliseconds.
func (f *sharedFleet) wantListenersUnchanged(p *supervised) {
	counters := p.admin("/stats?filter=^listener_manager.listener_(modified|in_place_updated)$")
	for line := range strings.Lines(counters) {
		if !strings.HasSuffix(line, ": 0\n") {
			f.t.Errorf("%s has started with an older listener: %s", p.id, line)
		}
	}
}

// awaitKills waits for further kills of each proxy.
func (f *sharedFleet) awaitKills(proxies []*sickProxy, n int) {
	f.t.Helper()
	for range n {
		var before []int64
		for _, p := range proxies {
			before = append(before, p.kills.Load())
		}
		for i, p := range proxies {
			testkit.Until(f.t, p.id+" is killed", func() bool { return p.kills.Load() > before[i] })
		}
	}
}

// awaitRole waits until the leader has given each of some proxies one of the roles.
func (f *sharedFleet) awaitRole(proxies []*supervised, roles ...string) {
	f.t.Helper()
	hasRole := func(p wire.Proxy) bool { return slices.Contains(roles, roleOf(p)) }
	for _, p := range proxies {
		awaitProxy(f.t, f.api, p.id, "is "+strings.Join(roles, " or "), hasRole)
	}
}

// awaitProxy waits until the API's description of a proxy meets a condition.
func awaitProxy(t testing.TB, api *client.Client, id, what string, holds func(wire.Proxy) bool) {
	t.Helper()
	testkit.Eventually(t, id+" "+what, func() error {
		p, err := api.GetProxy(t.Context(), id)
		if err != nil {
			return err
		}
		if !holds(*p) {
			return fmt.Errorf("its role is %q: %+v", roleOf(*p), *p)
		}
		return nil
	})
}

// roleOf returns the role of a proxy that keeps restarting, or "".
func roleOf(p wire.Proxy) string {
	if p.RestartRole == nil {
		return ""
	}
	return p.RestartRole.Name
}

// awaitDelivered waits until a rollout has brought a revision to all proxies.
func (f *sharedFleet) awaitDelivered(revision uint64) {
	f.t.Helper()
	testkit.Until(f.t, fmt.Sprintf("revision %d is delivered", revision), func() bool {
		return f.status(revision).Outcome == wire.OutcomeDelivered
	})
}

// statusOf returns the status of a request, or 0 if it fails. The connection is new, so that any of the
// proxies that share the port can get it.
func statusOf(port int) int {
	req, err := http.NewRequest(http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/", port), http.NoBody)
	if err != nil {
		return 0
	}
	req.Close = true
	status, _, _ := do(req)
	return status
}
