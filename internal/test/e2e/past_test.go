//go:build full

package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestEventsOutOfTheArchive reads all events from each node: first the old ones, which only
// Postgres has, then those in memory, then new ones. None may be missing or come twice.
func TestEventsOutOfTheArchive(t *testing.T) {
	short.Soak(t)
	t.Parallel()
	c := startCluster(t, 3, local.TestDatabase(t), "--archive-replay-window", "1ms")
	to, err := client.New(client.Options{Servers: c.urls})
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	w := &writer{c: c}
	const events, forgotten = 2500, 2000
	for i := range events {
		// An election can interrupt any of these writes.
		testkit.Eventually(t, "a write", func() error { return w.write(i % 3) })
	}
	var is *wire.Archive
	testkit.Eventually(t, "the old events are no longer in memory", func() error {
		if err := w.write(0); err != nil {
			return err
		}
		if is, err = to.Archive(t.Context()); err == nil && is.Outbox.FirstSeq < forgotten {
			err = fmt.Errorf("the first event in memory is %d", is.Outbox.FirstSeq)
		}
		return err
	})
	writing, stop := context.WithCancel(t.Context())
	written := make(chan struct{})
	go func() {
		defer close(written)
		for i := 0; writing.Err() == nil; i++ {
			_ = w.write(i % 3)
		}
	}()
	defer func() { stop(); <-written }()
	for i, url := range c.urls {
		node, err := client.New(client.Options{Servers: []string{url}})
		if err != nil {
			t.Fatal(err)
		}
		reading, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		next := uint64(1)
		for ev, err := range node.Events(reading, client.EventQuery{Since: "0"}) {
			if err != nil {
				t.Fatalf("node %d, waiting for event %d: %v", i, next, err)
			}
			if ev.TenantSeq != next {
				t.Fatalf("node %d: got event %d, want %d", i, ev.TenantSeq, next)
			}
			if next++; ev.Seq > is.LastSeq+200 {
				break // far into the events that were written since then
			}
		}
		cancel()
		node.Close()
		t.Logf("node %d: %d events in order, the first one in memory was %d", i, next-1, is.Outbox.FirstSeq)
	}
}

// TestRollbackAfterArchiveGap resets the database to a point before the replay window, and then rolls
// back to a later revision that only the archive has.
func TestRollbackAfterArchiveGap(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, local.TestDatabase(t), "--archive-replay-window", "1ms")
	c.ecpctl(0, "", "create", "fleet", "edge", "--revision-history-limit", "2")
	config := fleetYAML(t, freePorts(t, 1)[0], startUpstream(t, "web"))
	apply := func(revisions ...int) {
		for _, n := range revisions {
			changed := strings.ReplaceAll(config, "timeout: 15s", fmt.Sprintf("timeout: %ds", 100+n))
			c.ecpctl(0, changed, "apply", "-f", "-", "--fleet", "edge")
		}
	}
	apply(1, 2)
	c.archivedOnce()
	apply(3)
	conn, err := pgx.Connect(t.Context(), c.database)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), `UPDATE archive_cursor SET seq = 1; DELETE FROM fleet_events WHERE seq > 1;
		DELETE FROM fleet_revisions; DELETE FROM fleet_revision_resources`)
	if err != nil {
		t.Fatal(err)
	}
	apply(4)
	testkit.Eventually(t, "the gap is recorded", func() error {
		var end int64
		return conn.QueryRow(t.Context(), "SELECT to_seq FROM archive_gaps").Scan(&end)
	})
	apply(5, 6, 7, 8)
	testkit.Eventually(t, "revision 5 is available", func() error {
		var diff any
		return get(c.urls[0]+"/api/v1/tenants/default/fleets/edge/revisions/5/diff", &diff)
	})
	c.ecpctl(0, "", "rollback", "--fleet", "edge", "--to", "5")
	if got := c.ecpctl(0, "", "get", "resources", "--fleet", "edge", "-o", "yaml"); !strings.Contains(got, "timeout: 105s") {
		t.Errorf("the fleet does not have the content of revision 5:\n%s", got)
	}
}
