package traffic

import "testing"

// TestCounterFormat sends the reports of one listener, and expects each response to count once.
func TestCounterFormat(t *testing.T) {
	// loads is RuntimeLoads, and timed the histogram, which is always a delta.
	type values struct{ loads, responses, timed int }
	for name, test := range map[string]struct {
		reports []values
		want    float32
	}{
		// Envoy merges its histograms before it reads its counters, so a response in between is timed late.
		"deltas, timed late":             {[]values{{1, 0, 0}, {0, 0, 0}, {0, 1, 1}, {0, 20, 19}, {0, 0, 1}}, 21},
		"deltas, timed late twice":       {[]values{{1, 0, 0}, {0, 0, 0}, {0, 0, 0}, {0, 1, 0}, {0, 3, 2}, {0, 9, 6}, {0, 0, 5}}, 13},
		"deltas after a reconnection":    {[]values{{0, 0, 0}, {0, 0, 0}, {0, 1, 1}, {0, 20, 19}}, 21},
		"deltas, with a runtime update":  {[]values{{1, 0, 0}, {0, 5, 5}, {0, 5, 5}, {1, 7, 7}}, 17},
		"deltas, with runtime at first":  {[]values{{1, 0, 0}, {1, 0, 0}, {0, 5, 5}, {0, 7, 7}}, 12},
		"totals":                         {[]values{{1, 3, 3}, {1, 4, 1}, {1, 24, 19}, {1, 24, 1}}, 21},
		"totals, reset while idle":       {[]values{{1, 9, 0}, {1, 9, 0}, {1, 9, 0}, {0, 0, 0}, {0, 0, 0}, {0, 0, 0}, {0, 5, 5}, {0, 5, 0}}, 5},
		"totals after a reset, and late": {[]values{{0, 1, 1}, {0, 2, 1}, {0, 2, 0}, {0, 3, 3}}, 2},
	} {
		s := newStore().Open("t", "f", "p")
		var got float32
		for i, r := range test.reports {
			timed := Sample{Kind: HTTPListener, Metric: Latency, Name: []byte("in")}
			timed.Latency.Add(5, uint64(r.timed))
			report(s, i, Sample{Metric: RuntimeLoads, Value: float64(r.loads)}, timed,
				Sample{Kind: HTTPListener, Metric: Responses2xx, Name: []byte("in"), Value: float64(r.responses)})
			got += s.series[s.fleet.rows[HTTPListener]["in"]].counters[Responses2xx]
		}
		if got != test.want {
			t.Errorf("%s: %g responses, want %g", name, got, test.want)
		}
	}
}
