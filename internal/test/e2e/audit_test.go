//go:build full

package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/deploy/local"
	"github.com/org/envoy-control-plane/deploy/testkit"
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

	c.ecpctl(0, "", "--server", c.urls[survivor], "backup", filepath.Join(t.TempDir(), "last.snapshot"))
	c.awaitAction(survivor, "getSnapshot")
	c.ecpctl(0, "", "--server", c.urls[survivor], "cluster", "undrain", c.nodes[survivor].ID)
	c.awaitAction(survivor, "undrainNode")
}
