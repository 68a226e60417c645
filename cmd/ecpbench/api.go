package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
)

const (
	// archivePhase needs no proxies, and runs on its own nodes.
	archivePhase = "archive"
	// smallFleetPhase needs an additional fleet.
	smallFleetPhase = "small-fleet"
)

// apiOptions are the flags of api.
type apiOptions struct {
	scaleOptions
	sizes  []int
	events []int
	phases []string
	// loopingPercent is the share of the proxies that keep restarting in a second run; 0: no such run.
	loopingPercent float64
	loopUptime     time.Duration
}

func (a *app) apiCommand() *cobra.Command {
	o := &apiOptions{scaleOptions: scaleOptions{
		clusterOptions: clusterOptions{servers: []string{threenodes.ECP}, clients: 1},
		load:           options{protocol: delta, endpoints: 10, changes: 1, parallel: 64},
		processes:      4,
		bake:           2 * time.Second,
	}}
	cmd := &cobra.Command{
		Use:   "api",
		Short: "Measure the REST API's latency and availability with many proxies",
		Long: `api starts three nodes with mTLS and a Postgres archive for each number of --proxies. It
connects the proxies, and then times the GET routes and small writes in these phases:

  rest     nothing else happens
  churn    every fleet's endpoints change, a second after the last change has arrived
  rollout  every fleet rolls out revisions to one proxy, 10%, 50% and all
  restart  the nodes are restarted one by one, starting during a rollout
  kill     the leader is killed during a rollout

These phases run only if --phases names them:

  constant-churn  every fleet's endpoints change up to ten times a second
  small-fleet     like churn, but times a change to ten other proxies during each push
  busy-fleet      the first fleet gets twenty revisions a second, which are timed

The simulated proxies compete with the nodes for the CPU, which real ones do not. To measure
the nodes, use --proxy-nice 19. That also slows the proxies, which softens a reconnect storm.

--looping repeats the measurement on new nodes while some proxies keep restarting, and prints
the ratios to the run without restarts. No phase waits for those proxies. The leader has the
most work with them in busy-fleet, where the revisions are not stable yet.

Requests are sent at a fixed rate, and timed from when they were due. Like a load balancer,
the client uses the nodes that pass /ready, and tries another if a connection is refused.
It never repeats a request that got an error response. /health does no work, so its latency
shows how busy the machine is. A fleet's status waits for ACKs, so the GET routes are reported
with and without it.

Each of these is reported as a violation, and makes the exit code 1: a p99 of 100 ms or more
while all nodes are up, a failed request that was not in flight on the killed node, an
election that no stopped leader explains, a rollback, and a phase that does not converge.

The last phase, archive, starts a single node for each number of --events, and times history,
audit and reports on a year of generated events. A page of history or audit that takes more
than twice as long as on the smallest archive is a violation.`,
		Example: `  ecpbench api
  ecpbench api --proxies 10000 --phases rest,churn --metrics-interval 10s
  ecpbench api --proxies 10000 --phases rest,rollout,busy-fleet --looping 2
  ecpbench api --proxies 10000 --proxy-nice 19 --round-robin --release affbf818`,
		Args: cobra.NoArgs,
	}
	o.addAPIFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return a.measureAPI(cmd.Context(), o) }
	return cmd
}

func (o *apiOptions) addAPIFlags(f *pflag.FlagSet) {
	o.addCluster(f, 1)
	f.IntSliceVar(&o.sizes, "proxies", []int{1000, 10_000}, "numbers of proxies; each gets a new cluster")
	f.IntSliceVar(&o.events, "events", []int{250_000, 2_500_000}, "numbers of events in the archive phase")
	f.StringSliceVar(&o.phases, "phases", []string{"rest", "churn", "rollout", "restart", "kill", archivePhase}, "phases to run")
	f.IntVar(&o.load.nice, "proxy-nice", 0, "lower the CPU priority of the simulated proxies by this nice value, from 0 to 19")
	f.BoolVar(&o.load.roundRobin, "round-robin", false, "proxies try the nodes in turn, like generated bootstraps, instead of at random")
	f.Float64Var(&o.loopingPercent, "looping", 0, "compare with a run in which this `PERCENT` of the proxies keep restarting")
	f.DurationVar(&o.loopUptime, "loop-uptime", 10*time.Second, "mean time between two restarts of a looping proxy")
	f.IntVar(&o.load.fleets, "fleets", 1, "number of fleets")
	f.IntVar(&o.load.clusters, "clusters", 20, "clusters per fleet")
	f.IntVar(&o.rate, "rate", 30, "requests per second")
	f.DurationVar(&o.lasting, "for", 30*time.Second, "minimum duration of each phase in which all nodes are up")
	f.DurationVar(&o.load.metrics, "metrics-interval", 0, "how often each proxy sends live metrics of all clusters; 0: never")
	f.DurationVar(&o.limit, "phase-timeout", 10*time.Minute, "time in which each phase must converge")
	f.StringVar(&o.release, "release", "", releaseUsage+"; in a checkout, a commit hash also works")
	f.BoolVar(&o.skipMissingRoutes, "skip-missing-routes", false, "do not count requests for a route that --release lacks as failed")
	f.StringVar(&o.load.profile, "profile", "", "write the nodes' CPU profiles of each phase to `DIR`; this slows the nodes")
	f.StringSliceVar(&o.ecpArgs, "serve-args", nil, "additional flags for envoy-control-plane serve")
}

func (o *apiOptions) check() error {
	if err := errors.Join(o.clusterOptions.check(), o.load.checkFixture()); err != nil {
		return err
	}
	switch {
	case len(o.sizes) == 0 || len(o.phases) == 0:
		return misuse("--proxies and --phases must not be empty")
	case len(o.events) == 0 || slices.Min(o.events) < minEvents:
		return misuse("each number in --events must be at least %d", minEvents)
	case o.rate < 1 || o.rate > 1000:
		return misuse("--rate is %d; it must be 1 to 1000", o.rate)
	case o.load.clusters > 50: // a report must fit the node's window; see http2Stream
		return misuse("--clusters is %d; it must be at most 50", o.load.clusters)
	case o.load.metrics < 0:
		return misuse("--metrics-interval must not be negative")
	case o.load.nice < 0 || o.load.nice > 19:
		return misuse("--proxy-nice is %d; it must be 0 to 19", o.load.nice)
	case o.loopingPercent < 0 || o.loopingPercent > 50:
		return misuse("--looping is %g; it must be 0 to 50", o.loopingPercent)
	case o.loopingPercent > 0 && o.release != "":
		return misuse("--looping and --release each select a comparison; use only one")
	case o.loopUptime < time.Second:
		return misuse("--loop-uptime is %v; it must be at least 1s", o.loopUptime)
	case o.limit <= o.lasting:
		return misuse("--phase-timeout must be longer than --for")
	}
	for _, name := range o.phases {
		if !slices.Contains(apiPhaseNames(), name) {
			return misuse("--phases contains unknown phase %q; valid values are %s", name, strings.Join(apiPhaseNames(), ", "))
		}
	}
	for _, proxies := range o.proxySizes() {
		if proxies < 1 || proxies%o.load.fleets != 0 {
			return misuse("--proxies contains %d; each number must be a positive multiple of --fleets", proxies)
		}
		if perNode := (options{streams: proxies}); perNode.checkFiles() != nil {
			return misuse("--proxies contains %d, and a node may need as many open files; raise the limit with ulimit -n", proxies)
		}
	}
	return nil
}

func (a *app) measureAPI(ctx context.Context, o *apiOptions) error {
	if err := o.buildRelease(ctx); err != nil {
		return err
	}
	if err := o.check(); err != nil {
		return err
	}
	if err := o.load.makeProfileDir(); err != nil {
		return err
	}
	most := slices.Max(o.sizes)
	setup := ClusterSetup{
		Nodes: threenodes.Members, Proxies: most, FleetProxies: most / o.load.fleets,
		FleetClusters: o.load.clusters, Instances: o.load.endpoints,
		Requests: o.rate, MetricsSeconds: o.load.metrics.Seconds(),
		ProxyNice: o.load.nice, RoundRobin: o.load.roundRobin,
	}
	if o.loopingPercent > 0 {
		o.servers = []string{threenodes.ECP, withLoops}
		setup.LoopingPercent = o.loopingPercent
		setup.LoopSeconds = o.loopUptime.Seconds()
	}
	budget := max(defaultStateBudget, most/proxiesPerMiB)
	o.ecpArgs = append([]string{"--state-budget", strconv.Itoa(budget)}, o.ecpArgs...)
	var missed error
	err := a.measureClusters(ctx, "api", &o.clusterOptions, setup, func(ctx context.Context, r *clusterRun) error {
		samples, err := runRounds(a, o.rounds, o.servers,
			func(kind string) (scaleSample, error) { return o.measureVersion(ctx, r, kind) },
			func(s scaleSample) string { return fmt.Sprintf("%d violations", len(s.violations)) })
		if err != nil {
			return err
		}
		for _, kind := range o.servers {
			r.result.addSize(kind, samples[kind])
		}
		if o.loopingPercent > 0 {
			r.result.compare(threenodes.ECP)
		}
		missed = r.result.missedTargets(ctx)
		return nil
	})
	return errors.Join(err, missed)
}

// measureVersion measures this version, with or without loops, or the release at every size.
func (o *apiOptions) measureVersion(ctx context.Context, run *clusterRun, kind string) (all scaleSample, err error) {
	for _, proxies := range o.proxySizes() {
		s, err := o.measureProxies(ctx, run, kind, proxies)
		if err != nil {
			return all, err
		}
		for _, f := range s.Figures {
			f.Name = fmt.Sprintf("%d proxies, %s", proxies, f.Name)
			all.Figures = append(all.Figures, f)
		}
		if kind != release { // a baseline has no targets
			all.violations = append(all.violations, s.violations...)
		}
	}
	if slices.Contains(o.phases, archivePhase) && kind != withLoops {
		err = o.measureArchives(ctx, run, kind, &all)
	}
	return all, err
}

// proxySizes returns --proxies, unless no selected phase needs proxies.
func (o *apiOptions) proxySizes() []int {
	if slices.Equal(o.phases, []string{archivePhase}) {
		return nil
	}
	return o.sizes
}
