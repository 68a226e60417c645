package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// clusterOptions are the flags of write and failover.
type clusterOptions struct {
	servers []string
	ecp     string // path of envoy-control-plane
	etcd    string
	release string // directory with the binaries of another version
	dir     string
	ecpArgs []string
	rounds  int
	timeout time.Duration
	output  string
	clients int
	size    int

	lasting time.Duration // write
	rate    int
	busy    int
	syncs   bool
	auth    bool

	kills   int // failover
	orderly bool
	paused  time.Duration
}

func (o *clusterOptions) addFlags(f *pflag.FlagSet, rounds int) {
	o.addCluster(f, rounds)
	f.StringSliceVar(&o.servers, "servers", []string{threenodes.Etcd, threenodes.ECP}, "clusters to measure; ratios require etcd or etcd-json")
	f.StringVar(&o.etcd, "etcd", "etcd", "path to the etcd binary")
	f.StringVar(&o.release, "release", "", releaseUsage)
	f.StringSliceVar(&o.ecpArgs, "serve-args", nil, "additional flags for envoy-control-plane serve")
}

// addCluster adds the flags that do not need another kind of cluster.
func (o *clusterOptions) addCluster(f *pflag.FlagSet, rounds int) {
	f.StringVar(&o.ecp, "bin", siblingProgram("envoy-control-plane"), "path to the envoy-control-plane binary")
	f.StringVar(&o.dir, "dir", "", "`DIR` for temporary data, on the disk to be measured (default: the system's temporary directory)")
	f.IntVar(&o.rounds, "rounds", rounds, "number of times to measure each cluster")
	f.DurationVar(&o.timeout, "timeout", time.Hour, "time limit for the whole run")
	f.StringVarP(&o.output, "output", "o", "table", "output format: table or json")
}

// siblingProgram returns the path of a program in the directory of this one, or
// just its name if it is not there.
func siblingProgram(name string) string {
	if self, err := os.Executable(); err == nil {
		path := filepath.Join(filepath.Dir(self), name)
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return name
}

func (o *clusterOptions) check() error {
	if err := checkNames(o.servers, []string{threenodes.Etcd, threenodes.EtcdJSON, threenodes.ECP}); err != nil {
		return err
	}
	if o.release != "" {
		o.servers = []string{release, threenodes.ECP}
	}
	for _, n := range []struct {
		flag         string
		value, least int
	}{{"rounds", o.rounds, 1}, {"clients", o.clients, 1}, {"size", o.size, 0}, {"rate", o.rate, 0}, {"busy", o.busy, 0}} {
		if n.value < n.least {
			return misuse("--%s is %d; it must be at least %d", n.flag, n.value, n.least)
		}
	}
	if o.output != "table" && o.output != "json" {
		return misuse("--output is %q; it must be table or json", o.output)
	}
	if o.timeout <= 0 || o.lasting <= 0 {
		return misuse("--timeout and --for must be positive")
	}
	for _, name := range o.servers {
		if _, err := o.program(name); err != nil {
			return misuse("%v; --servers selects what to measure", err)
		}
	}
	return nil
}

// buildRelease replaces a commit hash in --release with the directory of that commit's binaries.
func (o *clusterOptions) buildRelease(ctx context.Context) error {
	_, err := os.Stat(o.release)
	isHash := len(o.release) >= 7 && strings.Trim(o.release, "0123456789abcdef") == ""
	if isHash && errors.Is(err, os.ErrNotExist) {
		if o.release, err = local.Released(ctx, o.release); err != nil {
			return misuse("--release: %v", err)
		}
	}
	return nil
}

// program returns the path of the program that a kind of cluster runs.
func (o *clusterOptions) program(kind string) (string, error) {
	name := o.ecp
	switch kind {
	case threenodes.Etcd, threenodes.EtcdJSON:
		name = o.etcd
	case release:
		name = filepath.Join(o.release, "envoy-control-plane")
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("executable %s not found", name)
	}
	return filepath.Abs(path)
}

// ClusterSetup tells how write or failover measured.
type ClusterSetup struct {
	Clients int     `json:"clients,omitempty"`
	Size    int     `json:"size,omitempty"` // bytes per value
	Seconds float64 `json:"seconds,omitempty"`
	Offered int     `json:"offered,omitempty"` // writes per second
	Busy    int     `json:"busy,omitempty"`    // processes that use a core each
	Kills   int     `json:"kills,omitempty"`
	Orderly bool    `json:"orderly,omitempty"` // SIGTERM
	Paused  float64 `json:"paused,omitempty"`  // seconds of SIGSTOP
	// Of sources.
	Services  int `json:"services,omitempty"`
	Instances int `json:"instances,omitempty"` // of each service
	Churn     int `json:"churn,omitempty"`     // services that change per second
	Proxies   int `json:"proxies,omitempty"`
	// Of routes --kubernetes.
	Routes    int  `json:"routes,omitempty"`
	Samples   int  `json:"samples,omitempty"`
	Ingresses bool `json:"ingresses,omitempty"`
	// Of sites and site-api.
	OneNode bool   `json:"one_node,omitempty"`
	Fleet   string `json:"fleet,omitempty"`
	Direct  bool   `json:"direct,omitempty"` // through REST instead of ecpctl
	// Of cluster, which also sets Proxies and Instances.
	Nodes         int `json:"nodes,omitempty"`
	FleetProxies  int `json:"fleet_proxies,omitempty"`
	FleetClusters int `json:"fleet_clusters,omitempty"`
	// Of api, which also sets those of cluster.
	Requests       int     `json:"requests,omitempty"` // per second
	MetricsSeconds float64 `json:"metrics_seconds,omitempty"`
	ProxyNice      int     `json:"proxy_nice,omitempty"`
	RoundRobin     bool    `json:"round_robin,omitempty"`
	LoopingPercent float64 `json:"looping_percent,omitempty"`
	LoopSeconds    float64 `json:"loop_seconds,omitempty"`
	// SyncMicros is how long a write of 4 KiB with its fdatasync takes.
	SyncMicros float64 `json:"sync_us"`
}

func (s *ClusterSetup) head(text *strings.Builder) {
	switch {
	case s.Nodes > 0:
		fmt.Fprintf(text, ": %d nodes on loopback with mTLS and Postgres, fleets of %d proxies with %d clusters of %d endpoints",
			s.Nodes, s.FleetProxies, s.FleetClusters, s.Instances)
	case s.OneNode:
		text.WriteString(": one node on loopback")
	default:
		text.WriteString(": three members on loopback")
	}
	for _, part := range []struct {
		there  bool
		format string
		value  any
	}{
		{s.Direct, ", changes through %s", "REST"},
		{s.Fleet != "", ", a %s fleet", s.Fleet},
		{s.Services > 0, ", %d services", s.Services},
		{s.Services > 0, " of %d endpoints", s.Instances},
		{s.Services > 0, ", %d changes a second", s.Churn},
		{s.Services > 0, ", %d proxies", s.Proxies},
		{s.Routes > 0 && !s.Ingresses, ", %d HTTPRoutes in Kubernetes", s.Routes},
		{s.Ingresses, ", %d Ingresses in Kubernetes", s.Routes},
		{s.Routes > 0, ", %d of them sampled", s.Samples},
		{s.Clients > 0, ", %d clients", s.Clients},
		{s.Size > 0, ", values of %d bytes", s.Size},
		{s.Offered > 0, ", %d writes a second", s.Offered},
		{s.Requests > 0, ", %d requests a second", s.Requests},
		{s.MetricsSeconds > 0, ", proxy metrics every %g s", s.MetricsSeconds},
		{s.ProxyNice > 0, ", proxies at nice %d", s.ProxyNice},
		{s.RoundRobin, ", round robin over %d nodes", s.Nodes},
		{s.LoopingPercent > 0, ", with and without %g%% of the proxies restarting", s.LoopingPercent},
		{s.LoopingPercent > 0, " every %g s", s.LoopSeconds},
		{s.Busy > 0, ", %d busy processes beside", s.Busy},
		{s.Paused > 0, ", %d pauses (SIGSTOP) of the leader", s.Kills},
		{s.Paused > 0, " for %g s", s.Paused},
		{s.Kills > 0 && !s.Orderly && s.Paused == 0, ", %d kills (-9) of the leader", s.Kills},
		{s.Kills > 0 && s.Orderly, ", %d stops (SIGTERM) of the leader", s.Kills},
		{s.Seconds > 0, ", %.0f s", s.Seconds},
		{true, ", an fdatasync of 4 KiB takes %.0f us", s.SyncMicros},
	} {
		if part.there {
			fmt.Fprintf(text, part.format, part.value)
		}
	}
}

// clusterRun is one run of write or failover.
type clusterRun struct {
	*clusterOptions
	app    *app
	dir    string
	result *result
}

// measureClusters prepares a run, lets measure add the servers to its result,
// and prints that.
func (a *app) measureClusters(
	ctx context.Context, benchmark string, o *clusterOptions, setup ClusterSetup, measure func(context.Context, *clusterRun) error,
) (err error) {
	a.started = true
	ctx, cancel := context.WithTimeoutCause(ctx, o.timeout, errTimeout)
	defer cancel()
	dir, err := os.MkdirTemp(o.dir, "ecpbench-")
	if err != nil {
		return fmt.Errorf("make a directory for the clusters: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	sync, err := threenodes.SyncTime(dir)
	if err != nil {
		return fmt.Errorf("measure an fdatasync: %w", err)
	}
	setup.SyncMicros = micros(sync)
	r := &clusterRun{clusterOptions: o, app: a, dir: dir, result: &result{
		Benchmark: benchmark, ClusterSetup: &setup, Rounds: o.rounds, CPUs: runtime.NumCPU(), Go: runtime.Version(),
	}}
	if err := measure(ctx, r); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = errors.Join(cause, err)
		}
		return err
	}
	r.result.compare(threenodes.EtcdJSON) // the last baseline that was measured counts
	r.result.compare(threenodes.Etcd)
	r.result.compare(release)
	return r.result.write(a.out, o.output)
}

// clusterRounds measures a new cluster of each kind in every round.
func clusterRounds[S any](
	ctx context.Context, r *clusterRun, measure func(context.Context, *threenodes.Cluster) (S, error), progress func(S) string,
) (map[string][]S, error) {
	return runRounds(r.app, r.rounds, r.servers, func(kind string) (S, error) {
		return withCluster(ctx, r, kind, false, measure)
	}, progress)
}

// withCluster runs f on a new cluster.
func withCluster[S any](
	ctx context.Context, r *clusterRun, kind string, countSyncs bool, f func(context.Context, *threenodes.Cluster) (S, error),
) (s S, err error) {
	bin, err := r.program(kind)
	if err != nil {
		return s, err
	}
	dir, err := os.MkdirTemp(r.dir, kind+"-")
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if kind == release {
		kind = threenodes.ECP
	}
	c, err := threenodes.New(threenodes.Options{
		Kind: kind, Bin: bin, Dir: dir, Args: r.ecpArgs, CountSyncs: countSyncs, Authenticate: r.auth,
	})
	if err != nil {
		return s, err
	}
	starting, cancel := context.WithTimeout(ctx, threenodes.RequestTimeout)
	defer cancel()
	if err := c.Start(starting); err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	return f(ctx, c)
}
