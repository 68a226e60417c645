package traffic

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestVacatedNameStartsAgain(t *testing.T) {
	st, now := fsm.New(), time.Now()
	apply := func(c *fsmpb.Command) {
		st, _, _ = st.Apply(st.Index()+1, &fsmpb.Entry{Commands: []*fsmpb.Command{c}})
	}
	change := func(name string) {
		apply(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
			Tenant: "t", Fleet: "f", Upsert: []*fsmpb.Resource{{TypeUrl: fsm.TypeRoute, Name: name, Hash: fsm.ResourceHash(nil, nil, 0)}},
		}}})
	}
	apply(&fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: "t"}}})
	apply(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "t", Name: "f"}}})
	change("first")
	apply(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
		Node: "n", NodeStart: 1, Batch: 1, Reports: []*fsmpb.ProxyReport{{
			Tenant: "t", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "f"}},
		}},
	}}})
	store := NewStore(prometheus.NewRegistry())
	store.Journal = journal.New(func() *fsm.State { return st }, prometheus.NewRegistry())
	store.Journal.Vacated = func(_, _ *fsm.Revision) []string { return []string{"moved"} }
	stream := store.Open("t", "f", "p")
	report := func(total float64) {
		now = now.Add(10 * time.Second)
		stream.Add([]Sample{
			{Kind: Route, Name: []byte("moved"), Metric: Responses5xx, Value: total},
			{Kind: Route, Name: []byte("kept"), Metric: Responses5xx, Value: total},
		}, 0, now)
	}
	expect := func(name string, want float64) {
		t.Helper()
		window := MaxWindow.Milliseconds()
		q := &trafficpb.Query{
			Tenant: "t", Fleets: []string{"f"}, Rows: &trafficpb.Selection{Routes: true, WindowMs: window},
			Spans: []*trafficpb.Span{{Last: 2, Names: []string{name}, MaxAgeMs: window}},
		}
		routes := MergeRoutes([]*trafficpb.Answer{{Fleets: store.Answer(q, now)}})["f"]
		journaled := 0.
		for _, p := range store.Journal.Answer(q, now)[0].Periods {
			if len(p.Counts) > 0 {
				journaled += float64(p.Counts[journal.ServerError])
			}
		}
		if got := round(routes.Responses([]string{name}).All); got != want || journaled != want {
			t.Errorf("%s has %g requests, and %g in the journal; want %g", name, got, journaled, want)
		}
	}
	report(0)
	report(10)
	expect("moved", 10)
	change("second")
	expect("moved", 0)
	report(20) // it began before the change
	expect("moved", 0)
	report(21)
	expect("moved", 1)
	expect("kept", 21)
}
