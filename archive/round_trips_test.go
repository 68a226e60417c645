package archive_test

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// fewestRoundTrips returns the round trips of a read. It takes the best of several attempts, because the
// pool may connect, prepare a statement or ping in any of them.
func (p *proxy) fewestRoundTrips(read func(context.Context) error) int64 {
	p.t.Helper()
	fewest := int64(math.MaxInt64)
	for range 10 {
		before := p.roundTrips.Load()
		if err := read(p.t.Context()); err != nil {
			p.t.Fatal(err)
		}
		fewest = min(fewest, p.roundTrips.Load()-before)
	}
	return fewest
}

func readReport[T any](report func(context.Context, string, wire.ReportQuery) (T, error)) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := report(ctx, "default", wire.ReportQuery{Limit: 1})
		return err
	}
}

// A node may be a quarter of a second from Postgres. Earlier epochs must not add round trips either.
func TestRoundTripsOfReads(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	leader, d := l.start(dsn, 1), open(t, dsn)
	l.report(connected("p1", 1))
	d.digested(l)
	l.restore(l.State(), "e2")
	l.putFleet("default", "edge", "ann")
	l.change("edge", []*fsmpb.Resource{cluster("a", "1")})
	l.change("edge", []*fsmpb.Resource{cluster("b", "1")})
	d.digested(l)
	leader.drained()

	p := newProxy(t, dsn)
	w := l.startReader(p.url)
	inventory := func(ctx context.Context) error {
		_, err := w.Inventory(ctx)
		return err
	}
	for name, c := range map[string]struct {
		read func(context.Context) error
		want int64
	}{
		"the status":   {inventory, 1},
		"availability": {readReport(w.Availability), 3},
		"proxies":      {readReport(w.Proxies), 3},
		"rejections":   {readReport(w.Rejections), 3},
		"convergence":  {readReport(w.Convergence), 3},
		"changes":      {readReport(w.Changes), 4},
	} {
		if got := p.fewestRoundTrips(c.read); got != c.want {
			t.Errorf("%s: %d round trips, want %d", name, got, c.want)
		}
	}
}
