package archive_test

import (
	"fmt"
	"testing"

	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/internal/test/local"
)

func TestMetricsAboveTheSizeLimitAreDeletedOldestFirst(t *testing.T) {
	t.Parallel()
	avoidMidnight()
	url, l := local.TestDatabase(t), newLog(t, "c", "e")
	if err := archive.Migrate(t.Context(), url); err != nil {
		t.Fatal(err)
	}
	d := open(t, url)
	d.run("SET TimeZone = 'UTC'")
	d.run("SELECT proxy_metrics_make_day(current_date - age) FROM generate_series(0, 3) AS age")
	d.run(`INSERT INTO proxy_metrics (cluster, at, tenant, fleet, proxy, node, name, kind, count, sum)
		SELECT 'c', current_date - age, 'default', 'edge', 'p' || i, 'n', 'g', 'gauge', 1, 1
		FROM generate_series(0, 3) AS age, generate_series(1, 5000) AS i`)
	var day int64
	const sizeOfToday = `SELECT pg_total_relation_size(to_char(current_date, '"proxy_metrics_"YYYY_MM_DD'))`
	if _, err := fmt.Sscan(d.text(sizeOfToday), &day); err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		limit int64
		ages  string
	}{{0, "0123"}, {5 * day, "0123"}, {5 * day / 2, "01"}, {day / 2, ""}} {
		w := l.start(url, uint64(i+1), with(func(config *archive.Config) { config.MaxMetricsBytes = c.limit }))
		l.putFleet("default", fmt.Sprint("f", i), "ann")
		l.drained()
		w.stop()
		d.want(c.ages, "SELECT string_agg(DISTINCT (current_date - at::date)::text, '') FROM proxy_metrics")
	}
}
