//go:build full

package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/history"
	"github.com/org/envoy-control-plane/internal/test/load"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	size = 3
	// diskBytes is the size of a node's own file system. It is too small for a node
	// to preallocate its log: with that, writes would go on for minutes on a full disk.
	diskBytes = 256 << 20
	// patience is how long any recovery may take.
	patience = testkit.Patience
)

// cluster is a cluster of real processes, each with its own host and disk. Only
// one goroutine may call its methods, except urls and note.
type cluster struct {
	t        *testing.T
	dir      string
	net      *network
	nodes    [size]*launch.Node
	args     [size][]string // additional flags of each node
	database *database
	trace    *history.Trace
	http     *load.Client // for the test's own requests that it repeats after a timeout
	patient  *load.Client // for the test's own reads that must succeed at the first attempt
	kills    int          // leaders killed during their archive work
	// endsByKill makes stop kill the nodes.
	endsByKill bool
	// token is that of the suite itself, or "" if the nodes require none.
	token string
}

func startCluster(t *testing.T, dir string, steps *history.Trace) *cluster {
	t.Helper()
	c := newCluster(t, dir, steps, size)
	c.boot()
	return c
}

// newCluster prepares the hosts, the disks and Postgres. The nodes will run on the first hosts.
func newCluster(t *testing.T, dir string, steps *history.Trace, hosts int) *cluster {
	t.Helper()
	network, err := newNetwork(hosts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(network.close)
	c := &cluster{t: t, dir: dir, net: network, trace: steps}
	c.http = load.New(load.Options{ID: -1, URLs: c.urls, History: history.New(), Broken: t.Errorf})
	c.patient = load.New(load.Options{AttemptTime: patience})
	c.database = startDatabase(t, dir)
	for i := range c.nodes {
		if err := c.mount(i); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = unix.Unmount(c.disk(i), unix.MNT_DETACH) })
	}
	return c
}

// boot starts the nodes for the first time, and waits until they have formed the cluster.
func (c *cluster) boot() {
	c.t.Helper()
	c.t.Cleanup(c.stop)
	if err := c.startAll(); err != nil {
		c.t.Fatal(err)
	}
	if err := c.steady(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(c.compareStates)
}

// mount gives node i a file system, which disappears with the mount namespace.
func (c *cluster) mount(i int) error {
	if err := os.MkdirAll(c.disk(i), 0o755); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", c.disk(i), "tmpfs", 0, fmt.Sprintf("size=%d", diskBytes)); err != nil {
		return fmt.Errorf("mount a disk for %s: %w", nodeID(i), err)
	}
	return nil
}

func nodeID(i int) string                { return fmt.Sprint("node-", i) }
func (c *cluster) disk(i int) string     { return filepath.Join(c.dir, "disk-"+nodeID(i)) }
func (c *cluster) data(i int) string     { return filepath.Join(c.disk(i), "data") }
func (c *cluster) url(i int) string      { return "http://" + c.net.ip(i) + ":8080" }
func (c *cluster) urls() (urls []string) { return []string{c.url(0), c.url(1), c.url(2)} }

// launch starts node i and does not wait.
func (c *cluster) launch(i int) error {
	o := launch.NodeOptions{
		Bin: nodeBinary(), ID: nodeID(i), Host: c.net.ip(i), Dir: filepath.Join(c.dir, nodeID(i)), Ports: launch.PortsAt(0),
		Expect: size, DatabaseURL: c.database.url,
		// Old revisions give way when the budget is used up, and the test looks for all of them.
		Args: []string{"--insecure", "--data-dir", c.data(i), "--log-format", "text", "--state-budget", "4096"},
		Env:  []string{shortCheckPeriod},
	}
	if c.token != "" {
		o.Env = append(o.Env, "JWT_SECRET="+jwtSecret)
	}
	o.Args = append(o.Args, c.args[i]...)
	for j := range c.nodes {
		o.Join = append(o.Join, c.net.ip(j))
	}
	return c.net.on(i, func() (err error) {
		c.nodes[i], err = launch.StartNode(o)
		return err
	})
}

// startAll starts the nodes that do not run, and waits until all are ready.
func (c *cluster) startAll() error {
	for i := range c.nodes {
		if c.runs(i) {
			continue
		}
		if err := c.launch(i); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, n := range c.nodes {
		if err := n.WaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) runs(i int) bool {
	if c.nodes[i] == nil {
		return false
	}
	select {
	case <-c.nodes[i].Done():
		return false
	default:
		return true
	}
}

// steady returns once every node sees the same leader and only healthy voters,
// and the plan has no steps left. If an old incarnation of a node still votes,
// there are four voters, and two of them are not a majority.
func (c *cluster) steady() error {
	return within(patience, "the cluster is whole", func() error {
		leader := ""
		for i := range c.nodes {
			said, err := c.asks(i)
			if err != nil {
				return fmt.Errorf("%s: %w", nodeID(i), err)
			}
			if said.Leader == "" || leader != "" && said.Leader != leader {
				return fmt.Errorf("%s follows %q, other nodes follow %q", nodeID(i), said.Leader, leader)
			}
			leader = said.Leader
			if len(said.Nodes) != size || said.Plan != "" {
				return fmt.Errorf("%s sees %d nodes and still plans %q", nodeID(i), len(said.Nodes), said.Plan)
			}
			for _, n := range said.Nodes {
				if n.Role != wire.RoleVoter || !n.Healthy {
					return fmt.Errorf("%s sees %+v", nodeID(i), n)
				}
			}
		}
		return nil
	})
}

// asks returns the cluster status that node i reports.
func (c *cluster) asks(i int) (*wire.Cluster, error) {
	a, err := c.http.Send(context.Background(), "GET", c.url(i)+wire.Prefix+"/cluster", "", nil)
	if err != nil {
		return nil, err
	}
	if a.Status != 200 {
		return nil, fmt.Errorf("%d: %s", a.Status, a.Body)
	}
	var said wire.Cluster
	return &said, a.Into(&said)
}

// term waits until node i responds, and returns its Raft term.
func (c *cluster) term(i int) (term uint64, err error) {
	err = within(patience, "the term of "+nodeID(i), func() error {
		said, err := c.asks(i)
		if err == nil {
			term = said.Term
		}
		return err
	})
	return term, err
}

// leader waits until a node leads, and returns it.
func (c *cluster) leader() (leader int, err error) {
	err = within(patience, "a node leads", func() error {
		for i := range c.nodes {
			if said, err := c.asks(i); err == nil && said.Leader == nodeID(i) {
				leader = i
				return nil
			}
		}
		return errors.New("no node reports that it leads")
	})
	return leader, err
}

// stop stops all nodes; unless they are killed, they must shut down cleanly.
func (c *cluster) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
	defer cancel()
	for _, n := range c.nodes {
		if n == nil {
			continue
		}
		if c.endsByKill {
			n.Kill()
		} else if err := n.Stop(ctx); err != nil {
			c.t.Errorf("stop %s: %v", n.ID, err)
		}
	}
}

// database is the Postgres of the archive. The nodes connect to it through the
// test, which can cut their connections.
type database struct {
	t        *testing.T
	dir      string
	postgres *launch.Postgres
	gate     *gate
	url      string // for the nodes
	// generation counts how often a standby took over.
	generation int
}

// maxConnections is the connection limit of Postgres.
const maxConnections = 40

func startDatabase(t *testing.T, dir string) *database {
	t.Helper()
	d := &database{t: t, dir: filepath.Join(dir, "postgres")}
	if err := d.start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.stop)
	var err error
	if d.gate, err = openGate(hubIP+":0", d.host()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.gate.close)
	d.url = strings.Replace(d.postgres.URL, d.host(), d.gate.address(), 1)
	return d
}

func (d *database) options() launch.PostgresOptions {
	return launch.PostgresOptions{Dir: d.dir, NoSync: true, Settings: map[string]string{"max_connections": strconv.Itoa(maxConnections)}}
}

// start starts the server with its existing data. Right after a kill, processes
// of the old server may still run.
func (d *database) start() error {
	o := d.options()
	if d.postgres != nil {
		o.Port = d.postgres.Port
	}
	return within(patience, "postgres starts", func() error {
		p, err := launch.StartPostgres(context.Background(), o)
		if err == nil {
			d.postgres = p
		}
		return err
	})
}

func (d *database) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := d.postgres.Stop(ctx); err != nil {
		d.t.Errorf("stop postgres: %v", err)
	}
	_ = os.RemoveAll(d.postgres.Dir) // Postgres may use another folder than the requested one
}

// within retries f until it succeeds, and returns the last error when the time is
// up.
func within(d time.Duration, what string, f func() error) error {
	deadline := time.Now().Add(d)
	for {
		err := f()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s: not within %s: %w", what, d, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
