package api_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// withTraffic adds a node on which fleet edge has 5,000 clusters, of which web_1 fails. Two more nodes
// do not respond.
func withTraffic(_ *rig, _ *api.Config, d *api.Deps) {
	store, now := traffic.NewStore(prometheus.NewRegistry()), time.Now()
	s := store.Open("default", "edge", "edge-1")
	for i := range 2 {
		samples := []traffic.Sample{
			{Name: []byte("web_1"), Metric: traffic.Responses5xx, Value: float64(i)},
			{Name: []byte("in"), Kind: traffic.HTTPListener, Metric: traffic.Responses2xx, Value: float64(100 * i)},
		}
		for n := range 4999 {
			samples = append(samples, traffic.Sample{Name: fmt.Append(nil, "c", n), Metric: traffic.Responses2xx, Value: float64(9 * i)})
		}
		s.Add(samples, 0, now.Add(time.Duration(i-1)*time.Second))
	}
	d.Traffic = func(_ context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
		a := &trafficpb.Answer{Fleets: store.Answer(q, now)}
		if slices.Contains(q.Fleets, "edge") && slices.Contains(q.UnhealthyIn, "web") {
			a.Agents = []*trafficpb.Agent{{Fleet: "edge", Proxy: "edge-1", At: 1, Hosts: []*trafficpb.UnhealthyHost{{Cluster: "web", Address: "10.0.0.5:80"}}}}
		}
		return []*trafficpb.Answer{a}, map[string]error{"hung": context.DeadlineExceeded}
	}
}

func TestTraffic(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withTraffic).withFleet()
	r.change(strings.Replace(web, `"name":"web"`, `"name":"web","alt_stat_name":"web:1"`, 1), cluster("web:1", ""),
		strings.Replace(hcm, "CLUSTER", "web", 1))

	x := decoded[wire.FleetTraffic](r.get(fleetPath+"/traffic?limit=2"), 200)
	if x.Health != wire.TrafficFailing || !strings.HasPrefix(x.Reason, "cluster web: 100% 5xx") || x.MoreClusters != 4999 ||
		x.Clusters[1].Name != "web:1" || !slices.Equal(x.Clusters[0].SharedWith, []string{"web:1"}) ||
		!slices.Equal(x.Listeners[0].Listeners, []string{"in"}) || x.RequestsPerSecond != 100 ||
		len(x.Missing) != 1 || x.Missing[0].Node != "hung" {
		t.Errorf("%+v", x)
	}
	if found := decoded[wire.FleetTraffic](r.get(fleetPath+"/traffic?search=C4998&window=1m"), 200); len(found.Clusters) != 1 {
		t.Errorf("search: %+v", found)
	}
	named := decoded[wire.FleetTraffic](r.get(fleetPath+"/traffic?cluster=c4998&cluster=web"), 200)
	if len(named.Clusters) != 2 || len(named.UnhealthyHosts) != 1 || named.TrafficSummary != x.TrafficSummary {
		t.Errorf("named clusters: %+v", named)
	}
	r.get(fleetPath+"/traffic?window=1h").refused(wire.CodeInvalidParameter, "query.window")
	r.get("/api/v1/tenants/default/fleets/none/traffic").refused(wire.CodeFleetNotFound)

	r.put("/api/v1/tenants/default/fleets/quiet", "{}").is(201)
	all := decoded[wire.TrafficSummaries](r.get("/api/v1/tenants/default/traffic"), 200).Items
	if len(all) != 2 || all[0] != x.TrafficSummary || all[1].Health != wire.TrafficNoData || !strings.Contains(all[1].Reason, "--metrics-interval") {
		t.Errorf("summaries: %+v", all)
	}
	r.put("/api/v1/tenants/default/fleets/calm", "{}").is(201)
	bad := decoded[wire.TrafficSummaries](r.get("/api/v1/tenants/default/traffic?unhealthy=true&limit=1"), 200)
	if len(bad.Items) != 1 || bad.Items[0].Fleet != "edge" || bad.Next != "" {
		t.Errorf("unhealthy fleets: %+v", bad)
	}

	b := decoded[wire.Explanation](r.post(fleetPath+"/explain", `{"url": "http://shop.test:10000/"}`), 200).Backends[0]
	if b.Traffic.Name != "web" || b.Traffic.Health != wire.TrafficFailing || len(b.UnhealthyHosts) != 1 {
		t.Errorf("explain: %+v", b)
	}
}

func TestTrafficOfOtherFleets(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSecret, withEnrolment, withTraffic)
	root, ann := mint(t, "root", "", "admin"), mint(t, "ann", "default", "viewer", func(c *api.Claims) { c.Fleet = "mesh" })
	const service = "/api/v1/tenants/default/endpoints/web"
	for _, fleet := range []string{"edge", "mesh"} {
		path := "/api/v1/tenants/default/fleets/" + fleet
		r.join(decoded[wire.JoinTokenCreated](r.put(path+"/join-tokens/k?create=true", "", "Authorization", root), 201).Token, fleet+"-1")
		r.post(path+"/changes", `{"upsert": [`+web+`]}`, "Authorization", root).is(201)
	}
	r.put(service, `{"endpoints": []}`, "Authorization", root).is(201)
	for token, want := range map[string]int{root: 1, ann: 0} {
		if e := decoded[wire.Endpoints](r.get(service, "Authorization", token), 200); len(e.UnhealthyHosts) != want {
			t.Errorf("want %d unhealthy hosts: %+v", want, e.UnhealthyHosts)
		}
		if all := decoded[wire.TrafficSummaries](r.get("/api/v1/tenants/default/traffic?fleets=edge", "Authorization", token), 200); len(all.Items) != want {
			t.Errorf("want %d fleets: %+v", want, all)
		}
	}
	r.get(fleetPath+"/traffic", "Authorization", ann).refused(wire.CodeFleetNotFound)
}
