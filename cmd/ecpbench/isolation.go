package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
)

// The neighbours beside which the quiet tenant's writes are measured.
const (
	besideLoops   = "loops"
	besideCluster = "cluster"
	besideTenant  = "tenant"
)

type isolationOptions struct {
	clusterOptions

	loads   []string
	large   int
	profile string
}

func (a *app) isolationCommand() *cobra.Command {
	o := &isolationOptions{}
	cmd := &cobra.Command{
		Use:   "isolation",
		Short: "Measure how much one tenant's load delays another tenant's writes",
		Long: `isolation starts two three-node clusters. In one of them, a noisy tenant sends requests to all nodes
as fast as it can. A quiet tenant sends small writes at a fixed rate, and their latency is measured
beside three equally busy neighbours:

  tenant   the noisy tenant, in the same cluster
  cluster  the noisy tenant's cluster, from the other cluster and at the same time
  loops    busy loops that use as many cores as the noisy tenant's cluster did, rounded up

Ratios are relative to the busy loops. The loads are:

  small      64 clients write a few endpoints each
  medium     24 clients replace a service's endpoints with a body of a tenth of --large bytes
  endpoints  6 clients replace a service's endpoints with a body of --large bytes
  resources  3 clients change every cluster of a fleet with a body of --large bytes
  documents  3 clients change every HTTPRoute of a fleet with a body of a twentieth of that size
  reads      12 clients read endpoints of --large bytes

A write's latency counts from the time at which it was due. All traffic stays on 127.0.0.1.`,
		Example: `  ecpbench isolation
  ecpbench isolation --loads endpoints,reads --for 30s --profile profiles`,
		Args: cobra.NoArgs,
	}
	f := cmd.Flags()
	o.addCluster(f, 1)
	f.StringSliceVar(&o.loads, "loads", noiseNames(), "loads of the noisy tenant to measure")
	f.IntVar(&o.large, "large", 10_000_000, "size of the noisy tenant's large requests, in bytes")
	f.IntVar(&o.rate, "rate", 50, "writes per second of the quiet tenant")
	f.DurationVar(&o.lasting, "for", 20*time.Second, "how long to measure each neighbour per load and round")
	f.StringVar(&o.profile, "profile", "", "write CPU profiles of the nodes under each load to `DIR`, after the measurement")
	// With this many clients, a slow write rarely delays the same client's next one.
	o.servers, o.clients, o.size = []string{threenodes.ECP}, 10*threenodes.Members, 512
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := o.check(); err != nil {
			return err
		}
		setup := ClusterSetup{Size: o.size, Seconds: o.lasting.Seconds(), Offered: o.rate}
		return a.measureClusters(cmd.Context(), "isolation", &o.clusterOptions, setup, o.measure)
	}
	return cmd
}

func (o *isolationOptions) check() error {
	const maxLarge = wire.MaxBodyBytes - 1024 // leaves room for the last element and the envelope
	if o.rate < 1 || o.large < 1 || o.large > maxLarge {
		return misuse("--rate must be at least 1, and --large must be 1 to %d", maxLarge)
	}
	if len(o.loads) == 0 || slices.ContainsFunc(o.loads, func(name string) bool { return !slices.Contains(noiseNames(), name) }) {
		return misuse("--loads must list one or more of %s", strings.Join(noiseNames(), ", "))
	}
	return o.clusterOptions.check()
}

// isolationSample is one round of one load.
type isolationSample struct {
	quiet              map[string]writes  // by neighbour
	cores              map[string]float64 // that each neighbour used
	accepted, rejected float64            // requests of the noisy tenant per second
}

func (s *isolationSample) progress() string {
	var parts []string
	for _, beside := range []string{besideLoops, besideCluster, besideTenant} {
		p99 := quantiles("", "ms", time.Millisecond, []writes{s.quiet[beside]}, func(w writes) []time.Duration { return w.latencies })[1]
		parts = append(parts, fmt.Sprintf("%s ms (%s)", short(p99.Value), beside))
	}
	return "p99 " + strings.Join(parts, ", ")
}

func (o *isolationOptions) measure(ctx context.Context, r *clusterRun) error {
	samples, err := runRounds(r.app, r.rounds, o.loads, func(load string) (*isolationSample, error) {
		return withCluster(ctx, r, threenodes.ECP, false, func(ctx context.Context, shared *threenodes.Cluster) (*isolationSample, error) {
			return withCluster(ctx, r, threenodes.ECP, false, func(ctx context.Context, other *threenodes.Cluster) (*isolationSample, error) {
				return o.measureLoad(ctx, r, load, shared, other)
			})
		})
	}, (*isolationSample).progress)
	if err != nil {
		return err
	}
	for _, beside := range []string{besideLoops, besideCluster, besideTenant} {
		out := outcome{Server: beside}
		for _, load := range o.loads {
			out.Figures = append(out.Figures, isolationFigures(load+": ", beside, samples[load])...)
		}
		r.result.Servers = append(r.result.Servers, out)
	}
	r.result.compare(besideLoops)
	return nil
}

func isolationFigures(prefix, beside string, all []*isolationSample) []figure {
	figures := append(
		quantiles(prefix+"quiet writes", "ms", time.Millisecond, all, func(s *isolationSample) []time.Duration { return s.quiet[beside].latencies }),
		median(prefix+"failed quiet writes", "", all, func(s *isolationSample) float64 { return float64(s.quiet[beside].failed) }),
		median(prefix+"CPU of the neighbour", "cores", all, func(s *isolationSample) float64 { return s.cores[beside] }))
	if beside != besideTenant {
		return figures
	}
	return append(figures,
		median(prefix+"accepted noisy requests", "1/s", all, func(s *isolationSample) float64 { return s.accepted }),
		median(prefix+"rejected noisy requests", "1/s", all, func(s *isolationSample) float64 { return s.rejected }),
		median(prefix+"elections", "", all, func(s *isolationSample) float64 { return s.quiet[beside].elections }))
}

// measureLoad measures the quiet tenant in both clusters while shared is under load, and then in
// other beside busy loops.
func (o *isolationOptions) measureLoad(
	ctx context.Context, r *clusterRun, load string, shared, other *threenodes.Cluster,
) (*isolationSample, error) {
	noisy, err := newNoise(load, o.large).start(ctx, shared)
	if err != nil {
		return nil, err
	}
	began, accepted, rejected := time.Now(), noisy.accepted.Load(), noisy.rejected.Load()
	var inShared, inOther writes
	var group errgroup.Group
	group.Go(func() (err error) { inShared, err = r.writeBusy(ctx, shared); return err })
	group.Go(func() (err error) { inOther, err = r.writeBusy(ctx, other); return err })
	err = group.Wait()
	took := time.Since(began).Seconds()
	s := &isolationSample{
		accepted: float64(noisy.accepted.Load()-accepted) / took, rejected: float64(noisy.rejected.Load()-rejected) / took,
	}
	if err == nil && o.profile != "" {
		err = o.writeProfiles(ctx, load, shared)
	}
	if err := errors.Join(err, noisy.stop()); err != nil {
		return nil, err
	}
	for i := range threenodes.Members {
		shared.Kill(i) // it may still be working on requests
	}
	cores := inShared.cpu.total().Seconds() / inShared.took.Seconds()
	loops := max(1, math.Ceil(cores))
	stop, err := useCores(int(loops))
	if err != nil {
		return nil, err
	}
	defer stop()
	alone, err := r.write(ctx, other, r.lasting)
	s.quiet = map[string]writes{besideLoops: alone, besideCluster: inOther, besideTenant: inShared}
	s.cores = map[string]float64{besideLoops: loops, besideCluster: cores, besideTenant: cores}
	return s, err
}

// writeProfiles records a CPU profile of every node at the same time.
func (o *isolationOptions) writeProfiles(ctx context.Context, load string, c *threenodes.Cluster) error {
	if err := os.MkdirAll(o.profile, 0o750); err != nil {
		return fmt.Errorf("make the profile directory: %w", err)
	}
	var group errgroup.Group
	for i := range threenodes.Members {
		group.Go(func() error {
			api, err := client.New(client.Options{Servers: []string{c.URL(i)}})
			if err != nil {
				return err
			}
			defer api.Close()
			p, err := api.Profile(ctx, wire.ProfileCPU, client.ProfileOptions{Seconds: min(max(1, int(o.lasting.Seconds())), 10)})
			if err != nil {
				return fmt.Errorf("record a profile: %w", err)
			}
			return os.WriteFile(filepath.Join(o.profile, fmt.Sprintf("%s-node-%d.pprof", load, i+1)), p.Data, 0o600)
		})
	}
	return group.Wait()
}
