package archive_test

import (
	"fmt"
	"math"
	"strconv"
	"testing"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// When many proxies connect to a new or restored cluster, Postgres has no statistics about them yet.
func TestProxyChangesDoNotScanAllProxies(t *testing.T) {
	t.Parallel()
	for name, analyze := range map[string]bool{"no statistics": false, "outdated statistics": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const fleet, waves, perWave = 3000, 10, 20
			url, l := local.TestDatabase(t), newLog(t, "c", "e")
			w := l.start(url, 1)
			l.drained()
			d := open(t, url)
			d.run(`ALTER TABLE proxy_status SET (autovacuum_enabled = off)`)
			d.run(`ALTER TABLE envoy_proxies SET (autovacuum_enabled = off)`)
			if analyze {
				d.run(`ANALYZE proxy_status, envoy_proxies`)
			}
			report := func(prefix string, count int, change func(string, uint64) *fsmpb.ProxyReport) {
				reports := make([]*fsmpb.ProxyReport, count)
				for i := range reports {
					reports[i] = change(fmt.Sprint(prefix, i), 1)
				}
				l.report(reports...)
				d.digested(l)
			}
			// After five executions, Postgres may keep a statement's plan.
			for i := range 6 {
				report(fmt.Sprint("early-", i), 1, connected)
			}
			report("fleet-", fleet, connected)
			for range waves {
				report("temporary-", perWave, connected)
				report("temporary-", perWave, disconnected)
				forget := &fsmpb.ForgetProxies{ChangedBefore: math.MaxInt64, Limit: perWave}
				l.do(&fsmpb.Command{Op: &fsmpb.Command_ForgetProxies{ForgetProxies: forget}})
				d.digested(l)
			}
			w.stop() // Postgres publishes a connection's counters when it ends
			// The deletions from envoy_proxies may read the table once per batch, but not per proxy.
			for table, limit := range map[string]int{"proxy_status": 10 * fleet, "envoy_proxies": 2 * waves * fleet} {
				const counters = ` FROM pg_stat_user_tables WHERE relname = $1`
				testkit.Until(t, "the counters include all deletions", func() bool {
					return d.text(`SELECT n_tup_del::text`+counters, table) == strconv.Itoa(waves*perWave)
				})
				read, err := strconv.Atoi(d.text(`SELECT (seq_tup_read + idx_tup_fetch)::text`+counters, table))
				if err != nil || read > limit {
					t.Errorf("Postgres read %d rows of %s, want at most %d (%v)", read, table, limit, err)
				}
			}
		})
	}
}
