package api_test

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestNoteOfDeadBackend(t *testing.T) {
	t.Parallel()
	const note = "note BackendUnreachable app.example.com"
	r, _ := newProbingRig(t, `"targets":["10.0.0.5:200"]`, new(diagnosed).install)
	r.patchSite("?probe=refuse", `{"targets":["10.0.0.5:1"]}`).refused(wire.CodeBackendUnreachable)
	r.get(problemsPath).lists()
	r.patchSite("?probe=report", `{"targets":["10.0.0.5:1"]}`).is(200)
	contains(t, r.get(problemsPath).lists(note), "10.0.0.5:1 refused the connection", "ecpctl sites probe app.example.com")
	r.post(problemsPath, "").lists("critical SiteFailing app.example.com")
	r.get(problemsPath).lists(note)

	r.patchSite("?probe=off", `{"targets":["10.0.0.6:1"]}`).is(200)
	r.get(problemsPath).lists()
	r.post(problemsPath, "").is(200)
	r.get(problemsPath).lists(note)
}

func TestProbeEndsNoteOfDeadBackend(t *testing.T) {
	t.Parallel()
	refusing := refusingHosts{"app.example.com"}
	r := newRig(t, withoutNetwork, withEnvoy, new(diagnosed).install, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Probes = refusing
	})
	r.patchSite("?create=true", `{"tls":{"mode":"none"},"targets":["10.0.0.5:80"]}`).is(200)
	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	r.post(problemsPath, "").is(200)
	r.get(problemsPath).lists("note BackendUnreachable app.example.com")
	refusing[0] = ""
	r.post(problemsPath, "").is(200)
	r.get(problemsPath).lists()
}

// The connections failed for two of the last five minutes, and now succeed.
func TestNoteOfStreamRoute(t *testing.T) {
	t.Parallel()
	store, now := traffic.NewStore(prometheus.NewRegistry()), time.Now()
	stream := store.Open("default", "edge", "p")
	for i := range 31 {
		stream.Add([]traffic.Sample{
			{Name: []byte("web"), Metric: traffic.Connections, Value: float64(i)},
			{Name: []byte("web"), Metric: traffic.ConnectFailures, Value: float64(min(i, 12))},
		}, 0, now.Add(time.Duration(i-30)*10*time.Second))
	}
	r := newRig(t, withoutNetwork, withEnvoy, new(diagnosed).install, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Traffic = func(_ context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
			return []*trafficpb.Answer{{Fleets: store.Answer(q, now)}}, nil
		}
	}).withFleet()
	r.putWebEndpoint()
	r.change(web, postgresListener)
	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	contains(t, r.get(problemsPath).lists("note TrafficErrors postgres"), "connections to web", "--window 5m")
}
