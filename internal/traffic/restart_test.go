package traffic

import "testing"

func TestRecreatedCounters(t *testing.T) {
	// Zero is a counter that Envoy omits. timed is the histogram, which is always a delta.
	type totals struct{ attempts, ok, failed, timed int }
	for name, test := range map[string]struct {
		reports    []totals
		ok, failed float32 // in the last report
	}{
		"errors missing from a report":        {[]totals{{16, 10, 6, 0}, {17, 11, 0, 0}, {33, 21, 6, 0}}, 10, 6},
		"successes missing from a report":     {[]totals{{16, 10, 6, 0}, {16, 0, 0, 0}, {26, 10, 0, 0}}, 10, 0},
		"errors reach their old total":        {[]totals{{106, 100, 6, 0}, {122, 10, 6, 16}}, 10, 6},
		"successes reach their old total":     {[]totals{{10, 10, 0, 0}, {20, 10, 0, 10}}, 10, 0},
		"all counters pass their old totals":  {[]totals{{7, 5, 2, 0}, {16, 10, 6, 16}}, 10, 6},
		"a sibling restarts, and none timed":  {[]totals{{60, 10, 50, 0}, {73, 12, 1, 0}}, 12, 1},
		"a sibling vanishes, and none timed":  {[]totals{{60, 10, 50, 0}, {70, 10, 0, 0}}, 10, 0},
		"successes survive their sibling":     {[]totals{{906, 900, 6, 0}, {917, 910, 1, 11}}, 10, 1},
		"responses survive the attempts":      {[]totals{{16, 10, 6, 0}, {3, 13, 6, 3}}, 3, 0},
		"requests hang":                       {[]totals{{10, 10, 0, 0}, {20, 10, 0, 0}}, 0, 0},
		"downloads end while requests wait":   {[]totals{{1, 0, 1, 0}, {6, 5, 1, 0}, {8, 5, 1, 5}}, 0, 0},
		"downloads older than the stream end": {[]totals{{91, 90, 1, 0}, {91, 90, 1, 5}}, 0, 0},
	} {
		for _, kind := range []Kind{Cluster, Route} {
			s := newStore().Open("t", "f", "p")
			for i, r := range test.reports {
				samples := []Sample{of("web", Latency, 0), of("web", MultiplexedConnections, 1)}
				samples[0].Latency.Add(5, uint64(r.timed))
				for m, n := range map[Metric]int{Attempts: r.attempts, Responses2xx: r.ok, Responses5xx: r.failed} {
					if n > 0 {
						samples = append(samples, of("web", m, n))
					}
				}
				for j := range samples {
					samples[j].Kind = kind
				}
				report(s, 10*i, samples...)
			}
			got := s.series[s.fleet.rows[kind]["web"]].counters
			if got[Responses2xx] != test.ok || got[Responses5xx] != test.failed {
				t.Errorf("%s, kind %d: %g successes and %g errors", name, kind, got[Responses2xx], got[Responses5xx])
			}
		}
	}
}

func TestTruncatedCounterIsNotRecreated(t *testing.T) {
	store := newStore()
	s := store.Open("t", "f", "p")
	report(s, 0, of("web", Responses2xx, 9000), of("web", Responses5xx, 1))
	report(s, 10, of("web", Responses5xx, 1))
	s.Truncate()
	report(s, 20, of("web", Responses2xx, 9010), of("web", Responses5xx, 1))
	wantRate(t, query(20, 0, store), 1)
}
