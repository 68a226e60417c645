package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// concurrentFleets is how many fleets are written or polled at the same time.
const concurrentFleets = 8

// scaleCluster is the processes of one size of the cluster benchmark, and their configuration.
type scaleCluster struct {
	kind     string // threenodes.ECP, release or withLoops
	members  int
	load     options
	postgres *launch.Postgres
	nodes    *local.Cluster
	clients  []*child
	api      *client.Client
	// smallFleet is the client process of the small-fleet phase, or nil.
	smallFleet *child

	fixture   *fixture
	markers   markers  // written last, to every fleet
	revisions []uint64 // written last, by fleet
}

// start starts all processes and writes the configuration. No proxy connects yet. The caller must
// call stop even after an error.
func (c *scaleCluster) start(ctx context.Context, r *clusterRun, processes int) (err error) {
	bin, err := r.program(c.kind)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(r.dir, "cluster-")
	if err != nil {
		return err
	}
	if c.load.authorities, err = makeAuthorities(); err != nil {
		return err
	}
	if c.postgres, err = launch.StartPostgres(ctx, launch.PostgresOptions{}); err != nil {
		return err
	}
	if c.nodes, err = local.NewCluster(local.ClusterOptions{
		Bin: bin, Nodes: c.members, Dir: dir, DatabaseURL: c.postgres.URL,
	}); err != nil {
		return err
	}
	for i := range c.nodes.Options {
		if err := configureNode(&c.nodes.Options[i], c.load.authorities, r.ecpArgs); err != nil {
			return err
		}
	}
	if err := c.nodes.Start(ctx); err != nil {
		return err
	}
	if c.api, err = client.New(client.Options{Servers: c.nodes.URLs(), RetryFor: r.timeout}); err != nil {
		return err
	}
	for i := range processes {
		process, err := c.startClients(ctx, r.app, &c.load, i, processes)
		if err != nil {
			return err
		}
		c.clients = append(c.clients, process)
	}
	return c.putFleets(ctx)
}

// startClients starts one of several client processes.
func (c *scaleCluster) startClients(ctx context.Context, a *app, o *options, process, processes int) (*child, error) {
	args := append([]string{
		"clients", "--process", strconv.Itoa(process), "--processes", strconv.Itoa(processes),
		"--streams", strconv.Itoa(o.streams), "--parallel", strconv.Itoa(o.parallel), "--authorities", o.authorities,
		"--fleets", strconv.Itoa(o.fleets), "--clusters", strconv.Itoa(o.clusters), "--metrics-interval", o.metrics.String(),
		"--round-robin=" + strconv.FormatBool(o.roundRobin),
		"--looping", strconv.Itoa(o.loops.perFleet), "--loop-uptime", o.loops.uptime.String(),
	}, c.nodes.XDS()...)
	if o.nice == 0 {
		return startChild(ctx, a.err, args...)
	}
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	// Linux keeps a nice value for each thread, so it must be set before Go starts any.
	child, err := startProgram(ctx, "nice", a.err, append([]string{"-n", strconv.Itoa(o.nice), self}, args...))
	if err != nil {
		return nil, fmt.Errorf("run the proxies with nice: %w", err)
	}
	return child, nil
}

// configureNode issues a node's certificate and requires mTLS from nodes and proxies.
func configureNode(n *launch.NodeOptions, authorities string, args []string) error {
	ca, err := pki.Open(authorities, pki.Nodes)
	if err != nil {
		return err
	}
	pair, err := ca.Issue(pki.Request{Who: spiffe.Name{Node: n.ID}, For: certificateLife})
	if err != nil {
		return err
	}
	own := filepath.Join(authorities, n.ID)
	// The caller's environment must not influence the result.
	n.Env = []string{"LOG_LEVEL=warn", "JWT_SECRET=", "JWT_SECRET_FILE="}
	n.Args = slices.Concat([]string{
		"--peer-tls", "only", "--peer-cert", own + ".crt", "--peer-key", own + ".key",
		"--peer-ca", filepath.Join(authorities, pki.Nodes+".crt"),
		"--xds-tls", "only", "--xds-client-ca", filepath.Join(authorities, pki.Proxies+".crt"),
	}, args)
	return pair.Write(own)
}

func (c *scaleCluster) stop(ctx context.Context) (err error) {
	if c.api != nil {
		c.api.Close()
	}
	if c.nodes != nil {
		for _, n := range c.nodes.Nodes {
			if n != nil {
				n.Kill() // there is no node left to drain to
			}
		}
	}
	for _, process := range c.clients {
		process.stop()
	}
	if c.smallFleet != nil {
		c.smallFleet.stop()
	}
	if c.postgres != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		err = c.postgres.Stop(ctx)
	}
	return errors.Join(err, os.RemoveAll(c.load.authorities))
}

func (c *scaleCluster) eachFleet(ctx context.Context, f func(ctx context.Context, fleet int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentFleets)
	for fleet := range c.load.fleets {
		group.Go(func() error { return f(ctx, fleet) })
	}
	return group.Wait()
}

func (c *scaleCluster) putFleets(ctx context.Context) error {
	fleets := c.load.fleets + 1 // leaves room for the small fleet
	c.fixture = newFixture(fleets, c.load.clusters, c.load.endpoints)
	c.revisions = make([]uint64, fleets)
	return c.eachFleet(ctx, c.putFleet)
}

func (c *scaleCluster) putFleet(ctx context.Context, fleet int) error {
	if _, err := c.api.PutFleet(ctx, fleetName(fleet), wire.FleetPut{}); err != nil {
		return err
	}
	for _, i := range c.fixture.clustersOf(fleet) {
		if err := c.putEndpoints(ctx, i); err != nil {
			return err
		}
	}
	return c.putClusters(ctx, fleet, &wire.Strategy{Preset: atOnce}, c.fixture.clustersOf(fleet)...)
}

func (c *scaleCluster) putEndpoints(ctx context.Context, i int) error {
	c.fixture.changes[i] = c.markers.Endpoints
	body, err := protojson.Marshal(c.fixture.assignment(i))
	if err != nil {
		return fmt.Errorf("encode endpoints: %w", err)
	}
	_, err = c.api.PutEndpoints(ctx, clusterName(i), body)
	return err
}

func (c *scaleCluster) putClusters(ctx context.Context, fleet int, strategy *wire.Strategy, clusters ...int) error {
	set := wire.ChangeSet{Strategy: strategy}
	for _, i := range clusters {
		cluster := c.fixture.cluster(i)
		cluster.AltStatName = marker(c.markers.Cluster)
		packed, err := anypb.New(cluster)
		if err != nil {
			return fmt.Errorf("encode a cluster: %w", err)
		}
		body, err := protojson.Marshal(packed)
		if err != nil {
			return fmt.Errorf("encode a cluster: %w", err)
		}
		set.Upsert = append(set.Upsert, body)
	}
	done, err := c.api.Change(ctx, fleetName(fleet), set, client.ChangeOptions{})
	if err == nil {
		c.revisions[fleet] = done.Revision
	}
	return err
}

// changeEndpoints changes the endpoints of every fleet's first cluster.
func (c *scaleCluster) changeEndpoints(ctx context.Context) error {
	c.markers.Endpoints++
	return c.eachFleet(ctx, func(ctx context.Context, fleet int) error { return c.putEndpoints(ctx, fleet*c.load.clusters) })
}

// startRollouts changes every fleet's first cluster with a staged rollout.
func (c *scaleCluster) startRollouts(ctx context.Context, bake time.Duration) error {
	c.markers.Cluster++
	staged := &wire.Strategy{
		Steps: []wire.StrategyStep{{Proxies: 1, Bake: bake.String()}, {Percent: 10}, {Percent: 50}, {Percent: 100}},
		Bake:  bake.String(),
	}
	return c.eachFleet(ctx, func(ctx context.Context, fleet int) error {
		return c.putClusters(ctx, fleet, staged, fleet*c.load.clusters)
	})
}

// tell sends a command to every client process.
func (c *scaleCluster) tell(line command) error {
	for _, process := range c.clients {
		if _, err := process.do(line); err != nil {
			return err
		}
	}
	return nil
}

// leader returns the position of the leader in nodes, and its term.
func (c *scaleCluster) leader(ctx context.Context) (node int, term uint64, err error) {
	err = poll(ctx, func() (string, error) {
		status, err := c.api.Cluster(ctx)
		if err != nil {
			return "", err
		}
		term = status.Term
		if node = slices.IndexFunc(c.nodes.Nodes, func(n *launch.Node) bool { return n.ID == status.Leader }); node < 0 {
			return "there is no leader", nil
		}
		return "", nil
	})
	return node, term, err
}

// usedCPU returns the CPU time of the nodes and of the client processes. The former includes all
// child processes that have exited, so that differences include the nodes that stopped meanwhile.
func (c *scaleCluster) usedCPU() (nodes, clients time.Duration, err error) {
	var exited unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_CHILDREN, &exited); err != nil {
		return 0, 0, fmt.Errorf("read CPU time: %w", err)
	}
	nodes = time.Duration(exited.Utime.Nano() + exited.Stime.Nano())
	for _, n := range c.running() {
		used, failed := readCPU(n.Pid())
		nodes, err = nodes+used.total(), errors.Join(err, failed)
	}
	for _, process := range c.clients {
		used, failed := readCPU(process.cmd.Process.Pid)
		clients, err = clients+used.total(), errors.Join(err, failed)
	}
	return nodes, clients, err
}

// usedMemory returns the sum of the nodes' resident memory, and the highest peak of one node.
func (c *scaleCluster) usedMemory() (all memory, err error) {
	for _, n := range c.running() {
		m, failed := readMemory(n.Pid())
		all, err = memory{all.resident + m.resident, max(all.peak, m.peak)}, errors.Join(err, failed)
	}
	return all, err
}

func (c *scaleCluster) running() (nodes []*launch.Node) {
	for _, n := range c.nodes.Nodes {
		select {
		case <-n.Done():
		default:
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// pollEvery is the time between two checks for convergence.
const pollEvery = 100 * time.Millisecond

// poll calls check until it has nothing to wait for. If the context ends first, the error says what
// was still missing.
func poll(ctx context.Context, check func() (waitingFor string, err error)) error {
	for last := "no response"; ; {
		waitingFor, err := check()
		switch {
		case err == nil && waitingFor == "":
			return nil
		case err == nil:
			last = waitingFor
		case ctx.Err() == nil:
			return err
		}
		if err := pause(ctx, pollEvery); err != nil {
			return fmt.Errorf("%w: %s", err, last)
		}
	}
}
