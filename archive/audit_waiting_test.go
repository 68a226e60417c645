package archive_test

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// As after a change of the password, the writer keeps its connection, and new ones are refused.
func TestWaitingAuditEntriesAreReported(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	w, d := l.start(dsn, 1), open(t, dsn)
	l.drained()
	server := open(t, local.TestDatabase(t)) // a session cannot close its own database
	allowConnections := "ALTER DATABASE " + d.text("SELECT quote_ident(current_database())") + " ALLOW_CONNECTIONS "
	server.run(allowConnections + "false")
	later := func() time.Time { return time.Now().Add(time.Minute) }
	if err := w.AuditError(later()); err != nil {
		t.Fatalf("no entry is waiting, but: %v", err)
	}

	began := time.Now()
	w.RecordAction(wire.AuditEntry{At: began, RequestID: "r1"})
	w.Refused(wire.AuditEntry{At: began, RequestID: "r2"})
	w.Refused(wire.AuditEntry{At: began, RequestID: "r3"})
	testkit.Until(t, "the entries are reported with the cause", func() bool {
		err := w.AuditError(later())
		return err != nil && strings.Contains(err.Error(), "(3)") && strings.Contains(err.Error(), "not currently accepting")
	})
	if err := w.AuditError(began.Add(59 * time.Second)); err != nil {
		t.Errorf("the entries have not waited for a minute, but: %v", err)
	}
	l.putFleet("default", "edge", "ann")
	l.drained()

	server.run(allowConnections + "true")
	testkit.Until(t, "the report ends", func() bool { return w.AuditError(later()) == nil })
	d.awaitRows("admin_actions", 1)
	d.awaitRows("refusals", 2)
}
