package api_test

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// sendListenerMetrics reports every ten seconds for the last two minutes. Of ten requests a second, two
// get a 404 and one gets a 503. The cluster's statistics must not count them again.
func sendListenerMetrics(store *traffic.Store, fleet string) {
	s := store.Open("default", fleet, fleet+"-1")
	for i := range 13 {
		n := float64(10 * i)
		s.Add([]traffic.Sample{
			{Kind: traffic.HTTPListener, Name: []byte("http"), Metric: traffic.Responses2xx, Value: 7 * n},
			{Kind: traffic.HTTPListener, Name: []byte("https"), Metric: traffic.Responses4xx, Value: 2 * n},
			{Kind: traffic.HTTPListener, Name: []byte("https"), Metric: traffic.Responses5xx, Value: n},
			{Kind: traffic.Cluster, Name: []byte("web"), Metric: traffic.Responses2xx, Value: 7 * n},
		}, 0, time.Now().Add(time.Duration(i-12)*10*time.Second))
	}
}

func TestTrafficTimeline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := traffic.NewStore(prometheus.NewRegistry())
		var older []*trafficpb.Fleet
		var failed map[string]error
		r := newRig(t, withoutNetwork, withSecret, func(_ *rig, _ *api.Config, d *api.Deps) {
			d.Traffic = func(_ context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
				return []*trafficpb.Answer{{Fleets: store.Answer(q, time.Now())}, {Fleets: older}}, failed
			}
		})
		root := mint(t, "root", "", "admin")
		ann := mint(t, "ann", "default", "viewer", func(c *api.Claims) { c.Fleet = "mesh" })
		read := func(token, query string) wire.TrafficTimeline {
			return decoded[wire.TrafficTimeline](r.get("/api/v1/tenants/default/traffic/timeline"+query, "Authorization", token), 200)
		}
		for _, fleet := range []string{"edge", "mesh"} {
			r.put("/api/v1/tenants/default/fleets/"+fleet, "{}", "Authorization", root).is(201)
		}
		if got := read(root, ""); len(got.Intervals) != 0 {
			t.Errorf("without metrics: %+v", got)
		}

		// The history then starts in the middle of an interval, and the newest one is incomplete.
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute + 15*time.Second)))
		sendListenerMetrics(store, "edge")
		sendListenerMetrics(store, "mesh")
		for _, c := range []struct {
			name, token, query string
			fleets             float64
		}{{"all fleets", root, "", 2}, {"one fleet", root, "?fleet=edge", 1}, {"a fleet's viewer", ann, "", 1}} {
			got := read(c.token, c.query)
			if len(got.Intervals) != 4 || got.Partial || !got.Intervals[0].To.Equal(got.Intervals[1].From) {
				t.Fatalf("%s: %+v", c.name, got)
			}
			for _, x := range got.Intervals {
				if math.Abs(x.RequestsPerSecond-10*c.fleets) > .01 || math.Abs(x.ErrorsPerSecond-c.fleets) > .01 {
					t.Errorf("%s: %+v", c.name, x)
				}
			}
		}
		if got := read(ann, "?fleet=edge"); len(got.Intervals) != 0 {
			t.Errorf("another fleet's traffic is shown: %+v", got)
		}

		failed = map[string]error{"hung": context.DeadlineExceeded}
		if got := read(root, ""); !got.Partial || len(got.Missing) != 1 {
			t.Errorf("with a missing node: %+v", got)
		}
		failed = nil
		older = []*trafficpb.Fleet{{Name: "edge", Reporting: 1, Rows: []*trafficpb.Row{{Name: "web"}}}}
		if got := read(root, ""); !got.Partial || len(got.Intervals) != 4 {
			t.Errorf("with an older node: %+v", got)
		}
	})
}
