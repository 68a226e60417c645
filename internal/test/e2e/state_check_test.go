//go:build full

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/api/wire"
	ecpcluster "github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cluster/store"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/internal/wait"
)

// shortCheckPeriod makes a node hash its state every two seconds instead of every ten minutes.
const shortCheckPeriod = "ECP_TEST_STATE_CHECK_PERIOD=2s"

// shortenCheckPeriod must be called before the nodes start.
func (c *cluster) shortenCheckPeriod() {
	for i := range c.options {
		c.options[i].Env = append(c.options[i].Env, shortCheckPeriod)
	}
}

// watchStates fails the test if any node reports a difference before the returned function is called.
// That function then waits for an agreement.
func (c *cluster) watchStates() (agree func()) {
	var readers []clusterReader
	for _, o := range c.options {
		readers = append(readers, func() (status wire.Cluster, err error) {
			err = get("http://"+launch.Loopback(o.Ports.HTTP)+"/api/v1/cluster", &status)
			return status, err
		})
	}
	return watchStates(c.t, readers...)
}

// clusterReader returns one node's view of the cluster.
type clusterReader func() (wire.Cluster, error)

func watchStates(t testing.TB, readers ...clusterReader) (agree func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for i := 0; wait.Sleep(ctx, 200*time.Millisecond); i++ {
			status, _ := readers[i%len(readers)]() // the node may be restarting
			for _, n := range status.Nodes {
				if strings.Contains(n.Problem, "StateDiffers") {
					t.Errorf("a false alarm about %s: %s", n.ID, n.Problem)
					return
				}
			}
		}
	})
	t.Cleanup(watcher.Wait)
	return func() {
		t.Helper()
		awaitAgreement(t, readers...)
		cancel()
		watcher.Wait()
	}
}

// awaitAgreement waits until every reader has seen all nodes agree since the call.
func awaitAgreement(t testing.TB, readers ...clusterReader) {
	t.Helper()
	began := time.Now()
	for _, read := range readers {
		testkit.Eventually(t, "the states of all nodes agree", func() error {
			status, err := read()
			isPending := func(n wire.Node) bool { return n.StateAgreedAt.Before(began) }
			if err != nil || len(status.Nodes) == 0 || slices.ContainsFunc(status.Nodes, isPending) {
				return errors.Join(err, fmt.Errorf("%+v", status.Nodes))
			}
			return nil
		})
	}
}

// TestStateDiffers makes one node lose an acknowledged write, and follows the runbook.
func TestStateDiffers(t *testing.T) {
	t.Parallel()
	for name, leads := range map[string]bool{"follower": false, "leader": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, "")
			c.shortenCheckPeriod()
			c.start()
			c.ecpctl(0, "", "create", "tenant", "forgotten")
			c.watchStates()()

			good := c.leader()
			odd := (good + 1) % 3
			c.stopNode(odd)
			dropTenant(t, filepath.Join(c.options[odd].Dir, "data"), "forgotten")
			c.start()
			c.awaitDifference(odd)
			if leads {
				testkit.Eventually(t, "the corrupt node leads", func() error {
					_, err := runProgram(t, nil, "ecpctl", "--server", c.servers(), "cluster", "transfer", c.nodes[odd].ID)
					return err
				})
				c.awaitDifference(odd)
			}

			if out := c.ecpctl(0, "", "cluster"); strings.Count(out, "unhealthy: its state differs") != 1 {
				t.Errorf("ecpctl cluster does not show exactly one node that differs:\n%s", out)
			}

			if out := c.followStateRunbook(good, odd); !strings.Contains(out, "forgotten") {
				t.Errorf("the comparison of the backups does not name the lost tenant:\n%s", out)
			}
			c.watchStates()()
			if status := c.ecpctl(0, "", "status"); strings.Contains(status, "StateDiffers") {
				t.Errorf("after the repair:\n%s", status)
			}
			if err := get(c.urls[odd]+"/api/v1/tenants/forgotten", new(wire.Tenant)); err != nil {
				t.Errorf("the repaired node lacks the write: %v", err)
			}
		})
	}
}

func (c *cluster) stopNode(i int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testkit.Patience)
	defer cancel()
	if err := c.nodes[i].Stop(ctx); err != nil {
		c.t.Fatal(err)
	}
}

// dropTenant replaces the data of a stopped node with a valid snapshot of the same index, which lacks
// a tenant.
func dropTenant(t *testing.T, dir, tenant string) {
	t.Helper()
	e, err := ecpcluster.Examine(dir)
	if err != nil {
		t.Fatal(err)
	}
	corrupt, results, _ := e.State.Apply(e.State.Index(), &fsmpb.Entry{Commands: []*fsmpb.Command{
		{Op: &fsmpb.Command_DeleteTenant{DeleteTenant: &fsmpb.DeleteTenant{Name: tenant}}},
	}})
	meta := raft.SnapshotMeta{Index: e.LastIndex, Term: e.LastTerm, Configuration: e.Configuration, ConfigurationIndex: e.ConfigurationIndex}
	id, err := store.Stage(dir, meta, corrupt)
	if err := errors.Join(err, fsm.ResultError(results[0])); err != nil {
		t.Fatal(err)
	}
	stores, err := store.Open(dir, store.Options{Damaged: func(err error) { t.Error(err) }, Log: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(stores.Adopt(id), stores.Close()); err != nil {
		t.Fatal(err)
	}
}

// awaitDifference waits until every node's status names the odd node and no other, and checks the
// exit code.
func (c *cluster) awaitDifference(odd int) {
	c.t.Helper()
	for _, url := range c.urls {
		testkit.Eventually(c.t, "the status names the corrupt node", func() error {
			out, failure := runProgram(c.t.(*testing.T), nil, "ecpctl", "--server", url, "status", "-o", "json")
			var status wire.Status
			if err := json.NewDecoder(strings.NewReader(out)).Decode(&status); err != nil {
				return errors.Join(err, failure)
			}
			var found []string
			for _, p := range status.Problems {
				found = append(found, p.Severity+" "+p.Code+" "+p.Subject)
			}
			if failure == nil || !slices.Equal(found, []string{"critical StateDiffers " + c.nodes[odd].ID}) {
				return errors.New(out)
			}
			return nil
		})
	}
}

// followStateRunbook runs the commands of the runbook, in which cp-0 is good and cp-2 is odd. The
// test stands in for systemd. It returns the output of the comparison.
func (c *cluster) followStateRunbook(good, odd int) (differences string) {
	c.t.Helper()
	page, err := os.ReadFile("../../../deploy/runbooks/StateDiffers.md")
	if err != nil {
		c.t.Fatal(err)
	}
	pairs := []string{"sudo ", "", "/var/lib/private/envoy-control-plane", filepath.Join(c.options[odd].Dir, "data")}
	for i, node := range []int{good, 3 - good - odd, odd} {
		name := "cp-" + strconv.Itoa(i)
		pairs = append(pairs, "https://"+name+".example.com:8080", c.urls[node], name, c.nodes[node].ID)
	}
	dir := c.t.TempDir()
	isCommand := false
	for line := range strings.Lines(strings.NewReplacer(pairs...).Replace(string(page))) {
		switch {
		case strings.HasPrefix(line, "```"):
			isCommand = !isCommand
		case !isCommand:
		case strings.HasPrefix(line, "systemctl stop "):
			c.stopNode(odd)
		case strings.HasPrefix(line, "systemctl start "):
			c.start()
		default:
			cmd := exec.CommandContext(c.t.Context(), "bash", "-c", line)
			cmd.Dir = dir
			cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "ECP_SERVER="+c.servers())
			out, err := cmd.CombinedOutput()
			if strings.HasPrefix(line, "diff ") {
				differences = string(out)
			} else if err != nil {
				c.t.Fatalf("%s: %v\n%s", line, err, out)
			}
		}
	}
	return differences
}
