//go:build full

package archive_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// TestHistoryPagesEndInBytes: a page ends at 8 MB, be its events in memory or in the database, and has one
// event at least.
func TestHistoryPagesEndInBytes(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), newLog(t, "c", "e")
	w := l.start(dsn, 1)
	put := func(name string, megabytes int) {
		l.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
			Tenant: "default", Name: "big", Labels: map[string]string{name: strings.Repeat("x", megabytes<<20)},
		}}})
	}
	for i, megabytes := range []int{1, 1, 9, 3, 3} {
		put(fmt.Sprint(i), megabytes)
	}
	l.drained()
	put("last", 4)
	q := wire.HistoryQuery{Fleet: "big", Limit: 100}
	for _, want := range []int{2, 1, 1, 2} {
		page, err := w.History(t.Context(), "default", q)
		if err != nil || len(page.Items) != want {
			t.Fatalf("%d events, not %d (%v)", len(page.Items), want, err)
		}
		q.Cursor = page.Next
	}
	if q.Cursor != "" {
		t.Error("there is one more page")
	}
}

// Events that an older node stored, or that are older than the tables of the digest, are digested
// as well.
func TestDigestCatchesUp(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), newLogAt(t, "c", "e", time.Now().AddDate(0, -3, 0))
	l.putFleet("default", "edge", "ann")
	for i := range 2500 { // more than a page
		l.report(connected("p1", uint64(i)))
		l.report(rejected("p1", uint64(i), "no"), disconnected("p1", uint64(i)))
		if i%100 == 0 {
			l.advance(24 * time.Hour)
		}
	}
	d := open(t, dsn)
	w := l.start(dsn, 1)
	d.digested(l)
	w.stop()
	days, statuses := `SELECT string_agg(f::text, ';' ORDER BY day, build) FROM fleet_days f`, `SELECT string_agg(p::text, ';' ORDER BY proxy) FROM proxy_status p`
	wantDays, wantStatus := d.text(days), d.text(statuses)
	d.want("2500", "SELECT count(*) FROM proxy_rejections")
	d.want("0", "SELECT count(*) FROM proxy_rejections_default")
	d.run("DELETE FROM archive_digests; DELETE FROM fleet_days; DELETE FROM proxy_status; DELETE FROM proxy_rejections")
	l.start(dsn, 2)
	d.digested(l)
	d.want(wantDays, days)
	d.want(wantStatus, statuses)
	d.want("2500", "SELECT count(*) FROM proxy_rejections")
}
