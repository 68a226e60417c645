//go:build full

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// lostQuorum is a cluster of three nodes, set up with init and join, and a site on an enrolled Envoy.
type lostQuorum struct {
	t        *testing.T
	survivor *joinedNode
	lost     []*joinedNode
	env      []string
	sitePort int
}

func newLostQuorum(t *testing.T) *lostQuorum {
	t.Helper()
	first := newJoinedNode(t)
	c := &lostQuorum{t: t, survivor: first, sitePort: freePorts(t, 1)[0]}
	var admin struct{ Token, CA string }
	first.must("", json.Unmarshal([]byte(first.must(first.setUp("init", "--node-id", "cp-0", "-o", "json"))), &admin))
	c.env = []string{"ECP_TOKEN=" + admin.Token, "ECP_CA=" + admin.CA}
	first.start()
	first.waitReady()
	for _, id := range []string{"cp-1", "cp-2"} {
		n := newJoinedNode(t)
		n.must(n.setUp("join", first.invite(id)))
		n.start()
		n.waitReady()
		c.lost = append(c.lost, n)
	}
	c.awaitVoters(first, 3)

	machine := t.TempDir()
	token := first.must(c.ecpctl(first, "join-tokens", "create", "edge", "--fleet", "edge"))
	first.must(runProgram(t, nil, "ecp-agent", "join", token, "--dir", machine, "--id", "edge-1", "--envoy", pinnedEnvoyScript(t)))
	t.Cleanup(func() { _, _ = runProgram(t, nil, "ecp-agent", "stop", "--dir", machine, "--drain-time", "0") })
	agent, err := launch.Start(launch.Command{
		Path: filepath.Join(bin, "ecp-agent"), Args: []string{"run", "--dir", machine}, Log: filepath.Join(t.TempDir(), "log"),
	})
	first.must("", err)
	t.Cleanup(agent.Kill)
	c.expose(first, "before")
	return c
}

// ecpctl runs a command against one node.
func (c *lostQuorum) ecpctl(n *joinedNode, args ...string) (string, error) {
	return runProgram(c.t, c.env, "ecpctl", append(args, "--server", "https://"+launch.Loopback(n.ports[0]))...)
}

func (c *lostQuorum) reader(n *joinedNode) clusterReader {
	return func() (status wire.Cluster, err error) {
		out, err := c.ecpctl(n, "cluster", "-o", "json", "--timeout", "3s")
		err = errors.Join(err, json.Unmarshal([]byte(out), &status))
		return status, err
	}
}

func (c *lostQuorum) awaitVoters(n *joinedNode, want int) {
	c.t.Helper()
	testkit.Eventually(c.t, "all nodes are healthy voters", func() error {
		out, err := c.ecpctl(n, "cluster", "-o", "json")
		return errors.Join(err, healthyVoters(out, want))
	})
}

// expose points the site at a new upstream, and waits until Envoy uses it.
func (c *lostQuorum) expose(n *joinedNode, upstream string) {
	c.t.Helper()
	n.must(c.ecpctl(n, "expose", "app.localhost", launch.Loopback(startUpstream(c.t, upstream)),
		"--fleet", "edge", "--no-tls", "--bind", "127.0.0.1", "--http-port", fmt.Sprint(c.sitePort)))
	testkit.Eventually(c.t, "Envoy uses the upstream "+upstream, func() error { return c.serves(upstream) })
}

func (c *lostQuorum) serves(upstream string) error {
	req, err := http.NewRequest(http.MethodGet, "http://"+launch.Loopback(c.sitePort), http.NoBody)
	if err != nil {
		return err
	}
	req.Host = "app.localhost"
	_, body, err := do(req)
	return errors.Join(err, says(fmt.Sprintf(`"upstream": %q`, upstream))(body))
}

// loseAndRecover stops all nodes, and recovers the cluster on the survivor without starting it.
func (c *lostQuorum) loseAndRecover() {
	c.t.Helper()
	for _, n := range c.lost {
		n.kill()
	}
	c.survivor.kill()
	c.survivor.must(runProgram(c.t, nil, "envoy-control-plane", "recover", "--yes",
		"--data-dir", filepath.Join(c.survivor.dir, "data"), "--voters", "cp-0="+launch.Loopback(c.survivor.ports[3])))
}

// awaitFence waits until a node is fenced, and returns the two commands that it prints.
func (c *lostQuorum) awaitFence(n *joinedNode) (join, resume string) {
	c.t.Helper()
	commands := regexp.MustCompile(`\((mv .*)\) and start it again.*"(envoy-control-plane recover .* --yes)"`)
	testkit.Eventually(c.t, "the node is fenced", func() error {
		var status wire.Cluster
		out, err := c.ecpctl(n, "cluster", "-o", "json")
		if err := errors.Join(err, json.Unmarshal([]byte(out), &status)); err != nil {
			return err
		}
		for _, node := range status.Nodes {
			if found := commands.FindStringSubmatch(node.Reason); found != nil && node.Address == launch.Loopback(n.ports[3]) {
				join, resume = found[1], found[2]
				return nil
			}
		}
		return errors.New(out)
	})
	testkit.Until(c.t, "the xDS port is closed", func() bool {
		conn, err := net.Dial("tcp", launch.Loopback(n.ports[2]))
		if err == nil {
			conn.Close()
		}
		return err != nil
	})
	return join, resume
}

// shell runs a command as it was printed.
func (c *lostQuorum) shell(command string) {
	c.t.Helper()
	cmd := exec.Command("sh", "-c", command)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("%s: %v\n%s", command, err, out)
	}
}

// streams returns the number of xDS streams of a node's cluster.
func (c *lostQuorum) streams(n *joinedNode) (sum int, err error) {
	var status wire.Cluster
	out, err := c.ecpctl(n, "cluster", "-o", "json")
	if err := errors.Join(err, json.Unmarshal([]byte(out), &status)); err != nil {
		return 0, err
	}
	for _, node := range status.Nodes {
		sum += int(node.Streams)
	}
	return sum, nil
}

func TestLostNodesReturnAfterARecovery(t *testing.T) {
	t.Parallel()
	c := newLostQuorum(t)
	agree := watchStates(t, c.reader(c.survivor), c.reader(c.lost[0]))
	c.loseAndRecover()
	c.survivor.start()
	c.survivor.waitReady()
	c.expose(c.survivor, "recovered")

	for _, n := range c.lost {
		n.start()
	}
	for _, n := range c.lost {
		_, resume := c.awaitFence(n)
		testkit.Eventually(t, "the recovered node names the command", func() error {
			out, err := c.ecpctl(c.survivor, "cluster")
			return errors.Join(err, says(resume)(out))
		})
	}

	t.Log("the lost nodes restart while the recovered one is down")
	c.survivor.kill()
	for _, n := range c.lost {
		n.kill()
		n.start()
	}
	if _, err := c.ecpctl(c.lost[0], "create", "fleet", "other", "--timeout", "3s"); err == nil {
		t.Error("a lost node has accepted a write")
	}
	var moves []string
	for _, n := range c.lost {
		join, _ := c.awaitFence(n)
		moves = append(moves, join)
	}
	rescued := filepath.Join(t.TempDir(), "backup")
	_, unconfirmed := c.ecpctl(c.lost[0], "backup", rescued, "--timeout", "1s")
	if exit, ok := errors.AsType[*exec.ExitError](unconfirmed); !ok || exit.ExitCode() != 3 || readText(t, rescued) == "" {
		t.Errorf("the backup of a fenced node: %v", unconfirmed)
	}
	if err := c.serves("recovered"); err != nil {
		t.Error(err)
	}

	t.Log("they join the recovered cluster")
	c.survivor.start()
	for i, n := range c.lost {
		n.kill()
		c.shell(moves[i])
		n.start()
	}
	c.awaitVoters(c.survivor, 3)
	c.expose(c.lost[1], "joined")
	agree()
}

func TestLostNodesLearnOfATrialRecoveryLate(t *testing.T) {
	t.Parallel()
	c := newLostQuorum(t)
	c.loseAndRecover()
	for _, n := range c.lost {
		n.start()
	}
	c.lost[0].waitReady()
	c.expose(c.lost[0], "returned")

	c.survivor.start()
	c.awaitFence(c.lost[0])
	_, resume := c.awaitFence(c.lost[1])
	testkit.Until(t, "Envoy moves to the recovered node", func() bool {
		left, err := c.streams(c.lost[0])
		moved, _ := c.streams(c.survivor)
		return err == nil && left == 0 && moved > 0
	})
	if _, err := c.ecpctl(c.lost[0], "create", "fleet", "other", "--timeout", "3s"); err == nil || !strings.Contains(err.Error(), "fenced") {
		t.Errorf("a write on a fenced node: %v", err)
	}

	t.Log("one command resumes both nodes, and Envoy returns to them")
	c.survivor.kill()
	c.shell(resume)
	for _, n := range c.lost {
		n.waitReady()
	}
	c.expose(c.lost[0], "resumed")
}
