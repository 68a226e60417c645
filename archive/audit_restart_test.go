package archive_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// withAuditDir makes an archive the same node as any other with that directory.
func withAuditDir(dir string) option {
	return with(func(c *archive.Config) {
		c.Node = "n"
		c.AuditDir = dir
	})
}

func awaitAuditFiles(t *testing.T, dir string, n int) {
	t.Helper()
	testkit.Until(t, fmt.Sprintf("there are %d files", n), func() bool {
		files, err := filepath.Glob(filepath.Join(dir, "*", "*.json"))
		return err == nil && len(files) == n
	})
}

func TestAuditEntriesSurviveARestartAndAreStoredOnce(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	dir, crashed := t.TempDir(), t.TempDir()
	w, d := l.start(dsn, 1, withAuditDir(dir)), open(t, dsn)
	l.drained()
	d.failInserts("refusals", cannotConnectNow)
	d.failInserts("admin_actions", cannotConnectNow)
	w.RecordAction(wire.AuditEntry{At: time.Now(), What: "getSnapshot", RequestID: "a1"})
	w.Refused(wire.AuditEntry{At: time.Now(), By: "eve", Tenant: "default", Outsider: true})
	awaitAuditFiles(t, dir, 2) // without a shutdown
	w.RecordAction(wire.AuditEntry{At: time.Now(), What: "drainNode", RequestID: "a2"})
	w.stop()
	if err := os.CopyFS(crashed, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	d.run("DROP TRIGGER fail ON refusals; DROP TRIGGER fail ON admin_actions")

	restart := func(term uint64, dir string) {
		w := l.start(dsn, term, withAuditDir(dir))
		awaitAuditFiles(t, dir, 0)
		w.stop()
		d.want("getSnapshot drainNode", "SELECT string_agg(what, ' ' ORDER BY request_id) FROM admin_actions")
		d.want("eve true", "SELECT string_agg(by || ' ' || outsider, ' ') FROM refusals")
	}
	restart(2, dir)
	// The copy stands for a crash after Postgres has stored some of the entries.
	d.run("DELETE FROM admin_actions WHERE request_id = 'a2'")
	restart(3, crashed)
}

func TestActionsAreStoredWithoutADisk(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	unwritable := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(unwritable, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	w := l.start(dsn, 1, withAuditDir(unwritable))
	l.drained()
	w.RecordAction(wire.AuditEntry{At: time.Now(), What: "removeNode"})
	open(t, dsn).awaitRows("admin_actions", 1)
}

func TestRetriesWithAnInvalidTokenShareARow(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	dir := t.TempDir()
	w, d := l.start(dsn, 1, withAuditDir(dir)), open(t, dsn)
	l.drained()
	for i := range 3000 {
		w.Refused(wire.AuditEntry{At: time.Now(), Address: "192.0.2.9", RequestID: fmt.Sprint(i), Detail: "invalid"})
	}
	d.awaitRows("refusals", 1)
	w.stop() // ends the minute
	l.start(dsn, 2, withAuditDir(dir))
	awaitAuditFiles(t, dir, 0)
	d.want("invalid; 2999 denials in a minute, the last: invalid", "SELECT string_agg(detail, '; ' ORDER BY request_id) FROM refusals")
}
