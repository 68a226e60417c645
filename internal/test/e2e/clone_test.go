//go:build full

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestRunningClone runs a copy of a node beside the original, with the same database and backup
// directory, and then restores a backup from before the copy into a new cluster.
func TestRunningClone(t *testing.T) {
	t.Parallel()
	database := local.TestDatabase(t)
	production := startCluster(t, 1, database)
	production.bindAdmin("revoked")
	file := filepath.Join(t.TempDir(), "backup")
	var backup client.Backup
	if err := json.Unmarshal([]byte(production.ecpctl(0, "", "backup", file, "-o", "json")), &backup); err != nil {
		t.Fatal(err)
	}
	production.awaitArchive()
	production.stop()

	backups := t.TempDir()
	clone := newCluster(t, 1, database, "--backup-to", backups, "--backup-every", "1s", "--backup-keep", "1")
	if err := os.CopyFS(clone.dir, os.DirFS(production.dir)); err != nil {
		t.Fatal(err)
	}
	clone.start()
	clone.bindAdmin("tester")
	clone.ecpctl(0, "", "bindings", "delete", "revoked")
	clone.awaitArchive()

	production.start()
	production.bindAdmin("hired")
	testkit.Until(t, "the advice names a clone as a possible cause", func() bool {
		return strings.Contains(production.ecpctl(0, "", "cluster"), "or a clone uses this database")
	})
	production.awaitArchive()

	// The clone's first backup can be from before the fork. Both sides count and delete such a backup,
	// so wait until the clone has replaced it.
	clone.awaitBackupRound()

	// The clone's backups must not delay production's, and its retention must spare them.
	production.stop()
	production.options[0].Args = []string{"--backup-to", backups, "--backup-every", "24h"}
	production.start()
	kept := production.awaitBackupAfter("")
	clone.awaitBackupRound()
	if _, err := os.Stat(filepath.Join(backups, kept)); err != nil {
		t.Errorf("production's last backup is missing: %v", err)
	}

	restored := startCluster(t, 1, database, "--restore", file, "--from-cluster", backup.Cluster)
	restored.awaitArchive()
	var bindings struct{ Items []struct{ Name string } }
	if err := json.Unmarshal([]byte(restored.ecpctl(0, "", "bindings", "list", "-o", "json")), &bindings); err != nil {
		t.Fatal(err)
	}
	if len(bindings.Items) != 1 || bindings.Items[0].Name != "hired" {
		t.Errorf("got the bindings %v, want only production's new one", bindings.Items)
	}
	log, err := os.ReadFile(filepath.Join(restored.options[0].Dir, "node.log"))
	if err != nil {
		t.Fatal(err)
	}
	reportsSkip := func(line string) bool {
		return strings.Contains(line, "skipped a grant") && strings.Contains(line, "tester")
	}
	if !slices.ContainsFunc(strings.Split(string(log), "\n"), reportsSkip) {
		t.Error("the log does not name the skipped grant")
	}
}

func (c *cluster) bindAdmin(name string) {
	c.t.Helper()
	c.ecpctl(0, "", "bindings", "put", name, "--subject", name, "--role", "admin")
}

// awaitBackupRound waits for a scheduled backup that starts after the call, and for the deletions that
// follow it. The next one to finish may have started earlier.
func (c *cluster) awaitBackupRound() {
	c.t.Helper()
	last := c.awaitBackupAfter("")
	next := c.awaitBackupAfter(last)
	c.awaitBackupAfter(next)
}

// awaitBackupAfter waits until the last scheduled backup is not the named one, and returns its name.
func (c *cluster) awaitBackupAfter(previous string) string {
	c.t.Helper()
	var status wire.Cluster
	testkit.Eventually(c.t, "another scheduled backup", func() error {
		if err := get(c.urls[0]+"/api/v1/cluster", &status); err != nil {
			return err
		}
		hasBackup := status.Backup != nil && status.Backup.Last != nil
		if !hasBackup || status.Backup.Last.Name == previous {
			return fmt.Errorf("%+v", status.Backup)
		}
		return nil
	})
	return status.Backup.Last.Name
}
