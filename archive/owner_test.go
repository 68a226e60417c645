package archive_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// asShop makes a report about a proxy of the tenant shop.
func asShop(build string, reports ...*fsmpb.ProxyReport) []*fsmpb.ProxyReport {
	for _, r := range reports {
		r.Tenant = "shop"
		if c := r.GetConnected(); c != nil {
			c.Build = build
		}
	}
	return reports
}

// live gives the tenant shop an owner, who makes a fleet with revisions and has a proxy.
func (l *log) live(by, build string, revisions int) {
	l.t.Helper()
	l.do(&fsmpb.Command{By: by, Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: "shop"}}})
	l.putFleet("shop", "edge", by)
	for n := range revisions {
		l.do(&fsmpb.Command{By: by, Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
			Tenant: "shop", Fleet: "edge", Upsert: []*fsmpb.Resource{cluster(by, fmt.Sprint(n))},
		}}})
	}
	l.report(asShop(build, connected(by, 1), rejected(by, 1, "rejected by "+by))...)
}

// The new owner of a deleted tenant's name reads nothing of the former tenant.
func TestNextOwnerReadsNothingOfTheFormer(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-100*time.Hour))
	l.live("ann", "build of ann", 3)
	l.advance(30 * time.Hour)
	l.report(asShop("", disconnected("ann", 1))...)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteFleet{DeleteFleet: &fsmpb.DeleteFleet{Tenant: "shop", Name: "edge"}}})
	l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteTenant{DeleteTenant: &fsmpb.DeleteTenant{Name: "shop"}}})
	w, d := l.start(dsn, 1), open(t, dsn)
	d.digested(l)
	gone := l.State().Seq()
	l.live("bob", "build of bob", 1)
	l.advance(40 * time.Hour)
	l.putFleet("shop", "more", "bob")
	d.digested(l)
	d.want("bob", `SELECT string_agg(id, ' ') FROM envoy_proxies WHERE tenant = 'shop'`)

	history, err := w.History(t.Context(), "shop", wire.HistoryQuery{Limit: 1000})
	if err != nil || len(history.Items) != 6 {
		t.Fatalf("history: %+v, %v", history, err)
	}
	for _, ev := range history.Items {
		if ev.Seq <= gone {
			t.Errorf("%+v is in the history", ev)
		}
	}
	note := func(what string, rows int, out any, err error) {
		text, _ := json.Marshal(out)
		if err != nil || rows == 0 || strings.Contains(string(text), "ann") {
			t.Errorf("%s: %s, %v", what, text, err)
		}
	}
	ctx, q := t.Context(), wire.ReportQuery{Since: time.Now().Add(-200 * time.Hour)}
	changes, err := w.Changes(ctx, "shop", q)
	note("changes", len(changes.Items), changes, err)
	convergence, err := w.Convergence(ctx, "shop", q)
	note("convergence", len(convergence.Items), convergence, err)
	rejections, err := w.Rejections(ctx, "shop", q)
	note("rejections", len(rejections.Items), rejections, err)
	row, _ := l.State().Tenant("shop")
	for by, at := range map[string]time.Duration{"ann": -time.Minute, "bob": time.Minute} {
		d.run(fmt.Sprintf(`INSERT INTO proxy_metrics (cluster, at, tenant, fleet, proxy, node, name, kind, count, sum)
			VALUES ('c', '%s', 'shop', 'edge', '%s', 'n1', 'requests', 'counter', 1, 1)`, time.Unix(0, row.FirstAt).Add(at).UTC().Format(time.RFC3339), by))
	}
	metrics, err := w.Metrics(ctx, "shop", wire.ReportQuery{Since: q.Since, Name: "requests", Group: "proxy", Interval: "day"})
	note("metrics", len(metrics.Items), metrics, err)
	proxies, err := w.Proxies(ctx, "shop", q)
	note("proxies", len(proxies.Items), proxies, err)
	for n, want := range map[uint64]fsm.Code{1: "", 2: fsm.CodeRevisionNotFound, 3: fsm.CodeRevisionNotFound} {
		if r, err := w.Revision(ctx, "shop", "edge", n); fsm.CodeOf(err) != want || err == nil && r.Info.By != "bob" {
			t.Errorf("revision %d: %v, %v", n, r, err)
		}
	}
}

// A value in a cursor that Postgres refuses is the client's mistake: the archive is not down.
func TestCursorsWithBadText(t *testing.T) {
	t.Parallel()
	l := raised(t, "c", "e", time.Now())
	w := l.start(local.TestDatabase(t), 1)
	l.drained()
	w.reads()
	cursor := base64.RawURLEncoding.EncodeToString([]byte(`{"s":"2026-01-01T00:00:00Z","u":"2026-01-02T00:00:00Z","n":1,"f":"a\u0000","t":"","i":0}`))
	if r, err := w.Rejections(t.Context(), "default", wire.ReportQuery{Cursor: cursor}); fsm.CodeOf(err) != fsm.CodeInvalid {
		t.Errorf("%+v, %v", r, err)
	}
}
