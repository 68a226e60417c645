//go:build full

package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/deploy/testkit"
)

// Each restart of an Envoy used to count only against the newest revision, so the other job's next write
// made the cluster forget it.
func TestCrashIsRolledBackBesideAWriter(t *testing.T) {
	t.Parallel()
	o := startOutage(t, 2, 0)
	api, err := client.New(client.Options{Servers: o.urls})
	if err != nil {
		t.Fatal(err)
	}
	// On a busy machine, the restarts can take minutes. Neither a bake time nor a timeout may end first.
	put(t, o.urls[0]+"/api/v1/tenants/default/fleets/edge",
		`{"settings": {"strategy": {"steps": [{"proxies": 1, "per": "build"}, {"percent": 100}], "bake": "1h", "timeout": "10m"}}}`)
	header := "name: edge\nresponse_headers_to_add: [{header: {key: x-crash, value: 'yes'}}]\nvirtual_hosts"
	o.ecpctl(0, strings.Replace(o.good, "name: edge\nvirtual_hosts", header, 1), "apply", "-f", "-", "--fleet", "edge", "--wait=5m")

	ctx, cancel := context.WithCancel(t.Context())
	var crashing sync.WaitGroup
	defer crashing.Wait()
	defer cancel()
	for _, p := range o.proxies {
		crashing.Go(func() { crashAfter(ctx, p, "x-crash", 2*time.Second) })
	}
	const other = "'@type': type.googleapis.com/envoy.config.cluster.v3.Cluster\nname: other\ntype: STATIC\nconnect_timeout: %ds\n"
	writes := 0
	testkit.Eventually(t, "the crashing change is rolled back", func() error {
		writes++
		o.ecpctl(0, fmt.Sprintf(other, writes), "apply", "-f", "-", "--fleet", "edge")
		status, err := api.FleetStatus(t.Context(), "edge", client.StatusQuery{Revision: 2})
		if err != nil || status.Outcome != wire.OutcomeUndone {
			return fmt.Errorf("%+v, %w", status, err)
		}
		if !slices.Contains([]string{wire.CauseRestarted, wire.CauseCrashed}, status.Undone.Cause) {
			t.Errorf("the change was undone for another cause: %+v", status.Undone)
		}
		t.Logf("after %d writes: %s", writes, status.Undone.Reason)
		return nil
	})
	testkit.Eventually(t, "all proxies have the earlier routes", func() error {
		for _, p := range o.proxies {
			if dump := p.admin("/config_dump"); dump == "" || strings.Contains(dump, "x-crash") {
				return errors.New(p.id + " still has the change")
			}
		}
		return routed(o.port, "/", "demo")
	})
}
