package threenodes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/org/envoy-control-plane/internal/launch"
)

// Members is how many processes a cluster has.
const Members = 3

// RequestTimeout is how long a request, or the start of a cluster, may take.
const RequestTimeout = 30 * time.Second

// Kinds of clusters.
const (
	ECP  = "ecp"
	Etcd = "etcd"
	// EtcdJSON is etcd with clients that use its JSON gateway.
	EtcdJSON = "etcd-json"
)

// Options of a cluster.
type Options struct {
	// Kind is ECP, Etcd or EtcdJSON, Bin its program.
	Kind, Bin string
	// Dir is for the members' data and logs.
	Dir string
	// Args are more flags for envoy-control-plane.
	Args []string
	// CountSyncs makes strace count the calls of fdatasync and fsync.
	CountSyncs bool
	// Authenticate makes envoy-control-plane require tokens. Each writer has its own.
	Authenticate bool
}

// Cluster is a cluster of three processes.
type Cluster struct {
	o     Options
	kind  kind
	ports [Members]launch.Ports

	mu      sync.Mutex
	members [Members]*launch.Process
}

// kind is what differs between the kinds of clusters.
type kind interface {
	// start starts member i; under is a program that runs it, with its arguments.
	start(c *Cluster, i int, under []string) (*launch.Process, error)
	// ready reports why member i cannot serve yet.
	ready(ctx context.Context, c *Cluster, i int) error
	// leaderMetric names a metric that is 1 on the leader, electionsMetric one that
	// grows with each election.
	leaderMetric() string
	electionsMetric() string
	writer(key string, addresses [Members]string) Writer
	// address is for the clients of member i, metrics the URL of its metrics.
	address(c *Cluster, i int) string
	metrics(c *Cluster, i int) string
}

// New makes a cluster without starting it.
func New(o Options) (*Cluster, error) {
	c := &Cluster{o: o}
	switch o.Kind {
	case ECP:
		c.kind = newECP(o.Authenticate)
	case Etcd:
		c.kind = etcd{}
	case EtcdJSON:
		c.kind = etcdJSON{}
	default:
		return nil, fmt.Errorf("there is no cluster of kind %q", o.Kind)
	}
	free, err := launch.FreePorts(5 * Members)
	if err != nil {
		return nil, err
	}
	for i := range c.ports {
		p := free[5*i:]
		c.ports[i] = launch.Ports{HTTP: p[0], Metrics: p[1], XDS: p[2], Raft: p[3], Gossip: p[4]}
	}
	return c, nil
}

func (c *Cluster) id(i int) string { return "node-" + strconv.Itoa(i+1) }

func (c *Cluster) dir(i int) string { return filepath.Join(c.o.Dir, c.id(i)) }

// Start starts all members and waits until they are ready.
func (c *Cluster) Start(ctx context.Context) error {
	for i := range Members {
		if err := c.Begin(i); err != nil {
			return errors.Join(err, c.Stop())
		}
	}
	if err := c.Ready(ctx); err != nil {
		return errors.Join(err, c.Stop())
	}
	return nil
}

// Begin starts one member.
func (c *Cluster) Begin(i int) error {
	var under []string
	if c.o.CountSyncs {
		under = countSyncs(c.syncFile(i))
	}
	p, err := c.kind.start(c, i, under)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members[i] = p
	return nil
}

func (c *Cluster) member(i int) *launch.Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members[i]
}

// Ready waits until all members serve and one of them is the leader.
func (c *Cluster) Ready(ctx context.Context) error {
	for i := range Members {
		if err := c.await(ctx, func() error { return c.kind.ready(ctx, c, i) }); err != nil {
			return fmt.Errorf("%s %s is not ready: %w", c.o.Kind, c.id(i), err)
		}
	}
	return c.await(ctx, func() error {
		_, err := c.Leader(ctx)
		return err
	})
}

// await calls f until it returns no error.
func (c *Cluster) await(ctx context.Context, f func() error) error {
	for {
		err := f()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// Kill kills a member with SIGKILL.
func (c *Cluster) Kill(i int) { c.member(i).Kill() }

// Signal sends a member a signal.
func (c *Cluster) Signal(i int, s os.Signal) error { return c.member(i).Signal(s) }

// Ended waits until a member has ended.
func (c *Cluster) Ended(i int) { <-c.member(i).Done() }

// PID is the process id of a member.
func (c *Cluster) PID(i int) int { return c.member(i).Pid() }

// Stop ends all members.
func (c *Cluster) Stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var errs []error
	for i := range Members {
		if p := c.member(i); p != nil {
			errs = append(errs, p.Stop(ctx))
		}
	}
	return errors.Join(errs...)
}

// Leader returns the leader.
func (c *Cluster) Leader(ctx context.Context) (int, error) {
	for i := range Members {
		if leads, err := c.Metric(ctx, i, c.kind.leaderMetric()); err == nil && leads > 0 {
			return i, nil
		}
	}
	return 0, errors.New("there is no leader")
}

// Elections returns a number that grows with each election.
func (c *Cluster) Elections(ctx context.Context) (most float64, err error) {
	for i := range Members {
		n, err := c.Metric(ctx, i, c.kind.electionsMetric())
		if err != nil {
			return 0, err
		}
		most = max(most, n)
	}
	return most, nil
}

// Writer makes a client that writes one key. Only one goroutine may use it.
func (c *Cluster) Writer(key string) Writer {
	var addresses [Members]string
	for i := range addresses {
		addresses[i] = c.kind.address(c, i)
	}
	return c.kind.writer(key, addresses)
}

// A Writer writes one key and has its own connection to each member.
type Writer interface {
	// Put writes a value through a member; nil means that it was acknowledged.
	Put(ctx context.Context, member int, value []byte) error
	Close()
}

// URL is the address of the REST API of a member of envoy-control-plane.
func (c *Cluster) URL(i int) string { return "http://" + launch.Loopback(c.ports[i].HTTP) }

// XDS is where proxies connect to it.
func (c *Cluster) XDS(i int) string { return launch.Loopback(c.ports[i].XDS) }

// Metric reads a gauge or counter from a member. Of several with different labels it reads one.
func (c *Cluster) Metric(ctx context.Context, i int, name string) (value float64, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.kind.metrics(c, i), http.NoBody)
	if err != nil {
		return 0, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, fmt.Errorf("read metrics of %s: %w", c.id(i), err)
	}
	defer func() { err = errors.Join(err, resp.Body.Close()) }()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(resp.Body)
	if err != nil {
		return 0, fmt.Errorf("read metrics of %s: %w", c.id(i), err)
	}
	for _, m := range families[name].GetMetric() {
		// One of the two is unset and 0.
		return m.GetGauge().GetValue() + m.GetCounter().GetValue(), nil
	}
	return 0, fmt.Errorf("%s has no metric %s", c.id(i), name)
}
