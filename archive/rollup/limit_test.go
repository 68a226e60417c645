package rollup

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// repeated returns a counter family with n metrics. labels may contain %d for the metric's number.
func repeated(name, labels string, n int) *dto.MetricFamily {
	f := counted(name, "", 1)
	f.Metric = slices.Repeat([]*dto.Metric{{}}, n)
	for i := 0; i < n && labels != ""; i++ {
		f.Metric[i] = counted("", strings.ReplaceAll(labels, "%d", fmt.Sprint(i)), 1).Metric[0]
	}
	return f
}

// checkAllocations takes a message on a new stream, which can store only a few series.
func checkAllocations(t *testing.T, families ...*dto.MetricFamily) {
	t.Helper()
	s, report := newCollector(t, func(c *Config) { c.ProxySeries = 10 }).open(t, "p1"), message(t, families...)
	defer s.Close()
	got := testkit.Allocated(func() {
		if _, err := s.Take(report, noon); err != nil {
			t.Fatal(err)
		}
	})
	if limit := 30*len(report) + 1<<20; got > limit {
		t.Errorf("a report of %d bytes allocated %d, want at most %d", len(report), got, limit)
	}
}

func TestOversizedReportIsTruncated(t *testing.T) {
	c := newCollector(t, func(c *Config) { c.Allow = nil })
	s := c.open(t, "p1")
	for i := range 2 {
		at := noon.Add(time.Duration(i) * time.Second)
		take(t, s, at, counted("cluster.upstream_rq_2xx", "envoy.cluster_name=web", float64(5*i)),
			repeated("cluster."+strings.Repeat("a", 400)+".upstream_rq_total", "", 10_000))
	}
	live := liveTraffic(c, noon.Add(time.Second))
	if !live.Truncated || len(live.Clusters) != 1 || live.Clusters[0].RequestsPerSecond != 5 {
		t.Errorf("got %+v, want the first cluster in truncated traffic", live)
	}
}
