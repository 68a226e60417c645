package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/internal/launch"
)

// Options say what to run.
type Options struct {
	Nodes, Envoys int // how many processes
	// Dir has all data and logs; Reset empties it first.
	Dir   string
	Reset bool
	// PortOffset is added to every port; the ports of node i are i higher.
	PortOffset int
	// Postgres is "auto", "none" or the URL of a database.
	Postgres string
	// Bin is the path of envoy-control-plane; ecpctl is in the same directory.
	Bin string
	Out io.Writer
}

// Ports of everything but the nodes.
const (
	postgresPort = 5432
	listenerPort = 10000
	sitePort     = 10003
	// The first of the upstreams.
	upstreamPort  = 10080
	inventoryPort = 10070
	adminPort     = 9901
)

const (
	fleet        = "edge"
	startTimeout = 90 * time.Second
	stopTimeout  = 40 * time.Second
	restartWait  = 3 * time.Second
)

// cluster is what Run has started.
type cluster struct {
	Options
	ecpctl    string
	database  string
	upstreams []*launch.Process
	inventory *launch.Upstream
	postgres  *launch.Postgres
	nodes     []*launch.Node
	envoys    []*launch.Envoy
	noEnvoy   error // why there are none, if some were wanted

	// stopControl stops the control API of the subcommands. It is nil until everything has started.
	stopControl func(context.Context) error
}

// Run starts everything, applies the sample fleet unless an earlier run has done so, prints the
// addresses, and keeps everything running until ctx ends. A node that dies is started again.
func Run(ctx context.Context, o Options) error {
	c := &cluster{Options: o, ecpctl: filepath.Join(filepath.Dir(o.Bin), "ecpctl")}
	if err := c.check(); err != nil {
		return err
	}
	defer c.stop()
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	steps := []func(context.Context) error{c.startUpstreams, c.startPostgres, c.makeKeys, c.startNodes, c.writeChange}
	if c.hasSample() {
		c.say("keeping the configuration in %s; --reset starts over with the sample", c.Dir)
		steps = append(steps, c.startEnvoys, c.waitConfigured)
	} else {
		steps = append(steps, c.addServices, c.applySample, c.recordSample, c.startEnvoys, c.waitRouted)
	}
	for _, step := range steps {
		if err := step(starting); err != nil {
			if ctx.Err() != nil {
				return nil // interrupted
			}
			return err
		}
	}
	nodes := newSupervisor(c)
	if err := nodes.serveAndPrintTour(); err != nil {
		return err
	}
	ctx, stopLoad := context.WithCancel(ctx)
	var load sync.WaitGroup
	defer load.Wait()
	defer stopLoad()
	load.Go(func() { c.sendLoad(ctx, "127.0.0.1", listenerPort, "/") })
	load.Go(func() {
		c.sendLoad(ctx, sampleHost, sitePort, "/checkout", "/admin", "/search", "/", "/cart", "/", "/cart", "/")
	})
	return nodes.run(ctx)
}

// check checks the options, the programs and the ports before anything starts.
func (c *cluster) check() error {
	if c.Nodes < 1 || c.Envoys < 0 {
		return errors.New("dev: --nodes must be at least 1, and --envoys must not be negative")
	}
	if _, err := os.Stat(c.ecpctl); err != nil {
		return fmt.Errorf("dev: ecpctl is not in the same directory as %s: install both programs "+
			"by running `go install ./cmd/envoy-control-plane ./cmd/ecpctl` in a clone", c.Bin)
	}
	if c.Envoys > 0 {
		switch _, err := launch.FindEnvoy(); {
		case errors.Is(err, launch.ErrNoEnvoy):
			c.Envoys, c.noEnvoy = 0, err
		case err != nil:
			return fmt.Errorf("dev: %w", err)
		}
	}
	if taken := c.takenPorts(); len(taken) > 0 {
		return fmt.Errorf("dev: another program is listening on port %s: use different ports with --port-offset 1000 (or make run DEV_FLAGS='--port-offset 1000')",
			strings.Join(taken, ", "))
	}
	if c.Reset {
		if err := os.RemoveAll(c.Dir); err != nil {
			return fmt.Errorf("dev: --reset: %w", err)
		}
	}
	dir, err := filepath.Abs(c.Dir)
	if err != nil {
		return fmt.Errorf("dev: %w", err)
	}
	c.Dir = dir
	if _, err := os.Stat(filepath.Join(c.Dir, nodeID(c.countNodes()))); err == nil {
		return fmt.Errorf("dev: %s contains the data of a cluster with more than %d nodes: use --reset, another --dir, or more --nodes", c.Dir, c.Nodes)
	}
	return os.MkdirAll(c.Dir, 0o750)
}

// takenPorts returns the needed ports on which another program listens.
func (c *cluster) takenPorts() []string {
	var ports []int
	for i := range upstreams {
		ports = append(ports, c.port(upstreamPort)+i)
	}
	ports = append(ports, c.port(inventoryPort))
	for i := range c.countNodes() {
		ports = append(ports, c.nodePorts(i)...)
	}
	for i := range c.Envoys {
		ports = append(ports, c.port(adminPort)+i)
	}
	if c.Envoys > 0 {
		ports = append(ports, c.port(listenerPort), c.port(sitePort))
	}
	return portsInUse(ports)
}

func (c *cluster) nodePorts(i int) []int {
	p := launch.PortsAt(c.PortOffset + i)
	return []int{p.HTTP, p.Metrics, p.XDS, p.Raft, p.Gossip}
}

func portsInUse(ports []int) []string {
	var taken []string
	for _, port := range ports {
		if inUse(port) {
			taken = append(taken, strconv.Itoa(port))
		}
	}
	return taken
}

func inUse(port int) bool {
	ln, err := net.Listen("tcp", launch.Loopback(port))
	if err == nil {
		_ = ln.Close()
	}
	return errors.Is(err, syscall.EADDRINUSE)
}

func (c *cluster) say(format string, args ...any) { fmt.Fprintf(c.Out, format+"\n", args...) }

func (c *cluster) port(base int) int { return base + c.PortOffset }

// stop stops everything: the Envoys first, then the nodes, then the database.
func (c *cluster) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	var problem error
	if c.stopControl != nil {
		problem = c.stopControl(ctx) // first, so that no node is added while the others stop
	}
	c.say("stopping ...")
	var group errgroup.Group
	for _, e := range c.envoys {
		group.Go(func() error { return e.Stop(ctx) })
	}
	problem = errors.Join(problem, group.Wait())
	for _, n := range c.nodes {
		group.Go(func() error { return n.Stop(ctx) })
	}
	problem = errors.Join(problem, group.Wait())
	if c.postgres != nil {
		problem = errors.Join(problem, c.postgres.Stop(ctx))
	}
	for _, u := range c.upstreams {
		select {
		case <-u.Done(): // somebody has tried the tour
		default:
			problem = errors.Join(problem, u.Stop(ctx))
		}
	}
	if c.inventory != nil {
		problem = errors.Join(problem, c.inventory.Stop(ctx))
	}
	if problem != nil {
		c.say("while stopping: %v", problem)
	}
}
