package archive_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// startReader runs an archive on a follower, with a single connection.
func (l *log) startReader(dsn string) *writer {
	separator := "?"
	if strings.Contains(dsn, "?") {
		separator = "&"
	}
	w := l.start(dsn+separator+"pool_max_conns=1", 1, follower)
	w.reads()
	return w
}

func follower(_ *archive.Config, d *archive.Deps, _ *archive.Archive) {
	if n, ok := d.Cluster.(*node); ok {
		n.lead(false, 1)
	}
}

func TestInterruptedReads(t *testing.T) {
	t.Parallel()
	dsn, d := prepared(t, "SELECT")
	w := newLog(t, "c", "e").startReader(dsn)

	// The inventory loses its connection at the last table, and starts again.
	locker := open(t, dsn)
	locker.run("BEGIN; LOCK proxy_metrics_default")
	var inventory *wire.ArchiveDatabase
	done := make(chan error, 1)
	go func() {
		var err error
		inventory, err = w.Inventory(t.Context())
		done <- err
	}()
	testkit.Until(t, "the read is interrupted", func() bool {
		return d.text(`SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event_type = 'Lock'`) == "1"
	})
	locker.run("COMMIT")
	if err := <-done; err != nil || len(inventory.Tables) != 6 {
		t.Errorf("inventory: %+v, %v", inventory, err)
	}

	var timeout interface{ TimeoutDetail() string }
	err := w.Lookup(t.Context(), "SET LOCAL statement_timeout = 10", "SELECT pg_sleep(60)", nil)
	if !errors.As(err, &timeout) || fsm.CodeOf(err) != fsm.CodeUnavailable {
		t.Errorf("a slow query: %v", err)
	}
	err = w.Lookup(t.Context(), "", "SELECT pg_terminate_backend(pg_backend_pid())", nil)
	if errors.As(err, &timeout) || fsm.CodeOf(err) != fsm.CodeUnavailable {
		t.Errorf("a query that always loses its connection: %v", err)
	}
}
