package archive_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// With any page size, each restore is reported once, on the page where it belongs.
func TestChangesReportRestores(t *testing.T) {
	t.Parallel()
	l := raised(t, "c", "e", time.Now().Add(-time.Hour))
	w := l.start(local.TestDatabase(t), 1)
	l.putFleet("default", "edge", "ann")
	l.change("edge", []*fsmpb.Resource{cluster("web", "first")})
	backup := l.State()
	for _, epoch := range []string{"e2", "e3"} {
		l.change("edge", []*fsmpb.Resource{cluster("web", epoch)})
		l.drained()
		l.restore(backup, epoch)
	}
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: "later"}}})
	l.drained()
	var want []uint64
	for ev := range l.State().Events(0) {
		if ev.GetRevisionCreated() != nil || ev.GetStateRestored() != nil {
			want = slices.Insert(want, 0, ev.Seq)
		}
	}
	for limit := 1; limit <= 4; limit++ {
		var got []uint64
		q := wire.ReportQuery{Fleet: "edge", Kind: "revision_created", Limit: limit}
		for more := true; more; more = q.Cursor != "" {
			page, err := w.Changes(t.Context(), "default", q)
			if err != nil {
				t.Fatal(err)
			}
			start := len(got)
			for _, c := range page.Items {
				got = append(got, c.Seq)
			}
			for _, r := range page.Restores {
				got = append(got, r.Seq)
			}
			slices.SortFunc(got[start:], func(a, b uint64) int { return cmp.Compare(b, a) })
			q.Cursor = page.Next
		}
		if !slices.Equal(got, want) {
			t.Errorf("limit %d: got events %v, want %v", limit, got, want)
		}
	}
	for tenant, q := range map[string]wire.ReportQuery{"later": {}, "default": {Until: time.Unix(0, backup.Stamp())}} {
		if page, err := w.Changes(t.Context(), tenant, q); err != nil || len(page.Restores) > 0 {
			t.Errorf("tenant %s, %+v: got %+v, %v; want no restores", tenant, q, page, err)
		}
	}
}
