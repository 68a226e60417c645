package api_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/peerwait"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
	"github.com/org/envoy-control-plane/internal/wait"
)

func TestSitesWithoutEndpoints(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Traffic = func(_ context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
			if q.GetTimelineSlot() != 0 && slices.Contains(q.GetFleets(), "unused") {
				t.Error("the nodes were asked about a fleet without proxies")
			}
			return nil, nil
		}
	}).withFleet()
	var names []string
	for i := range 104 {
		names = append(names, fmt.Sprint("s", i))
	}
	const tenant = "/api/v1/tenants/default"
	r.put(tenant+"/fleets/unused", "{}").is(201)
	r.post(tenant+"/fleets/unused/changes", `{"upsert": [`+web+","+rawSites("shop")+`]}`).is(201)
	r.change(web, rawSites(names[1:]...))
	r.put(tenant+"/endpoints/web", `{"endpoints": [{"lb_endpoints": [{"endpoint": {"address":
		{"socket_address": {"address": "10.0.0.5", "port_value": 80}}}}]}]}`).is(201)
	r.put(tenant+"/endpoints/web", `{"endpoints": []}`).is(200)
	r.change(rawSites(names...))
	for host, want := range map[string]string{"s0": "ecpctl rollback --fleet edge --to 1 ", "s1": "ecpctl endpoints rollback web --to 1 "} {
		got := decoded[wire.Site](r.get(fleetPath+"/sites/"+host+".test"), 200)
		if got.Traffic.Health != wire.TrafficFailing || got.LastChange == nil || !strings.HasPrefix(got.LastChange.Revert, want) {
			t.Errorf("%s: %+v after %+v", host, got.Traffic, got.Changes)
		}
	}

	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	exported := func(want string) error {
		families, err := r.reg.Gather()
		got := ""
		for _, f := range families {
			if name := f.GetName(); name == "ecp_site_failing" || name == "ecp_fleet_failing_sites" {
				got += fmt.Sprintf("%d series from %g; ", len(f.Metric), f.Metric[0].GetGauge().GetValue())
			}
		}
		if got != want {
			return fmt.Errorf("the metrics have %q", got)
		}
		return err
	}
	leading, resign := context.WithCancel(t.Context())
	var watch sync.WaitGroup
	watch.Go(func() { r.server.WatchSites(leading) })
	testkit.Eventually(t, "100 sites are named", func() error { return exported("1 series from 105; 101 series from 5; ") })
	resign()
	watch.Wait()
	if err := exported(""); err != nil {
		t.Error(err)
	}
}

func TestHungNodeDelaysChecksOfAllTenantsOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const tenants = 30
		var answered atomic.Int32
		ask := func(ctx context.Context, node string, delay time.Duration) bool {
			ctx, end := peerwait.Begin(ctx, node)
			defer end()
			return wait.Sleep(ctx, delay)
		}
		r := newRig(t, withoutNetwork, withEnvoy, new(diagnosed).install, func(_ *rig, _ *api.Config, d *api.Deps) {
			d.Traffic = func(ctx context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
				if q.GetTimelineSlot() != 0 && ask(ctx, "healthy", 100*time.Millisecond) {
					answered.Add(1)
					ask(ctx, "hung", time.Hour)
				}
				return nil, nil
			}
		})
		for i := range uint64(tenants) {
			name := fmt.Sprint("t", i)
			r.put("/api/v1/tenants/"+name, "").is(201)
			r.put("/api/v1/tenants/"+name+"/fleets/edge", "{}").is(201)
			r.post("/api/v1/tenants/"+name+"/fleets/edge/changes", `{"upsert": [`+web+","+rawSites("shop")+`]}`).is(201)
			connect(t, r.ledger, name, "edge", "p", "10.0.0.1:1", i+1)
		}
		check := func(name string, rounds int32, within time.Duration, run func(context.Context)) {
			ctx, cancel := context.WithTimeout(t.Context(), within)
			defer cancel()
			answered.Store(0)
			run(ctx)
			if got := answered.Load(); got != rounds*tenants {
				t.Errorf("%s: the healthy node responded %d times, want %d", name, got, rounds*tenants)
			}
		}
		check("status --probe", 1, time.Minute, func(context.Context) { r.post(problemsPath, "").is(200) })
		check("WatchProblems", 1, 30*time.Second, r.server.WatchProblems)
		check("WatchSites", 2, 13*time.Second, r.server.WatchSites)
	})
}
