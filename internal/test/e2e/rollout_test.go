//go:build full

package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// crashing is a listener that aborts Envoy if a file contains a text. Envoy runs the script on its main
// thread before the ACK, and on each worker thread afterwards.
const crashing = `
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: crashing
address: {socket_address: {address: 127.0.0.1, port_value: %d}}
filter_chains:
  - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: crashing
          route_config: {}
          http_filters:
            - name: envoy.filters.http.lua
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
                default_source_code:
                  inline_string: |
                    local ffi = require("ffi")
                    ffi.cdef("void abort(void);")
                    if io.open(%q):read("*a"):find(%q, 1, true) then ffi.C.abort() end
                    function envoy_on_request(handle) end
            - name: envoy.filters.http.router
              typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
`

// edgeFleet is a fleet of real Envoys that share a port. Its rollouts have a short timeout.
type edgeFleet struct {
	*cluster

	api     *client.Client
	port    int
	proxies []*launch.Envoy
	changes int
	// services makes the proxies use one stream per resource type.
	services bool
}

// startEdgeFleet starts one Envoy per binary, where "" is the newest. The first one is the canary.
func startEdgeFleet(t *testing.T, nodes int, binaries ...string) *edgeFleet {
	t.Helper()
	f := &edgeFleet{cluster: startCluster(t, nodes, ""), port: freePorts(t, 1)[0]}
	var err error
	if f.api, err = client.New(client.Options{Servers: f.urls}); err != nil {
		t.Fatal(err)
	}
	f.ecpctl(0, fleetYAML(t, f.port, startUpstream(t, "web")), "apply", "-f", "-", "--fleet", "edge")
	strategy := &wire.Strategy{Steps: []wire.StrategyStep{{Proxies: 1, Per: wire.PerBuild}, {Percent: 100}}, Timeout: "5s", Bake: "1h"}
	if _, err := f.api.PutFleet(t.Context(), "edge", wire.FleetPut{Settings: &wire.FleetSettings{Strategy: strategy}}); err != nil {
		t.Fatal(err)
	}
	f.startProxies(binaries)
	return f
}

func (f *edgeFleet) startProxies(binaries []string) {
	for i, binary := range binaries {
		f.proxies = append(f.proxies, f.startProxy(i, binary))
	}
}

func (f *edgeFleet) startProxy(i int, binary string) *launch.Envoy {
	labels := map[string]string{"canary": fmt.Sprint(i == 0)}
	return f.launch(f.t, binary, bootstrap.Options{Proxy: fmt.Sprint("p", i), Fleet: "edge", Labels: labels, Services: f.services}, nil)
}

// converged waits until the given number of proxies have the newest revision.
func (f *edgeFleet) converged(proxies int) {
	f.t.Helper()
	f.proven("edge")
	testkit.Eventually(f.t, "the proxies have the newest revision", func() error {
		fleet, err := f.api.GetFleet(f.t.Context(), "edge")
		if err != nil {
			return err
		}
		status, err := f.api.FleetStatus(f.t.Context(), "edge", client.StatusQuery{Revision: fleet.Revision})
		if err != nil || status.Proxies.Synced != proxies || fleet.Connected < proxies {
			return fmt.Errorf("%+v, %w", status, err)
		}
		return nil
	})
}

// awaitSpread waits until a fleet's latest rollout has completed its last step.
func (c *cluster) awaitSpread(fleet string) {
	c.t.Helper()
	testkit.Eventually(c.t, "the rollout reaches all proxies of "+fleet, func() error {
		var r wire.Rollout
		if err := get(c.urls[0]+"/api/v1/tenants/default/fleets/"+fleet+"/rollout", &r); err != nil || r.Spread.IsZero() {
			return fmt.Errorf("%+v, %w", r, err)
		}
		return nil
	})
}

// change makes a harmless change.
func (f *edgeFleet) change() {
	f.changes++
	text := "'@type': type.googleapis.com/envoy.config.cluster.v3.Cluster\nname: other\ntype: STATIC\nconnect_timeout: %ds\n"
	f.ecpctl(0, fmt.Sprintf(text, f.changes), "apply", "-f", "-", "--fleet", "edge", "--wait=false")
}

func (f *edgeFleet) down() (n int) {
	for _, envoy := range f.proxies {
		select {
		case <-envoy.Done():
			n++
		default:
		}
	}
	return n
}

// changeUntil makes up to two harmless changes per second until a rollout meets a condition.
func (f *edgeFleet) changeUntil(what string, done func(wire.Rollout) bool) (found wire.Rollout) {
	f.t.Helper()
	testkit.Eventually(f.t, what, func() error {
		all, err := client.Collect(f.api.Rollouts(f.t.Context(), "edge"))
		if i := slices.IndexFunc(all, done); i >= 0 {
			found = all[i]
			return nil
		}
		f.change()
		time.Sleep(500 * time.Millisecond)
		return fmt.Errorf("%d proxies are down: %+v, %w", f.down(), all[:min(len(all), 1)], err)
	})
	return found
}

func TestCrashingChangeStopsAtTheCanaries(t *testing.T) {
	t.Parallel()
	oldest := envoys(t)[0].path
	type crash struct {
		file, text string
		nodes      int
		binaries   []string
	}
	crashes := map[string]crash{
		"on loading, with a leader change": {"/proc/self/comm", "", 3, []string{"", "", "", ""}},
		"of one build":                     {"/proc/self/cmdline", oldest, 1, []string{"", oldest, oldest, oldest}},
	}
	if short.Soaking() { // on a saturated machine, a worker can take longer to crash than the rollout waits
		crashes["after the ACK"] = crash{"/proc/thread-self/comm", "wrk:", 1, []string{"", "", "", "", ""}}
		crashes["without ADS"] = crash{"/proc/self/comm", "", 3, []string{"", "", "", ""}}
	}
	for name, c := range crashes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startEdgeFleet(t, c.nodes)
			f.services = name == "without ADS"
			f.startProxies(c.binaries)
			f.converged(len(c.binaries))
			bad := fmt.Sprintf(crashing, freePorts(t, 1)[0], c.file, c.text)
			f.ecpctl(0, bad, "apply", "-f", "-", "--fleet", "edge", "--wait=false")
			if strings.Contains(name, "leader change") {
				testkit.Eventually(t, "the canary is known to be down", func() error {
					if fleet, err := f.api.GetFleet(t.Context(), "edge"); err != nil || fleet.Connected == len(c.binaries) {
						return fmt.Errorf("%+v, %w", fleet, err)
					}
					return nil
				})
				f.nodes[f.leader()].Kill()
				f.start()
			}
			r := f.changeUntil("the rollback", func(r wire.Rollout) bool { return r.State == wire.RolloutDegraded })
			if r.Cause != wire.CauseLost || len(r.Lost) == 0 || r.Restored != 1 || !slices.Contains(r.Reverted, 2) {
				t.Errorf("%+v", r)
			}
			testkit.Until(t, "two proxies are down", func() bool { return f.down() >= 2 })
			f.change()
			f.converged(len(c.binaries) - 2)
			if err := routed(f.port, "/", "web"); err != nil || f.down() != 2 {
				t.Errorf("%d proxies are down: %v", f.down(), err)
			}
		})
	}
}

func TestLostCanaryCostsNoChange(t *testing.T) {
	t.Parallel()
	f := startEdgeFleet(t, 1, "", "", "")
	f.converged(3)
	if err := f.proxies[0].Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	f.change()
	f.proxies[0].Kill()
	r := f.changeUntil("a change arrives", func(r wire.Rollout) bool { return r.To > 1 && !r.Spread.IsZero() })
	f.converged(2)
	if r.State == wire.RolloutDegraded {
		t.Errorf("%+v", r)
	}
}

func TestFlappingProxyIsHeldAndExcused(t *testing.T) {
	t.Parallel()
	f := startEdgeFleet(t, 1, "", "")
	f.converged(2)
	f.change()
	f.awaitSpread("edge") // a restart during a step can outlast its timeout, which pauses the rollout
	restarts := 0
	restart := func() {
		f.proxies[1].Kill()
		f.proxies[1] = f.startProxy(1, "")
		restarts++
		awaitProxy(t, f.api, "p1", "has restarted", func(p wire.Proxy) bool { return len(p.Restarts) == restarts })
	}
	awaitRevision := func(role string, revision uint64) {
		awaitProxy(t, f.api, "p1", fmt.Sprintf("is %q with revision %d", role, revision), func(p wire.Proxy) bool {
			return roleOf(p) == role && p.Revision == revision && p.Sync == wire.SyncSynced
		})
	}

	for range 3 {
		awaitRevision("", 2)
		restart()
	}
	for range 3 {
		awaitRevision("held", 1)
		restart()
	}
	awaitRevision("excused", 2)
	if r, err := f.api.GetRollout(t.Context(), "edge"); err != nil || r.State != wire.RolloutProgressing || r.To != 2 {
		t.Errorf("%+v, %v", r, err)
	}
}

// The port is busy first during the fleet's first rollout, and then when the proxy restarts.
func TestFreedPortIsServed(t *testing.T) {
	t.Parallel()
	f := startEdgeFleet(t, 1)
	for range 2 {
		squatter, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", f.port))
		if err != nil {
			t.Fatal(err)
		}
		envoy := f.startProxy(0, "")
		testkit.Eventually(t, "the rejection", func() error {
			if out := f.ecpctl(0, "", "proxies", "--fleet", "edge"); !strings.Contains(out, "rejected") {
				return fmt.Errorf("%s", out)
			}
			return nil
		})
		squatter.Close()
		f.converged(1)
		testkit.Eventually(t, "the site", func() error { return routed(f.port, "/", "web") })
		envoy.Kill()
	}
}
