package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// atOnce is the strategy that others are compared with.
const atOnce = "now"

// spreadEvery is the time between two looks at a rollout. Each costs the node a quarter of a millisecond.
const spreadEvery = 50 * time.Millisecond

// checkStrategy checks --strategy and --bin.
func (o *options) checkStrategy() error {
	if o.strategy == atOnce || fsm.Preset(o.strategy) == nil {
		return misuse("--strategy is %q; it must be a preset other than %s: %s", o.strategy, atOnce, strings.Join(fsm.Strategies(), ", "))
	}
	return o.checkNode()
}

// checkNode checks --bin.
func (o *options) checkNode() error {
	path, err := exec.LookPath(o.bin)
	if err != nil {
		return misuse("executable %s not found; set its path with --bin", o.bin)
	}
	o.bin = path
	return o.checkFiles()
}

// strategyRun compares rollout strategies: a real node, with its log on disk, brings new revisions to
// the same proxies, now with one strategy, now with the other.
type strategyRun struct {
	options   *options
	dir       string
	cluster   *local.Cluster
	api       *client.Client
	fixture   *fixture
	proxies   *proxySet
	connected time.Duration // until all proxies were configured
	made      int           // changes
}

// newStrategyRun starts the node and connects the proxies. close must be called even after an error.
func newStrategyRun(ctx context.Context, o *options) (r *strategyRun, err error) {
	r = &strategyRun{options: o, fixture: newFixture(1, o.clusters, o.endpoints)}
	if r.dir, err = os.MkdirTemp("", "ecpbench-"); err != nil {
		return r, fmt.Errorf("make a directory for the node: %w", err)
	}
	if r.cluster, err = local.NewCluster(local.ClusterOptions{
		Bin: o.bin, Nodes: 1, Dir: r.dir,
		// The caller's environment must not influence the result.
		Each: func(_ int, n *launch.NodeOptions) {
			n.Env = []string{"LOG_LEVEL=warn", "JWT_SECRET=", "JWT_SECRET_FILE="}
		},
	}); err != nil {
		return r, err
	}
	if err = r.cluster.Start(ctx); err != nil {
		return r, err
	}
	if r.api, err = client.New(client.Options{Servers: r.cluster.URLs()}); err != nil {
		return r, err
	}
	if err = r.putFleet(ctx); err != nil {
		return r, err
	}
	if r.proxies, err = newProxySet(o, r.cluster.Nodes[0].XDS()); err != nil {
		return r, err
	}
	began := time.Now()
	if err = r.proxies.connect(ctx, o.parallel); err != nil {
		return r, err
	}
	r.connected = time.Since(began)
	return r, r.warm(ctx)
}

func (r *strategyRun) close() {
	if r.proxies != nil {
		r.proxies.close()
	}
	if r.api != nil {
		r.api.Close()
	}
	if r.cluster != nil {
		r.cluster.Stop()
	}
	_ = os.RemoveAll(r.dir) // in the system's temporary directory
}

func (r *strategyRun) putFleet(ctx context.Context) error {
	if _, err := r.api.PutFleet(ctx, fleetName(0), wire.FleetPut{}); err != nil {
		return err
	}
	_, err := r.put(ctx, atOnce, r.fixture.clustersOf(0)...)
	return err
}

// put writes clusters as one revision and returns its number.
func (r *strategyRun) put(ctx context.Context, strategy string, clusters ...int) (uint64, error) {
	set := wire.ChangeSet{Strategy: &wire.Strategy{Preset: strategy}}
	for _, i := range clusters {
		// Its endpoints are part of it, and so of the revision.
		c := r.fixture.cluster(i)
		c.ClusterDiscoveryType, c.EdsClusterConfig = &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STATIC}, nil
		c.LoadAssignment = r.fixture.assignment(i)
		packed, err := anypb.New(c)
		if err != nil {
			return 0, fmt.Errorf("encode a cluster: %w", err)
		}
		body, err := protojson.Marshal(packed)
		if err != nil {
			return 0, fmt.Errorf("encode a cluster: %w", err)
		}
		set.Upsert = append(set.Upsert, json.RawMessage(body))
	}
	done, err := r.api.Change(ctx, fleetName(0), set, client.ChangeOptions{})
	if err != nil {
		return 0, err
	}
	return done.Revision, nil
}

// warm waits until the state has all proxies, of which a strategy chooses some, and makes the changes
// that are not measured.
func (r *strategyRun) warm(ctx context.Context) error {
	for {
		f, err := r.api.GetFleet(ctx, fleetName(0))
		if err != nil {
			return err
		}
		if f.Connected == r.options.streams && f.Stable > 0 {
			break
		}
		if err := pause(ctx, acksEvery); err != nil {
			return fmt.Errorf("%d proxies are registered of %d: %w", f.Connected, r.options.streams, err)
		}
	}
	for range warmUp {
		if _, err := r.change(ctx, r.options.strategy); err != nil {
			return err
		}
	}
	return nil
}

// measure makes the changes of a round with one strategy.
func (r *strategyRun) measure(ctx context.Context, strategy string) (s sample, err error) {
	if strategy == flooded {
		return r.measureFlooded(ctx)
	}
	s.connected = r.connected
	acks, extra := r.proxies.acks.Load(), r.proxies.extra.Load()
	carried, err := r.proxies.traffic()
	if err != nil {
		return s, err
	}
	pid := r.cluster.Nodes[0].Pid()
	start, err := readCPU(pid)
	if err != nil {
		return s, err
	}
	for range r.options.changes {
		d, err := r.change(ctx, strategy)
		if err != nil {
			return s, err
		}
		s.last = append(s.last, time.Duration(d.last.Load()))
	}
	end, err := readCPU(pid)
	if err != nil {
		return s, err
	}
	s.cpu = end.since(start)
	s.extra = r.proxies.extra.Load() - extra
	s.updates = r.proxies.acks.Load() - acks - s.extra
	now, err := r.proxies.traffic()
	s.traffic = now.since(carried)
	return s, err
}

// change changes one cluster. It returns when all proxies have accepted that and the leader knows it:
// until then the next change would take its place.
func (r *strategyRun) change(ctx context.Context, strategy string) (*delivery, error) {
	r.made++
	cluster := r.fixture.change(r.made)
	d := r.proxies.expect(r.made)
	revision, err := r.put(ctx, strategy, cluster)
	if err == nil {
		err = r.proxies.await(ctx, d.done)
	}
	if err != nil {
		return nil, fmt.Errorf("change %d, %s: %d proxies have not acknowledged it: %w", r.made, strategy, d.missing.Load(), err)
	}
	for {
		for last, err := range r.api.Rollouts(ctx, fleetName(0)) {
			switch {
			case err != nil:
				return nil, err
			case last.To != revision || last.Reason != "":
				return nil, errors.New("the rollout did not go through: " + last.Reason)
			case !last.Spread.IsZero():
				return d, nil
			}
			break
		}
		if err := pause(ctx, spreadEvery); err != nil {
			return nil, fmt.Errorf("the rollout of revision %d does not end: %w", revision, err)
		}
	}
}
