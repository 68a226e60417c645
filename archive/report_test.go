package archive_test

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// everything pages through a report about tenant default with a limit.
func everything[T any](t *testing.T, q wire.ReportQuery, ask func(context.Context, string, wire.ReportQuery) (*wire.Report[T], error)) []T {
	t.Helper()
	var out []T
	for pages := 0; ; pages++ {
		r, err := ask(t.Context(), "default", q)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, r.Items...)
		if r.Next == "" {
			return out
		}
		if len(r.Items) != q.Limit || pages > 1000 {
			t.Fatalf("%d rows on page %d that has a next one, limit %d", len(r.Items), pages, q.Limit)
		}
		q.Cursor = r.Next
	}
}

// digested waits until the digest has all that is stored.
func (d db) digested(l *log) {
	d.t.Helper()
	l.drained()
	testkit.Until(d.t, "all is digested", func() bool {
		return d.text(`SELECT seq FROM archive_digests ORDER BY first_at DESC, seq DESC LIMIT 1`) == fmt.Sprint(l.State().ArchivedSeq())
	})
}

func converged(revision uint64, at time.Time, synced, rejected, left uint32, reached ...*fsmpb.Reached) *fsmpb.Convergence {
	return &fsmpb.Convergence{
		Tenant: "default", Fleet: "edge", Revision: revision, CommittedAt: at.UnixNano(), Expected: 10,
		Synced: synced, Rejected: rejected, Departed: left, Reached: reached,
	}
}

// say reports convergence as a node.
func (l *log) say(node string, c ...*fsmpb.Convergence) {
	l.t.Helper()
	l.batch++
	l.do(&fsmpb.Command{By: "xds", Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
		Node: node, NodeStart: 1, Batch: l.batch, Convergence: c,
	}}})
}

func raised(t *testing.T, cluster, epoch string, at time.Time) *log {
	l := newLogAt(t, cluster, epoch, at)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
	return l
}

// reads waits until the archive can read: a writer that has nothing to do may not have opened its
// connections yet.
func (w *writer) reads() {
	w.t.Helper()
	testkit.Until(w.t, "it reads", func() bool {
		_, err := w.Changes(w.t.Context(), "default", wire.ReportQuery{})
		return err == nil
	})
}

func TestConvergenceIsReported(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now())
	l.putFleet("default", "edge", "ann")
	for i := range 5 {
		l.change("edge", []*fsmpb.Resource{cluster("a", fmt.Sprint(i))})
	}
	info := func(n uint64) time.Time {
		r, _ := l.State().Revision("default", "edge", n)
		return time.Unix(0, r.Info.At)
	}
	fast, slow := &fsmpb.Reached{WithinMs: 10, Streams: 8}, &fsmpb.Reached{WithinMs: 1023, Streams: 1}
	first := converged(1, info(1), 9, 0, 1, fast, slow)
	first.Slowest = []*fsmpb.SlowProxy{{Proxy: "p9", AfterMs: 1000}, {Proxy: "p8", AfterMs: 9}}
	l.say("n1", converged(1, info(1), 5, 0, 0, fast), converged(2, info(2), 8, 1, 0, fast)) // replaced, and one pending
	l.say("n1", first)
	second := converged(1, info(1), 10, 0, 0, &fsmpb.Reached{WithinMs: 20, Streams: 10})
	second.Slowest = []*fsmpb.SlowProxy{{Proxy: "q1", AfterMs: 20}}
	l.say("n2", second)
	w := l.start(dsn, 1)
	open(t, dsn).digested(l)
	for limit := 1; limit < 7; limit++ {
		all := everything(t, wire.ReportQuery{Limit: limit}, w.Convergence)
		var lines []string
		for _, c := range all {
			lines = append(lines, fmt.Sprintln(c.Revision, c.Expected, c.Synced, c.Rejected, c.Departed, c.Pending, c.Converged, c.P50MS, c.P99MS, c.MaxMS, c.By))
		}
		want := []string{
			"5 0 0 0 0 0 false 0 0 0 ann\n", "4 0 0 0 0 0 false 0 0 0 ann\n", "3 0 0 0 0 0 false 0 0 0 ann\n",
			"2 10 8 1 0 1 false 10 10 0 ann\n", "1 20 19 0 1 0 true 20 1000 1000 ann\n",
		}
		wantLines(t, lines, want...)
		if got := all[4].Slowest; len(got) != 3 || got[0] != (wire.SlowProxy{Proxy: "p9", Node: "n1", AfterMS: 1000}) || got[1].Node != "n2" {
			t.Fatalf("slowest %v", got)
		}
	}
	if got := everything(t, wire.ReportQuery{Fleet: "other", Limit: 9}, w.Convergence); len(got) != 0 {
		t.Fatalf("of another fleet: %v", got)
	}
}

func TestChangesAndRejectionsAreReported(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), newLogAt(t, "c", "e", time.Now().Add(-48*time.Hour))
	l.putFleet("default", "edge", "ann")
	l.report(connected("p1", 1), connected("p2", 2))
	l.change("edge", []*fsmpb.Resource{cluster("a", "1"), cluster("b", "1")})
	l.advance(24 * time.Hour)
	later := l.stamp
	for i := range 3 {
		l.report(rejected("p1", 1, "no such filter"), rejected("p2", 2, fmt.Sprint("bad port ", i%2)))
	}
	l.putFleet("default", "mesh", "bob")
	w := l.start(dsn, 1)
	open(t, dsn).digested(l)
	for limit := 1; limit < 5; limit++ {
		var lines []string
		for _, c := range everything(t, wire.ReportQuery{Limit: limit}, w.Changes) {
			lines = append(lines, fmt.Sprint(c.Kind, " ", c.Fleet, " ", c.By, " ", c.Changes, len(c.Changed)))
		}
		wantLines(t, lines, "fleet_put mesh bob 0 0", "revision_created edge ann 2 2", "fleet_put edge ann 0 0")
		lines = nil
		for _, r := range everything(t, wire.ReportQuery{Limit: limit}, w.Rejections) {
			lines = append(lines, fmt.Sprint(r.Fleet, " ", r.Type, " ", r.Detail, " ", r.Count, " ", r.Proxies, " ", r.Proxy, " ", r.LastRevision))
		}
		wantLines(t, lines, "edge listener no such filter 3 1 p1 1", "edge listener bad port 0 2 1 p2 1", "edge listener bad port 1 1 1 p2 1")
	}
	for name, c := range map[string]struct {
		q    wire.ReportQuery
		want int
	}{
		"fleet": {wire.ReportQuery{Fleet: "mesh"}, 1}, "by": {wire.ReportQuery{By: "ann"}, 2}, "since": {wire.ReportQuery{Since: later}, 1},
		"kind": {wire.ReportQuery{Kind: "fleet_put"}, 2}, "until": {wire.ReportQuery{Until: later}, 2},
	} {
		if r, err := w.Changes(t.Context(), "default", c.q); err != nil || len(r.Items) != c.want {
			t.Errorf("%s: %+v, %v", name, r, err)
		}
	}
	for name, q := range map[string]wire.ReportQuery{
		"too long": {Since: later.AddDate(-2, 0, 0)}, "backwards": {Since: later, Until: later.Add(-time.Hour)},
		"limit": {Limit: 1001}, "cursor": {Cursor: "zzz"},
	} {
		if _, err := w.Changes(t.Context(), "default", q); fsm.CodeOf(err) != fsm.CodeInvalid {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Reports of a cluster that continues another one's history include that history, but not what the
// other one does later.
func TestReportsFollowTheLineage(t *testing.T) {
	t.Parallel()
	began := time.Now().Add(-100 * time.Hour).Truncate(time.Millisecond)
	dsn, l := local.TestDatabase(t), newLogAt(t, "c", "e", began)
	l.putFleet("default", "edge", "ann")
	l.report(connected("p1", 1))
	l.report(rejected("p1", 1, "before"))
	d := open(t, dsn)
	w := l.start(dsn, 1)
	d.digested(l)
	w.stop()
	l.advance(50 * time.Hour)
	child := l.branch(&fsmpb.Identity{ClusterId: "c", Epoch: "e2", ParentClusterId: "c", ParentEpoch: "e", ParentSeq: l.State().Seq()})
	child.putFleet("default", "edge", "bob")
	child.report(rejected("p1", 1, "after"))
	w2 := child.start(dsn, 2)
	d.digested(child)
	for limit := 1; limit < 4; limit++ {
		changes := everything(t, wire.ReportQuery{Limit: limit}, w2.Changes)
		if len(changes) != 2 || changes[0].By != "bob" || changes[1].By != "ann" {
			t.Fatalf("changes %+v", changes)
		}
		if got := everything(t, wire.ReportQuery{Limit: limit}, w2.Rejections); len(got) != 2 {
			t.Fatalf("rejections %+v", got)
		}
	}
	total := 0.0
	for _, p := range everything(t, wire.ReportQuery{Limit: 2}, w2.Proxies) {
		total += p.Connected * p.To.Sub(p.From).Hours()
	}
	if want := time.Since(began).Hours(); math.Abs(total-want) > 0.01 {
		t.Fatalf("p1 was connected for %v hours, want %v", total, want)
	}
}
