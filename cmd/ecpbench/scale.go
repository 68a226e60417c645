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

	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
)

const (
	scaleNodes = 5
	// Nodes do not record the proxies that exceed an eighth of --state-budget in one tenant. A
	// record counts about 2 KB, and more while a lost node's stream is still in it.
	defaultStateBudget, proxiesPerMiB = 256, 32
	// Targets, as ratios to the baseline.
	maxCostRatio = 1.2
	maxReadRatio = 2.0
)

// Kinds of violations.
const (
	violatedCost         = "cost"
	violatedReads        = "reads"
	violatedElection     = "election"
	violatedRollback     = "rollback"
	violatedArchive      = "archive"
	violatedConvergence  = "convergence"
	violatedLatency      = "latency"
	violatedAvailability = "availability"
)

// violation is a target that was missed.
type violation struct {
	Kind   string `json:"kind"`
	Detail string `json:"detail"`
}

// scaleOptions are the flags of cluster.
type scaleOptions struct {
	clusterOptions
	load                options // of the full size
	baseline, processes int
	rest, bake, limit   time.Duration
	// skipMissingRoutes omits the requests for routes that a release lacks.
	skipMissingRoutes bool
}

func (a *app) clusterCommand() *cobra.Command {
	o := &scaleOptions{
		clusterOptions: clusterOptions{servers: []string{threenodes.ECP}, clients: 1, lasting: time.Second},
		load:           options{protocol: delta},
	}
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Measure five nodes with mTLS, Postgres and many proxies",
		Long: `cluster starts five nodes with mTLS and a Postgres archive, first for --baseline proxies and
then for --proxies. Fleets have the same size in both, so the baseline has fewer of them.
The phases are:

  connect  all proxies connect and get their configuration
  rest     nothing changes; memory and API reads are measured at the end
  rollout  every fleet rolls out a revision to one proxy, 10%, 50% and all
  churn    the endpoints of one service in every fleet change, --changes times
  kill     the leader is killed during another rollout, and endpoints change
  restart  the nodes are restarted one by one, starting during another rollout

The proxies use the keepalive, connect timeout and backoff of "ecpctl bootstrap", and
choose a node at random for each attempt. CPU and memory are sums over the nodes.

Each of these is reported as a violation, and makes the exit code 1: CPU or memory per proxy
above 1.2 times the baseline, a read above twice the baseline, an election that no stopped
leader explains, a rollback, a gap in the archive, and a phase that does not converge.`,
		Example: `  ecpbench cluster
  ecpbench cluster --proxies 10000 --fleets 20 --baseline 1000`,
		Args: cobra.NoArgs,
	}
	f := cmd.Flags()
	o.addCluster(f, 1)
	f.IntVar(&o.load.streams, "proxies", 50_000, "number of proxies")
	f.IntVar(&o.baseline, "baseline", 5000, "number of proxies in the baseline")
	f.IntVar(&o.load.fleets, "fleets", 100, "number of fleets for --proxies")
	f.IntVar(&o.load.clusters, "clusters", 20, "clusters per fleet")
	f.IntVar(&o.load.endpoints, "endpoints", 10, "endpoints per cluster")
	f.IntVar(&o.load.changes, "changes", 3, "endpoint changes per fleet in the churn phase")
	f.IntVar(&o.processes, "processes", 4, "number of client processes")
	f.IntVar(&o.load.parallel, "parallel", 64, "number of proxies per process that make their first attempt concurrently")
	f.DurationVar(&o.rest, "rest", keepaliveTime, "duration of the rest phase")
	f.DurationVar(&o.bake, "bake", 2*time.Second, "bake time of a rollout's first step, and of the finished rollout")
	f.DurationVar(&o.limit, "phase-timeout", 10*time.Minute, "time in which each phase must converge")
	f.StringSliceVar(&o.ecpArgs, "serve-args", nil, "additional flags for envoy-control-plane serve")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return a.measureScale(cmd.Context(), o) }
	return cmd
}

func (o *scaleOptions) check() error {
	if err := errors.Join(o.clusterOptions.check(), o.load.checkFixture()); err != nil {
		return err
	}
	proxies, fleets := o.load.streams, o.load.fleets
	switch {
	case proxies < fleets || proxies%fleets != 0:
		return misuse("--proxies is %d; it must be a positive multiple of --fleets", proxies)
	case o.baseline < 1 || o.baseline >= proxies || o.baseline%(proxies/fleets) != 0:
		return misuse("--baseline is %d; it must be below --proxies, and a positive multiple of the fleet size, %d",
			o.baseline, proxies/fleets)
	case o.load.clusters > 200: // see http2Stream
		return misuse("--clusters is %d; it must be at most 200", o.load.clusters)
	case o.processes < 1 || o.processes > 250:
		return misuse("--processes is %d; it must be 1 to 250", o.processes)
	case o.load.changes < 1 || o.load.parallel < 1 || o.rest <= 0 || o.bake <= 0 || o.limit <= 0:
		return misuse("--changes, --parallel, --rest, --bake and --phase-timeout must be positive")
	}
	// During a rolling restart, a node can have about a third of the proxies.
	perProcess := options{streams: proxies / min(o.processes, 3)}
	if perProcess.checkFiles() != nil {
		return misuse("--proxies is %d, so a process needs more than %d open files; raise the limit with ulimit -n",
			proxies, perProcess.streams)
	}
	return nil
}

func (a *app) measureScale(ctx context.Context, o *scaleOptions) error {
	if err := o.check(); err != nil {
		return err
	}
	setup := ClusterSetup{
		Nodes: scaleNodes, Proxies: o.load.streams, FleetProxies: o.load.streams / o.load.fleets,
		FleetClusters: o.load.clusters, Instances: o.load.endpoints,
	}
	budget := max(defaultStateBudget, o.load.streams/proxiesPerMiB)
	o.ecpArgs = append([]string{"--state-budget", strconv.Itoa(budget)}, o.ecpArgs...)
	names := []string{strconv.Itoa(o.baseline), strconv.Itoa(o.load.streams)}
	sizes := map[string]int{names[0]: o.baseline, names[1]: o.load.streams}
	var missed error
	err := a.measureClusters(ctx, "cluster", &o.clusterOptions, setup, func(ctx context.Context, r *clusterRun) error {
		samples, err := runRounds(a, o.rounds, names,
			func(name string) (scaleSample, error) { return measureSize(ctx, r, o, sizes[name]) },
			func(s scaleSample) string { return fmt.Sprintf("%d violations", len(s.violations)) })
		if err != nil {
			return err
		}
		for _, name := range names {
			r.result.addSize(name, samples[name])
		}
		r.result.compare(names[0])
		r.result.checkRatios()
		missed = r.result.missedTargets(ctx)
		return nil
	})
	return errors.Join(err, missed)
}

// missedTargets returns an error if the result has violations.
func (r *result) missedTargets(ctx context.Context) error {
	if len(r.Violations) == 0 {
		return nil
	}
	return errors.Join(context.Cause(ctx), fmt.Errorf("targets were missed: see the %d violations in the result", len(r.Violations)))
}

// scaleSample is what was measured of one size in one round. The phases after one that did not
// converge have no figures.
type scaleSample struct {
	outcome
	violations []violation
}

// addSize adds the medians of the figures that all rounds have, and the violations of every round.
func (r *result) addSize(name string, samples []scaleSample) {
	out := outcome{Server: name}
	for _, f := range samples[0].Figures {
		if !slices.ContainsFunc(samples, func(s scaleSample) bool { return s.figure(f.Name) == nil }) {
			out.Figures = append(out.Figures, median(f.Name, f.Unit, samples, func(s scaleSample) float64 { return s.figure(f.Name).Value }))
		}
	}
	r.Servers = append(r.Servers, out)
	for _, s := range samples {
		r.Violations = append(r.Violations, s.violations...)
	}
}

// checkRatios adds a violation for each figure that has grown too much with the number of proxies.
func (r *result) checkRatios() {
	for _, o := range r.compared() {
		for _, f := range o.Figures {
			kind, target := violatedCost, maxCostRatio
			switch {
			case strings.HasPrefix(f.Name, readPrefix):
				kind, target = violatedReads, maxReadRatio
			case !strings.HasSuffix(f.Name, nodeCPU) && !strings.HasSuffix(f.Name, nodeMemory):
				continue
			}
			if f.Ratio != nil && *f.Ratio > target {
				r.Violations = append(r.Violations, violation{kind, fmt.Sprintf(
					"%s proxies, %s: %.2f times the baseline; the target is %.1f", o.Server, f.Name, *f.Ratio, target)})
			}
		}
	}
}
