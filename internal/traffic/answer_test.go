package traffic

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/cputime"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// The shortcuts of sumStreams must give the plain sum, while rows and counters come and go.
func TestSumStreamsEqualsThePlainSum(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	s := newStore().Open("t", "f", "p")
	for second := range 500 {
		var samples []Sample
		for range random.IntN(40) {
			x := of(fmt.Sprint(random.IntN(3)), Metric(random.IntN(int(Latency)+1)), random.IntN(100))
			x.Kind = Kind(random.IntN(int(kinds)))
			x.Latency[random.IntN(len(x.Latency))] = 7
			samples = append(samples, x)
		}
		report(s, second, samples...)
		got := s.fleet.sumStreams(&trafficpb.Fleet{}, nil, at(second))
		for r, x := range s.series {
			if !s.current(at(second)) || x.report != s.reports || r.route {
				continue
			}
			if got[r] == nil || got[r].amounts != x.amounts {
				t.Fatalf("report %d: got %+v, want %+v", second, got[r], x.amounts)
			}
			delete(got, r)
		}
		if len(got) > 0 || len(s.summed) > len(s.series) {
			t.Fatalf("report %d: %d extra rows; %d of %d series are listed", second, len(got), len(s.summed), len(s.series))
		}
	}
}

// Streams share their rows, which remember a series. Each stream must still have the counts that it
// would have alone, also if its reports come in several messages with queries between them.
func TestInterleavedStreamsKeepTheirOwnSeries(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	shared := newStore()
	var together, alone []*Stream
	for _, id := range []string{"a", "a", "b"} {
		together = append(together, shared.Open("t", "f", id))
		alone = append(alone, newStore().Open("t", "f", id))
	}
	sum := func(s *Stream, second int) (responses float32, reporting uint32) {
		out := &trafficpb.Fleet{}
		for _, total := range s.fleet.sumStreams(out, nil, at(second)) {
			responses += total.counters[Responses2xx]
		}
		return responses, out.Reporting
	}
	for second := range 100 {
		for range 1 + second/50 { // the later reports have two messages
			var want float32
			for _, i := range random.Perm(len(together)) {
				x := of(fmt.Sprint(random.IntN(3)), Responses2xx, random.IntN(100))
				report(together[i], second, x)
				report(alone[i], second, x)
				for _, series := range alone[i].series {
					want += series.counters[Responses2xx]
				}
			}
			if got, reporting := sum(together[0], second); second > 0 && (got != want || reporting != 2) {
				t.Fatalf("report %d: %g responses of %d proxies, want %g of 2", second, got, reporting, want)
			}
		}
	}
	for _, s := range together {
		s.Close()
	}
	if together[0].fleet.sweep(at(200)); len(together[0].fleet.proxies) > 0 {
		t.Errorf("proxies without a stream are kept: %v", together[0].fleet.proxies)
	}
}

// BenchmarkAnswer sums one node's third of 10,000 proxies, each with 20 busy sites.
func BenchmarkAnswer(b *testing.B) {
	store := newStore()
	for p := range 3333 {
		s := store.Open("t", "f", fmt.Sprint("proxy-", p))
		for n := range 2 {
			var samples []Sample
			for site := range 20 {
				name := fmt.Sprint("site-", site)
				timed := of(name, Latency, 0)
				for _, ms := range []float64{1, 5, 10, 25} {
					timed.Latency.Add(ms, 25)
				}
				samples = append(samples, timed, of(name, HTTP1Connections, n), of(name, Attempts, 100*n), of(name, Responses2xx, 100*n),
					Sample{Kind: Route, Metric: Responses2xx, Name: []byte(name), Value: float64(100 * n)})
			}
			report(s, 10*n, samples...)
		}
	}
	cputime.Loop(b, func() {
		if f := query(11, 0, store); len(f.Clusters) != 20 || f.Clusters[0].RequestsPerSecond != 33330 {
			b.Fatalf("%+v", f)
		}
	})
}
