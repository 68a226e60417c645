//go:build full

package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// awaitAction waits until the audit log, read through a node, has an action with its caller.
func (c *cluster) awaitAction(node int, operation string) {
	c.t.Helper()
	testkit.Eventually(c.t, "the audit log has "+operation, func() error {
		var audit wire.Audit
		if err := get(c.urls[node]+"/api/v1/cluster/audit", &audit); err != nil {
			return err
		}
		isAction := func(e wire.AuditEntry) bool { return e.What == operation && e.By == "anonymous" && e.Address != "" }
		if !slices.ContainsFunc(audit.Items, isAction) {
			return fmt.Errorf("its entries are %+v", audit.Items)
		}
		return nil
	})
}

func TestActionsAreAuditedWithoutAQuorum(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, local.TestDatabase(t))
	c.awaitArchive()
	survivor := c.leader()
	c.kill((survivor+1)%3, (survivor+2)%3)

	c.ecpctl(3, "", "--server", c.urls[survivor], "backup", filepath.Join(t.TempDir(), "last.snapshot"), "--timeout", "1s")
	c.awaitAction(survivor, "getSnapshot")
	c.ecpctl(0, "", "--server", c.urls[survivor], "cluster", "undrain", c.nodes[survivor].ID)
	c.awaitAction(survivor, "undrainNode")
}

// As after a change of the password, the leader keeps its connection, and a follower cannot open one.
func TestStatusWarnsOfWaitingAuditEntries(t *testing.T) {
	short.Soak(t) // the warning takes a minute
	t.Parallel()
	database := local.TestDatabase(t)
	c := startCluster(t, 2, database)
	c.awaitArchive()
	follower := 1 - c.leader()
	config, err := pgx.ParseConfig(database)
	if err != nil {
		t.Fatal(err)
	}
	server, err := pgx.Connect(t.Context(), local.TestDatabase(t)) // a session cannot close its own database
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close(t.Context())
	allowConnections := func(allow bool) {
		statement := fmt.Sprintf("ALTER DATABASE %s ALLOW_CONNECTIONS %t", pgx.Identifier{config.Database}.Sanitize(), allow)
		if _, err := server.Exec(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
	}
	awaitWarning := func(want bool) {
		testkit.Eventually(t, "the status is current", func() error {
			var status wire.Status
			if err := get(c.urls[c.leader()]+"/api/v1/status", &status); err != nil {
				return err
			}
			warns := func(p wire.StatusProblem) bool { return strings.Contains(p.Cause, "audit entries") }
			if slices.ContainsFunc(status.Problems, warns) != want {
				return fmt.Errorf("its problems are %+v", status.Problems)
			}
			return nil
		})
	}

	allowConnections(false)
	c.ecpctl(0, "", "--server", c.urls[follower], "backup", filepath.Join(t.TempDir(), "backup"))
	awaitWarning(true)
	allowConnections(true)
	awaitWarning(false)
	c.awaitAction(follower, "getSnapshot")
}
