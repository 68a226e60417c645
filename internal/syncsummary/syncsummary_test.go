package syncsummary

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

type result struct {
	state    fsmpb.ProxySync_State
	revision uint64
}

// read returns what a Reader makes of summaries of each node's streams.
func read(streams map[string][]Sync, rows []*fsmpb.Proxy, unsettled []string) (map[string]result, bool) {
	var r Reader
	for node, syncs := range streams {
		r.Add(node, Report(syncs, true, unsettled...))
	}
	got := map[string]result{}
	for _, row := range rows {
		if s, ok := r.Take(row); ok {
			got[s.Proxy] = result{s.State, s.Revision}
		}
	}
	for s := range r.Unrecorded() {
		got[s.Proxy] = result{s.State, s.Revision}
	}
	return got, r.Consistent()
}

// worstStreams merges all streams, without any summary.
func worstStreams(streams map[string][]Sync) map[string]result {
	worst := map[string]*fsmpb.ProxySync{}
	for _, syncs := range streams {
		for _, s := range syncs {
			worst[s.Proxy] = fsm.WorseSync(worst[s.Proxy], &fsmpb.ProxySync{State: s.State, Revision: s.Revision})
		}
	}
	out := map[string]result{}
	for id, p := range worst {
		out[id] = result{p.GetState(), p.GetRevision()}
	}
	return out
}

// TestSummaryIsExactOrInconsistent uses few proxies, so that one stream that has ended often
// coincides with another that has begun, which leaves the count unchanged.
func TestSummaryIsExactOrInconsistent(t *testing.T) {
	t.Parallel()
	inconsistent := 0
	for seed := range uint64(5000) {
		random := rand.New(rand.NewPCG(seed, 0))
		streams := map[string][]Sync{}
		var rows []*fsmpb.Proxy
		var unsettled []string
		lags := false
		for i := range 6 {
			row := &fsmpb.Proxy{Id: fmt.Sprint("p", i)}
			isUnsettled := random.IntN(3) == 0
			if isUnsettled {
				unsettled = append(unsettled, row.GetId())
			}
			for range random.IntN(4) {
				node := fmt.Sprint("n", random.IntN(2))
				s := Sync{Proxy: row.GetId(), State: fsmpb.ProxySync_SYNCED, Revision: 2}
				if random.IntN(4) == 0 {
					s.State = fsmpb.ProxySync_State(1 + random.IntN(3))
					s.Revision = uint64(random.IntN(4))
				}
				lag := random.IntN(16)
				lags = lags || lag < 2 && !isUnsettled
				if lag != 0 {
					streams[node] = append(streams[node], s)
				}
				if lag != 1 {
					row.Streams = append(row.Streams, &fsmpb.Stream{Node: node})
				}
			}
			rows = append(rows, row)
		}
		got, consistent := read(streams, rows, unsettled)
		switch want := worstStreams(streams); {
		case consistent && !maps.Equal(got, want):
			t.Fatalf("seed %d: got %v, want %v", seed, got, want)
		case !consistent && !lags:
			t.Fatalf("seed %d: the summaries are inconsistent, although only unsettled proxies have outdated records", seed)
		case !consistent:
			inconsistent++
		}
	}
	if inconsistent == 0 {
		t.Error("no summary was inconsistent")
	}
}

func TestReportListsOnlyExceptions(t *testing.T) {
	t.Parallel()
	streams := []Sync{
		{Proxy: "canary", State: fsmpb.ProxySync_SYNCED, Revision: 8},
		{Proxy: "stuck", State: fsmpb.ProxySync_PENDING, Revision: 7},
	}
	for i := range 100 {
		streams = append(streams, Sync{Proxy: fmt.Sprint("p", i), State: fsmpb.ProxySync_SYNCED, Revision: 7})
	}
	got := Report(streams, true)
	if len(got.GetProxies()) != 2 || got.GetOmitted().GetCount() != 100 || got.GetOmitted().GetRevision() != 7 {
		t.Errorf("the summary is %v", got)
	}
	if full := Report(streams, false); len(full.GetProxies()) != 102 || full.GetOmitted() != nil {
		t.Errorf("the full report lists %d proxies, and omits %v", len(full.GetProxies()), full.GetOmitted())
	}
}
