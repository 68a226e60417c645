//go:build full

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestBackupRestoreSeed restores a backup while an Envoy runs, and expects the Envoy to
// return to the old configuration. Then it starts a second cluster from the backup, which
// must serve the same configuration to its own Envoy.
func TestBackupRestoreSeed(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, local.TestDatabase(t))
	c.shortenCheckPeriod()
	c.start()
	agree := c.watchStates()
	before, after := startUpstream(t, "before"), startUpstream(t, "after")
	ports := freePorts(t, 1)
	c.ecpctl(0, fleetYAML(t, ports[0], before), "apply", "-f", "-", "--fleet", "edge")
	envoy := c.startEnvoy(bootstrap.Options{Proxy: "edge", Fleet: "edge"})
	testkit.Eventually(t, "routing", func() error { return routed(ports[0], "/", "before") })
	file := filepath.Join(t.TempDir(), "backup")
	var b client.Backup
	if err := json.Unmarshal([]byte(c.ecpctl(0, "", "backup", file, "--verify", "-o", "json")), &b); err != nil {
		t.Fatal(err)
	}
	changed := strings.ReplaceAll(fleetYAML(t, ports[0], after), "timeout: 15s", "timeout: 16s")
	c.ecpctl(0, changed, "apply", "-f", "-", "--fleet", "edge", "--wait=2m")
	testkit.Eventually(t, "Envoy uses the change", func() error { return routed(ports[0], "/", "after") })
	c.ecpctl(0, "", "restore", file, "--yes")
	testkit.Eventually(t, "Envoy uses the restored configuration", func() error { return routed(ports[0], "/", "before") })
	c.ecpctl(0, changed, "apply", "-f", "-", "--fleet", "edge", "--wait=2m")
	testkit.Eventually(t, "Envoy uses the repeated change", func() error { return routed(ports[0], "/", "after") })
	c.archivedOnce() // with the events that the restore has undone
	changes := c.ecpctl(0, "", "reports", "changes", "--fleet", "edge", "--kind", "revision_created")
	if !regexp.MustCompile(`revision 2.*\n.*state_restored.*\n.*revision 2`).MatchString(changes) {
		t.Errorf("the report lacks the restore between the repeated revisions:\n%s", changes)
	}
	agree()

	green := startSeeded(t, file, b.Cluster, c.database) // with the same archive
	var cluster struct{ ID, Epoch string }
	if err := get(green.urls[0]+"/api/v1/cluster", &cluster); err != nil || cluster.ID == b.Cluster || cluster.Epoch == b.Epoch {
		t.Errorf("the second cluster must have its own id and epoch: %+v, %v", cluster, err)
	}
	testkit.Eventually(t, "the events of both clusters are archived", func() error {
		return archivedApart(t.Context(), c.database, cluster.ID, b.Cluster)
	})
	if err := envoy.Stop(t.Context()); err != nil { // the next Envoy needs its port
		t.Fatal(err)
	}
	green.startEnvoy(bootstrap.Options{Proxy: "edge", Fleet: "edge"})
	testkit.Eventually(t, "routing by the second cluster's Envoy", func() error { return routed(ports[0], "/", "before") })
}

// TestScheduledBackups: three nodes store backups in a bucket. They continue after the
// leader is killed. While the storage is down they report it and stay ready, and they
// continue when it is back. A new cluster can start from a stored backup.
func TestScheduledBackups(t *testing.T) {
	t.Parallel()
	s3 := startS3(t, t.TempDir(), freePorts(t, 1)[0])
	if err := s3.MakeBucket("backups"); err != nil {
		t.Fatal(err)
	}
	c := newCluster(t, 3, "", "--backup-to", s3.URL("backups/prod"), "--backup-every", "2s", "--backup-keep", "3")
	for i := range c.options {
		c.options[i].Env = local.S3Env()
	}
	c.start()
	var now wire.Cluster
	told := func(what string, ok func(b *wire.BackupStatus) bool) {
		t.Helper()
		testkit.Eventually(t, what, func() error {
			err := json.Unmarshal([]byte(c.ecpctl(0, "", "cluster", "-o", "json")), &now)
			if err == nil && (now.Backup == nil || !ok(now.Backup)) {
				err = fmt.Errorf("%+v", now.Backup)
			}
			return err
		})
	}
	wrote := func(tenant string) {
		t.Helper()
		c.ecpctl(0, "", "create", "tenant", tenant)
		if err := json.Unmarshal([]byte(c.ecpctl(0, "", "cluster", "-o", "json")), &now); err != nil {
			t.Fatal(err)
		}
		index := now.Index
		told("a backup with "+tenant, func(b *wire.BackupStatus) bool {
			return b.State == wire.BackupOK && b.Last != nil && b.Last.Index >= index
		})
	}
	told("a backup", func(b *wire.BackupStatus) bool { return b.Last != nil })
	wrote("one")
	c.nodes[c.leader()].Kill()
	wrote("two")
	c.start()

	if err := s3.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	told("the outage", func(b *wire.BackupStatus) bool {
		return b.State == wire.BackupFailing && strings.Contains(b.Reason, "connection refused")
	})
	var ready wire.Ready
	testkit.Eventually(t, "the leader is ready but degraded", func() error {
		if err := get(c.urls[c.leader()]+"/ready", &ready); err != nil {
			return err
		}
		if !ready.Ready || !slices.ContainsFunc(ready.Parts, func(p wire.Part) bool { return p.Name == "backup" && p.OK && p.Degraded }) {
			return fmt.Errorf("%+v", ready)
		}
		return nil
	})
	startS3(t, s3.Dir, s3.Port)
	wrote("three")

	files, err := filepath.Glob(filepath.Join(s3.Dir, "buckets/backups/prod/ecp-*.snap"))
	if err != nil || len(files) > 4 { // there is a fourth until the oldest is removed
		t.Fatalf("%d backups, want at most 4; error %v", len(files), err)
	}
	file := filepath.Join(t.TempDir(), "backup") // a copy, because the nodes delete old backups
	raw, err := os.ReadFile(files[len(files)-1])
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, raw, 0o600); err != nil {
		t.Fatal(err)
	}
	c.ecpctl(0, "", "restore", file, "--dry-run")
	green := startSeeded(t, file, now.ID, "")
	for _, tenant := range []string{"one", "two", "three"} {
		if err := get(green.urls[0]+"/api/v1/tenants/"+tenant, &wire.Tenant{}); err != nil {
			t.Error(err)
		}
	}
}

// startS3 starts an S3 server. With the folder of an earlier one it has the same content.
func startS3(t *testing.T, dir string, port int) *local.S3 {
	t.Helper()
	s, err := local.StartS3(t.Context(), dir, port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	return s
}

// startSeeded starts a cluster of three nodes from a backup. Only the last node gets the
// file.
func startSeeded(t *testing.T, file, from, database string) *cluster {
	t.Helper()
	c := newCluster(t, 3, database)
	c.options[2].Args = append(c.options[2].Args, "--restore", file, "--from-cluster", from)
	c.start()
	return c
}

// archivedApart returns nil if every history in the database has each event exactly once,
// and the history of cluster names parent as its origin.
func archivedApart(ctx context.Context, database, cluster, parent string) error {
	conn, err := pgx.Connect(ctx, database)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	var named string
	err = conn.QueryRow(ctx, "SELECT parent_cluster FROM archive_epochs WHERE cluster = $1 AND parent_epoch <> ''", cluster).Scan(&named)
	if err != nil {
		return err
	}
	if named != parent {
		return fmt.Errorf("the parent of %s is %q, want %s", cluster, named, parent)
	}
	var whole, broken int
	err = conn.QueryRow(ctx, `SELECT count(*) FILTER (WHERE ok), count(*) FILTER (WHERE NOT ok) FROM (
		SELECT count(*) = count(DISTINCT e.seq) AND min(e.seq) = first_seq AND max(e.seq) = c.seq AND count(*) = c.seq - first_seq + 1 AS ok
		FROM fleet_events e JOIN archive_epochs USING (cluster, epoch) JOIN archive_cursor c USING (cluster, epoch)
		GROUP BY cluster, epoch, first_seq, c.seq) h`).Scan(&whole, &broken)
	if err == nil && (whole < 2 || broken > 0) {
		err = fmt.Errorf("%d histories are complete, %d are not", whole, broken)
	}
	return err
}

// A node without backup settings takes backups, and one before a restore, which undoes that restore.
func TestDefaultBackupsUndoARestore(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	first := filepath.Join(c.options[0].Dir, "data", "scheduled-backups", c.awaitBackupAfter(""))
	c.ecpctl(0, "", "create", "tenant", "later")
	var done wire.Restored
	if err := json.Unmarshal([]byte(c.ecpctl(0, "", "restore", first, "--yes", "-o", "json")), &done); err != nil {
		t.Fatal(err)
	}
	c.ecpctl(1, "", "--tenant", "later", "get", "fleets")
	before, _, _ := strings.Cut(done.SavedTo, " on node ")
	c.ecpctl(0, "", "restore", before, "--yes")
	c.ecpctl(0, "", "--tenant", "later", "get", "fleets")
}
