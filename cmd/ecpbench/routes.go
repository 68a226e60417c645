package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
)

const (
	// probePause is the time between requests that look for a change.
	probePause = 2 * time.Millisecond
	// routePause lets the nodes and Envoy finish one change before the next.
	routePause = 300 * time.Millisecond
)

type routesOptions struct {
	clusterOptions
	httpRoutesOptions

	kubernetes bool
	envoy      string
	hostnames  []int
	changes    int
	backends   int
	fleets     int
	https      bool
	statistics bool
}

func (a *app) routesCommand() *cobra.Command {
	o := &routesOptions{}
	cmd := &cobra.Command{
		Use:   "routes",
		Short: "Measure how long a route change takes to reach a real Envoy",
		Long: `routes starts a three-node cluster and one Envoy, and configures many hostnames with one route
each. It then changes one route at a time, and measures the time from submitting the change until
Envoy serves it.

Each change is sent as one HTTPRoute and, on another cluster, as a minimal raw route configuration
with all hostnames. Ratios are relative to the raw change, or with --release to the same
HTTPRoute on another version. All traffic stays on 127.0.0.1.

With --kubernetes, it creates HTTPRoutes one by one through a real Kubernetes API server, each with
its own hostname, and measures the time until each is served. Background requests go to the routes
that exist. It compares gateway-controller, three nodes and Envoy with Traefik, on the same sample:
ten evenly spaced batches of routes, each route created while the gateway is idle. Traefik gets the
routes between the batches while it is stopped. This needs a checkout, from which it installs the
servers, and root or user namespaces: all traffic stays in a new network namespace.`,
		Example: `  ecpbench routes
  ecpbench routes --hostnames 100,1000,10000 --changes 50
  ecpbench routes --kubernetes
  ecpbench routes --kubernetes --only-samples --samples 50
  ecpbench routes --kubernetes --ingresses --samples 20`,
		Args: cobra.NoArgs,
	}
	f := cmd.Flags()
	o.addCluster(f, 1)
	f.StringVar(&o.envoy, "envoy", "", "path to the Envoy binary (default: $ENVOY_BIN, the one that make installs, or envoy in the PATH)")
	f.IntSliceVar(&o.hostnames, "hostnames", []int{500, 5000}, "numbers of hostnames to measure")
	f.IntVar(&o.changes, "changes", 20, "number of changes per round")
	f.IntVar(&o.backends, "backends", 1, "number of addresses of the shared backend; with more than one, documents generate a retry policy")
	f.BoolVar(&o.statistics, "route-metrics", true, "whether the documents generate route statistics")
	f.IntVar(&o.fleets, "fleets", 1, "number of fleets that get the hostnames and the changes; only the first has an Envoy, and is timed")
	f.BoolVar(&o.https, "https", false, "with --release: give each hostname its own certificate, and add a hostname with each change")
	f.StringVar(&o.release, "release", "", releaseUsage)
	f.BoolVar(&o.kubernetes, "kubernetes", false, "create HTTPRoutes through a Kubernetes API server instead")
	f.StringSliceVar(&o.gateways, "servers", []string{traefikName, threenodes.ECP}, "with --kubernetes: gateways to measure; ratios require traefik")
	f.IntVar(&o.routes, "routes", 3000, "with --kubernetes: number of HTTPRoutes")
	f.IntVar(&o.samples, "samples", 200, "with --kubernetes: number of routes that all gateways are compared on")
	f.BoolVar(&o.onlySamples, "only-samples", false, "with --kubernetes: measure only the sample for ecp too")
	f.BoolVar(&o.ingresses, "ingresses", false, "with --kubernetes: create Ingresses instead, and sample only the last ones")
	for _, name := range []string{"hostnames", "changes", "backends", "fleets", "https", "release"} {
		cmd.MarkFlagsMutuallyExclusive("kubernetes", name)
	}
	o.servers, o.clients, o.lasting = []string{threenodes.ECP}, 1, time.Second
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := o.check(); err != nil {
			return err
		}
		if o.kubernetes && !o.ingresses && f.Changed("route-metrics") {
			return misuse("with --kubernetes, --route-metrics requires --ingresses")
		}
		if o.kubernetes {
			return a.routesInKubernetes(cmd.Context(), o)
		}
		for _, name := range []string{"servers", "routes", "samples", "only-samples", "ingresses"} {
			if f.Changed(name) {
				return misuse("--%s requires --kubernetes", name)
			}
		}
		return a.measureClusters(cmd.Context(), "routes", &o.clusterOptions, ClusterSetup{}, o.measure)
	}
	return cmd
}

func (a *app) routesInKubernetes(ctx context.Context, o *routesOptions) error {
	a.started = true
	tools, err := findKubernetesTools(ctx, slices.Contains(o.gateways, traefikName))
	if err != nil {
		return err
	}
	backend, err := isolate()
	if err != nil {
		return err
	}
	defer func() { _ = backend.Stop(ctx) }() // the result is complete
	setup := ClusterSetup{Routes: o.routes, Samples: o.samples, Ingresses: o.ingresses}
	return a.measureClusters(ctx, "routes", &o.clusterOptions, setup, func(ctx context.Context, r *clusterRun) error {
		return o.measureKubernetes(ctx, r, tools)
	})
}

func (o *routesOptions) check() (err error) {
	for _, n := range o.hostnames {
		if n < 1 {
			return misuse("--hostnames includes %d; each number must be at least 1", n)
		}
	}
	if o.changes < 1 || o.backends < 1 || o.fleets < 1 {
		return misuse("--changes, --backends and --fleets must be at least 1")
	}
	if o.https && o.release == "" {
		return misuse("--https requires --release, because the raw baseline has no certificates")
	}
	if err := o.httpRoutesOptions.check(); err != nil {
		return err
	}
	if o.envoy == "" {
		o.envoy, err = launch.FindEnvoy()
	} else {
		o.envoy, err = exec.LookPath(o.envoy)
	}
	if err != nil {
		return misuse("%v; --envoy selects the binary", err)
	}
	return o.clusterOptions.check()
}

// routeSample is the result of one round. CPU times are sums over all changes.
type routeSample struct {
	accepted, served  []time.Duration
	nodeCPU, envoyCPU time.Duration
	initial           time.Duration
	leader, follower  memory
	written           uint64 // bytes, by a follower during the changes
	revisions         int
}

func (o *routesOptions) measure(ctx context.Context, r *clusterRun) error {
	const raw, documents = "raw", "documents"
	baseline := raw
	if o.release != "" {
		baseline = release
	}
	kinds := map[string]string{raw: threenodes.ECP, documents: threenodes.ECP, release: release}
	r.result.Servers = []outcome{{Server: baseline}, {Server: documents}}
	if o.https {
		var err error
		if r.ecpArgs, err = secretsArgs(r.dir); err != nil {
			return err
		}
	}
	for _, n := range o.hostnames {
		samples, err := runRounds(r.app, r.rounds, []string{baseline, documents}, func(way string) (*routeSample, error) {
			return withCluster(ctx, r, kinds[way], false, func(ctx context.Context, c *threenodes.Cluster) (*routeSample, error) {
				return o.measureSites(ctx, c, r.dir, &sites{count: n, documents: way != raw, statistics: o.statistics})
			})
		}, func(s *routeSample) string { return fmt.Sprintf("%d hostnames served after %s", n, seconds(s.initial)) })
		if err != nil {
			return err
		}
		for i := range r.result.Servers {
			out := &r.result.Servers[i]
			out.Figures = append(out.Figures, o.figures(strconv.Itoa(n)+" hostnames: ", samples[out.Server])...)
		}
	}
	r.result.compare(raw)
	return nil
}

func (o *routesOptions) figures(prefix string, all []*routeSample) []figure {
	perChange := func(d time.Duration) float64 { return micros(d) / 1000 / float64(o.changes) }
	return append(quantiles(prefix+"until Envoy serves a change", "ms", time.Millisecond, all, func(s *routeSample) []time.Duration { return s.served }),
		quantiles(prefix+"until the API responds", "ms", time.Millisecond, all, func(s *routeSample) []time.Duration { return s.accepted })[0],
		median(prefix+"CPU of all nodes per change", "ms", all, func(s *routeSample) float64 { return perChange(s.nodeCPU) / float64(o.fleets) }),
		median(prefix+"CPU of Envoy per change", "ms", all, func(s *routeSample) float64 { return perChange(s.envoyCPU) }),
		median(prefix+"memory of the leader", "MiB", all, func(s *routeSample) float64 { return float64(s.leader.resident) / (1 << 20) }),
		median(prefix+"peak memory of the leader", "MiB", all, func(s *routeSample) float64 { return float64(s.leader.peak) / (1 << 20) }),
		median(prefix+"peak memory of a follower", "MiB", all, func(s *routeSample) float64 { return float64(s.follower.peak) / (1 << 20) }),
		median(prefix+"bytes written by a follower per change", "KiB", all,
			func(s *routeSample) float64 { return float64(s.written) / (1 << 10) / float64(o.changes*o.fleets) }),
		median(prefix+"revisions kept", "", all, func(s *routeSample) float64 { return float64(s.revisions) }),
		median(prefix+"until Envoy serves all of them", "s", all, func(s *routeSample) float64 { return s.initial.Seconds() }))
}

// measureSites measures one way to configure one number of hostnames.
func (o *routesOptions) measureSites(ctx context.Context, c *threenodes.Cluster, dir string, s *sites) (_ *routeSample, err error) {
	for range o.backends {
		backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		defer backend.Close()
		s.backends = append(s.backends, backend.Listener.Addr().String())
	}
	ports, err := launch.FreePorts(2)
	if err != nil {
		return nil, err
	}
	s.port = ports[0]
	leader, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}
	api, err := client.New(client.Options{Servers: []string{c.URL(leader)}})
	if err != nil {
		return nil, err
	}
	defer api.Close()
	for fleet := range o.fleets {
		if _, err := api.PutFleet(ctx, fleetName(fleet), wire.FleetPut{}); err != nil {
			return nil, err
		}
	}
	if o.https {
		s.httpsPort = ports[1]
		if err := putCertificates(ctx, api, s.count+o.changes+1); err != nil {
			return nil, err
		}
	}
	envoy, err := o.startEnvoy(ctx, dir, fleetName(0), c.XDS(leader))
	if err != nil {
		return nil, err
	}
	defer envoy.Kill()

	return o.measureChanges(ctx, api, c, leader, envoy.Pid(), s)
}

// measureChanges configures the sites, and then changes them.
func (o *routesOptions) measureChanges(
	ctx context.Context, api *client.Client, c *threenodes.Cluster, leader, envoyPID int, s *sites,
) (_ *routeSample, err error) {
	out := &routeSample{}
	if _, out.initial, err = o.deliver(ctx, api, s, s.all(), 0); err != nil {
		return nil, err
	}
	pids := []int{envoyPID}
	for i := range threenodes.Members {
		pids = append(pids, c.PID(i))
	}
	err = pause(ctx, routePause)
	envoyStart, nodeStart, errStart := cpuOf(pids)
	follower := c.PID((leader + 1) % threenodes.Members)
	writtenBefore, errBefore := readWritten(follower)
	for version := 1; version <= o.changes && err == nil; version++ {
		var accepted, served time.Duration
		if accepted, served, err = o.deliver(ctx, api, s, s.change(version), version); err == nil {
			out.accepted, out.served, err = append(out.accepted, accepted), append(out.served, served), pause(ctx, routePause)
		}
	}
	envoyEnd, nodeEnd, errEnd := cpuOf(pids)
	out.envoyCPU, out.nodeCPU = envoyEnd-envoyStart, nodeEnd-nodeStart
	written, errAfter := readWritten(follower)
	out.written = written - writtenBefore
	return out, errors.Join(err, errStart, errEnd, errBefore, errAfter, out.readFootprint(ctx, api, c, leader))
}

// readFootprint records the nodes' memory, and the history that it holds. The leader is the node that translates.
func (s *routeSample) readFootprint(ctx context.Context, api *client.Client, c *threenodes.Cluster, leader int) error {
	var errLeader, errFollower error
	s.leader, errLeader = readMemory(c.PID(leader))
	s.follower, errFollower = readMemory(c.PID((leader + 1) % threenodes.Members))
	for _, err := range api.Revisions(ctx, fleetName(0)) {
		if err != nil {
			return err
		}
		s.revisions++
	}
	return errors.Join(errLeader, errFollower)
}

func (o *routesOptions) startEnvoy(ctx context.Context, dir, fleet, xds string) (*launch.Envoy, error) {
	config, err := bootstrap.Envoy(bootstrap.Options{Proxy: "bench", Fleet: fleet, XDS: []string{xds}})
	if err != nil {
		return nil, err
	}
	if dir, err = os.MkdirTemp(dir, "envoy-"); err != nil {
		return nil, err
	}
	return launch.StartEnvoy(ctx, launch.EnvoyOptions{Bin: o.envoy, Bootstrap: config, Dir: dir})
}

// cpuOf returns the CPU time of the first process, and the sum of the others.
func cpuOf(pids []int) (first, others time.Duration, err error) {
	for i, pid := range pids {
		used, err := readCPU(pid)
		if err != nil {
			return 0, 0, err
		}
		if others += used.total(); i == 0 {
			first, others = others, 0
		}
	}
	return first, others, nil
}

// deliver submits a change to every fleet, and waits until Envoy serves the given version of the changing route.
func (o *routesOptions) deliver(
	ctx context.Context, api *client.Client, s *sites, set wire.ChangeSet, version int,
) (accepted, served time.Duration, err error) {
	set.Strategy = &wire.Strategy{Preset: "now"}
	for fleet := 1; fleet < o.fleets; fleet++ {
		if _, err := api.Change(ctx, fleetName(fleet), set, client.ChangeOptions{}); err != nil {
			return 0, 0, err
		}
	}
	start := time.Now()
	if _, err := api.Change(ctx, fleetName(0), set, client.ChangeOptions{}); err != nil {
		return 0, 0, err
	}
	accepted = time.Since(start)
	ctx, cancel := context.WithTimeout(ctx, threenodes.RequestTimeout)
	defer cancel()
	for {
		got, err := s.servedVersion(ctx)
		if got == strconv.Itoa(version) {
			return accepted, time.Since(start), nil
		}
		if err != nil && version > 0 {
			return 0, 0, fmt.Errorf("a request failed during change %d: %w", version, err)
		}
		if stopped := pause(ctx, probePause); stopped != nil {
			return 0, 0, fmt.Errorf("wait for Envoy to serve change %d: %w", version, errors.Join(stopped, err))
		}
	}
}

func (s *sites) servedVersion(ctx context.Context) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+launch.Loopback(s.port), http.NoBody)
	if err != nil {
		return "", err
	}
	request.Host = siteName(s.changing())
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode != http.StatusOK {
		return "", errors.Join(fmt.Errorf("status %s", response.Status), err)
	}
	return response.Header.Get(versionHeader), nil
}
