package archive_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// kindsOf reads all pages of a history, and returns the kinds of its events, oldest first.
func (w *writer) kindsOf(q wire.HistoryQuery) string {
	w.t.Helper()
	var kinds []string
	for {
		page, err := w.History(w.t.Context(), "default", q)
		if err != nil {
			w.t.Fatal(err)
		}
		for _, ev := range page.Items {
			kinds = append(kinds, ev.Kind)
		}
		if page.Next == "" {
			slices.Reverse(kinds)
			return strings.Join(kinds, " ")
		}
		q.Cursor = page.Next
	}
}

// The history is the same from memory and from Postgres, for every size of page.
func TestHistoryOfProxy(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now())
	w := l.start(dsn, 1)
	l.putFleet("default", "edge", "ann")
	l.putFleet("default", "mesh", "ann")
	l.drained()
	w.stop()

	// The IDs differ only after the prefix that the index has.
	prefix := strings.Repeat("p", 128)
	id, other := prefix+`"1`, prefix+`"10`
	l.report(connected(id, 1), connected(other, 2), rejected(id, 1, "no"))
	l.do(&fsmpb.Command{Op: &fsmpb.Command_DropNode{DropNode: &fsmpb.DropNode{Node: "n1", ThroughStart: 1}}})
	reconnect := func(reports ...*fsmpb.ProxyReport) {
		l.batch++
		l.do(&fsmpb.Command{By: "xds", Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
			Node: "n2", NodeStart: 1, Batch: l.batch, Reports: reports,
		}}})
	}
	reconnect(connected("stays", 3))
	l.do(&fsmpb.Command{By: "leader", Op: &fsmpb.Command_RetireProxies{RetireProxies: &fsmpb.RetireProxies{
		Tenant: "default", Fleet: "edge", Ids: []string{other, id}, Index: l.State().Index(),
	}}})
	moved := connected(id, 4)
	moved.GetConnected().Fleet = "mesh"
	reconnect(moved, disconnected(id, 4))
	l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteProxy{DeleteProxy: &fsmpb.DeleteProxy{Tenant: "default", Id: id}}})

	const inEdge = "proxy_connected proxy_rejected proxy_disconnected proxies_retired"
	const inMesh = "proxy_connected proxy_disconnected proxy_deleted"
	check := func(source string) {
		t.Helper()
		for q, want := range map[wire.HistoryQuery]string{
			{Proxy: id}:                          inEdge + " " + inMesh,
			{Proxy: id, Fleet: "edge"}:           inEdge,
			{Proxy: id, Fleet: "mesh"}:           inMesh,
			{Proxy: id, Kind: "proxies_retired"}: "proxies_retired",
			{Proxy: id, Kind: "proxy_rejected"}:  "proxy_rejected",
			{Proxy: id, By: "leader"}:            "proxies_retired",
			{Proxy: id, Until: time.Unix(1, 0)}:  "",
			{Proxy: other}:                       "proxy_connected proxy_disconnected proxies_retired",
			{Proxy: "stays"}:                     "proxy_connected",
			{Proxy: prefix}:                      "",
		} {
			for _, limit := range []int{1, 2, 100} {
				q.Limit = limit
				if got := w.kindsOf(q); got != want {
					t.Errorf("from %s, %+v: %q, want %q", source, q, got, want)
				}
			}
		}
	}
	w = l.startReader(dsn)
	check("memory")
	l.start(dsn, 2)
	l.drained()
	check("Postgres")
}

// churn has %[1]d events of 10,000 proxies in two months. Every tenth retires a batch. The proxy
// "rare" has only the oldest events, and "busy" has every seventh.
const churn = `
SELECT archive_make_partition('fleet_events', m) FROM unnest('{2020-01-01 00:00+00,2020-02-01 00:00+00}'::timestamptz[]) m;
INSERT INTO archive_epochs (cluster, epoch, first_seq) VALUES ('c', 'e', 1);
INSERT INTO archive_cursor (cluster, epoch, seq, term, node) VALUES ('c', 'e', %[1]d, 1, 'n');
INSERT INTO fleet_events
SELECT 'c', 'e', i, 'default', i, i, '2020-01-01 00:00+00'::timestamptz + i * interval '59 days' / %[1]d, 'edge',
    CASE i %% 10 WHEN 0 THEN 'proxies_retired' ELSE 'proxy_connected' END, 'xds',
    CASE i %% 10 WHEN 0 THEN jsonb_build_object('proxies', jsonb_build_array('pod-' || i, id)) ELSE jsonb_build_object('proxy', id) END,
    '', '', ''
FROM generate_series(1, %[1]d) i,
    LATERAL (SELECT CASE WHEN i IN (9, 10, 11) THEN 'rare' WHEN i %% 7 = 0 AND i %% 10 > 0 THEN 'busy' ELSE 'p' || i %% 10007 END AS id) p;
ANALYZE fleet_events`

func TestHistoryOfProxyUsesIndexes(t *testing.T) {
	t.Parallel()
	dsn := local.TestDatabase(t)
	d := unindexed(t, dsn)
	d.run(fmt.Sprintf(churn, 50_000))
	buildIndexes(t, dsn)
	d.flushSetupReads()
	w := newLog(t, "c", "e").startReader(dsn)
	for q, want := range map[wire.HistoryQuery]int{
		{Proxy: "rare"}:                          3,
		{Proxy: "rare", Fleet: "edge"}:           3,
		{Proxy: "rare", Kind: "proxies_retired"}: 1,
		{Proxy: "rare", Kind: "proxy_connected"}: 2,
		{Proxy: "rare", Since: time.Unix(1, 0)}:  3,
		{Proxy: "busy", Fleet: "edge"}:           10,
		{Proxy: "nobody"}:                        0,
	} {
		q.Limit = 10
		before := w.rowsRead()
		page, err := w.History(t.Context(), "default", q)
		if err != nil || len(page.Items) != want {
			t.Fatalf("%+v: %d events, want %d: %v", q, len(page.Items), want, err)
		}
		if n := w.rowsRead() - before; n < want || n > 300 {
			t.Errorf("%+v: a page of %d events read %d rows", q, want, n)
		}
	}
	plan, err := w.ExplainHistory(t.Context(), "default", wire.HistoryQuery{Proxy: "rare", Fleet: "edge", Limit: 10})
	for _, index := range []string{"idx_history_proxy_2020_01", "idx_history_proxies_2020_01"} {
		if err != nil || !strings.Contains(plan, index) {
			t.Errorf("the plan lacks %s: %v\n%s", index, err, plan)
		}
	}
}
