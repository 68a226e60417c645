package migrations_test

import (
	"context"
	"crypto/rand"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/migrations"
)

// The nodes' role needs no new grant, and the limit spares the metrics from before the upgrade.
func TestUpgradeToTheMetricsLimit(t *testing.T) {
	conn := connect(t, local.TestDatabase(t))
	if _, err := migrations.ApplyThrough(t.Context(), conn, 11); err != nil {
		t.Fatal(err)
	}
	writer := "ecp_" + strings.ToLower(rand.Text()[:8])
	run(t, conn, "CREATE ROLE "+writer)
	t.Cleanup(func() {
		if _, err := conn.Exec(context.Background(), "RESET ROLE; DROP OWNED BY "+writer+"; DROP ROLE "+writer); err != nil {
			t.Error(err)
		}
	})
	run(t, conn, "GRANT EXECUTE ON FUNCTION proxy_metrics_drop_days TO "+writer)
	run(t, conn, "SET TimeZone = 'UTC'")
	store := func(name, day string) {
		run(t, conn, "SELECT proxy_metrics_make_day("+day+")")
		run(t, conn, `INSERT INTO proxy_metrics (cluster, at, tenant, fleet, proxy, node, name, kind, count, sum)
			VALUES ('c', `+day+`, 'default', 'edge', 'p', 'n', '`+name+`', 'gauge', 1, 1)`)
	}
	store("old", "current_date - 5")
	store("today", "current_date")
	mustApply(t, conn)
	store("later", "current_date + 1")

	run(t, conn, "SET ROLE "+writer+"; SELECT proxy_metrics_limit_size(1); RESET ROLE")
	wantText(t, conn, "old today", "SELECT string_agg(name, ' ' ORDER BY at) FROM proxy_metrics")
	wantCallable(t, conn, "public", 0)
}
