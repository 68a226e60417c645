//go:build full

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestWhatCountsAsARestart: a change that makes Envoy crash is taken back, also when Envoy comes back at
// another node. Hot restarts, and more Envoys with the same id, take no change back.
func TestWhatCountsAsARestart(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, "")
	listener, upstream := freePorts(t, 1)[0], startUpstream(t, "web")
	apply := func(change string) { c.ecpctl(0, change, "apply", "-f", "-", "--fleet", "edge", "--wait=false") }
	api, err := client.New(client.Options{Servers: c.urls})
	if err != nil {
		t.Fatal(err)
	}
	slow := &wire.Strategy{Steps: []wire.StrategyStep{{Percent: 100}}, Timeout: "1h", Bake: "24h"}
	apply(fleetYAML(t, listener, upstream))

	var launchedAt time.Time
	start := func(at, base, epoch int) *launch.Envoy {
		launchedAt = time.Now()
		xds := []string{c.nodes[0].XDS(), c.nodes[1].XDS()}
		if at == 1 {
			slices.Reverse(xds)
		}
		text, err := bootstrap.Envoy(bootstrap.Options{Proxy: "r1", Fleet: "edge", XDS: xds})
		if err != nil {
			t.Fatal(err)
		}
		envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: text, Dir: t.TempDir(), BaseID: os.Getpid() + base, Epoch: epoch})
		if err != nil {
			t.Fatal(err)
		}
		stopEnvoy(t, envoy, "r1")
		return envoy
	}
	state := func() (r wire.Rollout) {
		if err := get(c.urls[0]+"/api/v1/tenants/default/fleets/edge/rollout", &r); err != nil {
			t.Fatal(err)
		}
		return r
	}
	checkRecord := func(url string, streams int) error {
		var p wire.Proxy
		if err := get(url+"/api/v1/tenants/default/proxies/r1", &p); err != nil {
			return err
		}
		if len(p.Streams) != streams || p.Sync != wire.SyncSynced || p.Revision != 2 || p.DuplicateID != (streams > 1) {
			return fmt.Errorf("%+v", p)
		}
		// The record can still show a killed Envoy's stream while the new Envoy is already synced.
		if !slices.ContainsFunc(p.Streams, func(s wire.Stream) bool { return s.Since.After(launchedAt) }) {
			return fmt.Errorf("the newest Envoy's stream is not recorded: %+v", p)
		}
		return nil
	}
	synced := func(streams int) {
		t.Helper()
		for _, url := range c.urls {
			testkit.Eventually(t, "all Envoys have the change", func() error { return checkRecord(url, streams) })
		}
		if r := state(); r.State != "Progressing" {
			t.Fatalf("%+v", r)
		}
	}

	running := start(0, 0, 0)
	testkit.Eventually(t, "the first revision is in effect", func() error {
		if r := state(); r.State != "Healthy" {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	if _, err := api.PutFleet(t.Context(), "edge", wire.FleetPut{Settings: &wire.FleetSettings{Strategy: slow}}); err != nil {
		t.Fatal(err)
	}
	apply(`
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: second
type: STATIC
`)
	synced(1)

	others := []*launch.Envoy{start(0, 0, 1)} // a hot restart: the first process ends by itself
	<-running.Done()
	synced(1)
	others = append(others, start(1, 0, 2))
	<-others[0].Done()
	synced(1)
	another := start(1, 1, 0)
	synced(2)

	// If both ended at once, the next Envoy could be recorded before their ends, as another duplicate.
	others[1].Kill()
	synced(1)
	another.Kill()
	again := start(0, 2, 0)
	synced(1)
	again.Kill()
	again = start(1, 3, 0)
	synced(1) // without mTLS, twice is no proof
	again.Kill()
	start(0, 4, 0)
	testkit.Eventually(t, "the fleet goes back", func() error {
		if r := state(); r.State != "Degraded" || !strings.Contains(r.Reason, "has restarted 3 times") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}
