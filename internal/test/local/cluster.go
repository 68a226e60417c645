package local

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// ClusterOptions describe the cluster that a test needs.
type ClusterOptions struct {
	// Bin is the path of the envoy-control-plane binary.
	Bin   string
	Nodes int
	// Name is the prefix of the node ids, such as "blue" in "blue-0". The default is "node".
	Name string
	// Dir holds data and logs.
	Dir string
	// DatabaseURL is the URL of the archive database. If empty, there is no archive.
	DatabaseURL string
	// Each, if set, can modify the options of node i after all other options are applied.
	Each func(i int, o *launch.NodeOptions)
}

// Cluster is a cluster of nodes on loopback.
type Cluster struct {
	Options []launch.NodeOptions
	Nodes   []*launch.Node
}

// NewCluster chooses ports and starts nothing.
func NewCluster(o ClusterOptions) (*Cluster, error) {
	ports, err := launch.FreePorts(5 * o.Nodes)
	if err != nil {
		return nil, err
	}
	if o.Name == "" {
		o.Name = "node"
	}
	c := &Cluster{Nodes: make([]*launch.Node, o.Nodes)}
	var join []string
	for i := range o.Nodes {
		p := ports[5*i : 5*i+5]
		id := fmt.Sprintf("%s-%d", o.Name, i)
		c.Options = append(c.Options, launch.NodeOptions{
			Bin: o.Bin, ID: id, Dir: filepath.Join(o.Dir, id), DatabaseURL: o.DatabaseURL,
			Ports: launch.Ports{HTTP: p[0], Metrics: p[1], XDS: p[2], Raft: p[3], Gossip: p[4]},
		})
		join = append(join, launch.Loopback(p[4]))
	}
	for i := range c.Options {
		if o.Nodes > 1 {
			c.Options[i].Join, c.Options[i].Expect = join, o.Nodes
		}
		if o.Each != nil {
			o.Each(i, &c.Options[i])
		}
	}
	return c, nil
}

// Start starts every node that is not running, and waits until all are ready.
func (c *Cluster) Start(ctx context.Context) error {
	for i := range c.Options {
		if err := c.StartNode(i); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	for _, n := range c.Nodes {
		if err := n.WaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// StartNode starts node i unless it is running, and returns before it is ready.
func (c *Cluster) StartNode(i int) error {
	if n := c.Nodes[i]; n != nil {
		select {
		case <-n.Done():
		default:
			return nil
		}
	}
	n, err := launch.StartNode(c.Options[i])
	if err == nil {
		c.Nodes[i] = n
	}
	return err
}

// Stop stops all nodes concurrently.
func (c *Cluster) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	defer cancel()
	var group sync.WaitGroup
	for _, n := range c.Nodes {
		if n != nil {
			group.Go(func() { _ = n.Stop(ctx) }) // kills the node when the time is up
		}
	}
	group.Wait()
}

// URLs returns the REST addresses of all nodes.
func (c *Cluster) URLs() []string {
	urls := make([]string, len(c.Options))
	for i, o := range c.Options {
		urls[i] = "http://" + launch.Loopback(o.Ports.HTTP)
	}
	return urls
}

// XDS returns the addresses, host:port, that Envoys connect to.
func (c *Cluster) XDS() []string {
	addresses := make([]string, len(c.Options))
	for i, o := range c.Options {
		addresses[i] = launch.Loopback(o.Ports.XDS)
	}
	return addresses
}

// TestCluster starts a cluster that stops when the test ends. The test fails if the cluster does
// not start. If the test fails, the last lines of each node's log are added to its output.
func TestCluster(t interface {
	TB
	Failed() bool
	Logf(format string, args ...any)
}, o ClusterOptions,
) *Cluster {
	t.Helper()
	c, err := NewCluster(o)
	if err != nil {
		t.Fatalf("a cluster to test with: %v", err)
	}
	t.Cleanup(func() {
		c.Stop()
		if !t.Failed() {
			return
		}
		for _, o := range c.Options {
			log, _ := os.ReadFile(filepath.Join(o.Dir, "node.log")) // a node that never started has none
			lines := strings.Split(string(log), "\n")
			t.Logf("log of %s:\n%s", o.ID, strings.Join(lines[max(0, len(lines)-20):], "\n"))
		}
	})
	if err := c.Start(context.Background()); err != nil {
		t.Fatalf("a cluster to test with: %v", err)
	}
	return c
}
