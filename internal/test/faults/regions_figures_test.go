//go:build full

package faults

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// Every region can lead and take writes, and the proxies stay in their regions meanwhile. The test
// logs the figures for docs/reference/benchmarks.md.
func TestRegionsAtRest(t *testing.T) {
	short.Soak(t)
	r := startRegions(t)
	r.awaitProxiesInTheirRegions(0)
	moved := r.sum("ecp_xds_moved_total ", 0, 1, 2)
	for leader := range size {
		r.transferTo(leader)
		for via := range size {
			t.Logf("leader in %s, write in %s: p50 %s", regionName(leader), regionName(via), r.writeLatency(via))
		}
	}
	r.transferTo(0)
	r.must(within(patience, "the archive has caught up", func() error {
		return local.ArchivedOnce(t.Context(), r.url(0), r.database.postgres.URL)
	}))
	const period, month = time.Minute, 30 * 24 * time.Hour
	before := r.bytesBetweenRegions()
	time.Sleep(period)
	rate := float64(r.bytesBetweenRegions()-before) / period.Seconds()
	t.Logf("idle traffic between regions: %.1f kB/s, or %.0f GB in 30 days", rate/1e3, rate*month.Seconds()/1e9)
	if n := r.sum("ecp_xds_moved_total ", 0, 1, 2) - moved; n != 0 {
		t.Errorf("%d streams were moved after all proxies had reached their regions", n)
	}
}

// transferTo makes node i the leader.
func (r *regions) transferTo(i int) {
	r.must(within(patience, nodeID(i)+" leads", func() error {
		if said, err := r.asks(i); err != nil || said.Leader == nodeID(i) {
			return err
		}
		key := fmt.Sprint("transfer-", time.Now().UnixNano())
		body := fmt.Appendf(nil, `{"node": %q}`, nodeID(i))
		a, err := r.patient.Send(context.Background(), http.MethodPost, r.url(i)+wire.Prefix+"/cluster/leader", key, body)
		if err != nil {
			return err
		}
		return fmt.Errorf("the last transfer got %d: %.200s", a.Status, a.Body)
	}))
	r.must(r.steady())
}

// writeLatency returns the median duration of consecutive writes through node i.
func (r *regions) writeLatency(i int) time.Duration {
	took := make([]time.Duration, 21)
	for n := range took {
		began := time.Now()
		r.must(within(patience, "a write", func() error { return r.write(i) }))
		took[n] = time.Since(began)
	}
	slices.Sort(took)
	return took[len(took)/2].Round(time.Millisecond)
}

// bytesBetweenRegions returns the traffic so far, in all directions.
func (r *regions) bytesBetweenRegions() (sum int64) {
	for a, links := range r.wan.links {
		for b, l := range links {
			if regionOfHost(a) != regionOfHost(b) {
				sum += l.bytes.Load()
			}
		}
	}
	return sum
}
