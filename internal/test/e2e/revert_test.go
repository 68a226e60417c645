//go:build full

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestRevertedDisks puts earlier copies of all data directories back. The history must then list
// exactly the changes that the cluster has, and the status must report the revert.
func TestRevertedDisks(t *testing.T) {
	t.Parallel()
	for name, scenario := range map[string]struct {
		nodes int
		// offline keeps the database unreachable until the cluster has more events than it lost.
		offline bool
	}{
		"one node":                     {nodes: 1},
		"three nodes during an outage": {nodes: 3, offline: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, scenario.nodes, local.TestDatabase(t))
			kept := c.createFleets("kept", 3)
			c.stop()
			c.copyData("data", "copy")
			c.start()
			c.createFleets("lost", 30)
			c.awaitArchive()
			c.stop()

			c.copyData("copy", "data")
			if scenario.offline {
				c.useDatabase("postgres://nobody@127.0.0.1:1/none")
			}
			c.start()
			want := append(kept, c.createFleets("new", 50)...)
			if scenario.offline {
				c.stop()
				c.useDatabase(c.database)
				c.start()
			}
			c.awaitArchive()

			if got := c.fleetsInHistory(); !slices.Equal(got, want) {
				t.Errorf("history:\n got %v\nwant %v", got, want)
			}
			for _, command := range []string{"cluster", "archive status"} {
				if out := c.ecpctl(0, "", strings.Fields(command)...); !strings.Contains(out, "reverted to an earlier copy") {
					t.Errorf("ecpctl %s does not report the revert:\n%s", command, out)
				}
			}
			if out := c.ecpctl(0, "", "events", "--cluster", "--kind", "state_reverted"); strings.Count(out, "events lost") != 1 {
				t.Errorf("want one revert:\n%s", out)
			}
		})
	}
}

// createFleets creates n fleets and returns their names.
func (c *cluster) createFleets(prefix string, n int) (names []string) {
	c.t.Helper()
	for i := range n {
		name := fmt.Sprint(prefix, "-", i)
		c.ecpctl(0, "", "fleets", "create", name)
		names = append(names, name)
	}
	return names
}

// copyData replaces a directory of each stopped node with a copy of another.
func (c *cluster) copyData(from, to string) {
	c.t.Helper()
	for _, o := range c.options {
		target := filepath.Join(o.Dir, to)
		if err := os.RemoveAll(target); err != nil {
			c.t.Fatal(err)
		}
		if out, err := exec.Command("cp", "-a", filepath.Join(o.Dir, from), target).CombinedOutput(); err != nil {
			c.t.Fatalf("%v: %s", err, out)
		}
	}
}

// useDatabase sets the database for the next start of the nodes.
func (c *cluster) useDatabase(url string) {
	for i := range c.options {
		c.options[i].DatabaseURL = url
	}
}

// awaitArchive waits until every node has applied the same events, and knows that they are archived.
func (c *cluster) awaitArchive() {
	c.t.Helper()
	testkit.Eventually(c.t, "all events are archived", func() error {
		var seqs []uint64
		for _, url := range c.urls {
			var is wire.Cluster
			if err := get(url+"/api/v1/cluster", &is); err != nil {
				return err
			}
			seqs = append(seqs, is.Archive.LastSeq, is.Archive.ArchivedSeq)
		}
		if slices.Min(seqs) != slices.Max(seqs) {
			return fmt.Errorf("last and archived events by node: %v", seqs)
		}
		return nil
	})
}

// fleetsInHistory returns the fleet of each fleet_put event, oldest first.
func (c *cluster) fleetsInHistory() (names []string) {
	c.t.Helper()
	var history wire.History
	out := c.ecpctl(0, "", "history", "--kind", "fleet_put", "--limit", "0", "-o", "json")
	if err := json.Unmarshal([]byte(out), &history); err != nil || history.Source != wire.SourceArchive {
		c.t.Fatalf("%v: %s", err, out)
	}
	for _, ev := range slices.Backward(history.Items) {
		names = append(names, ev.Fleet)
	}
	return names
}
