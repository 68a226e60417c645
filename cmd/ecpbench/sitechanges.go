package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
)

// The changes that the sites command measures.
const (
	oneMoreSite        = "one more site"
	changedBackend     = "a changed backend"
	renewedCertificate = "a renewed certificate"
)

// drainTime is longer than the time for which our Envoy keeps the connections of a replaced chain.
const drainTime = 1500 * time.Millisecond

type sitesOptions struct {
	clusterOptions

	proxies []string
	counts  []int
	changes int
	rest    time.Duration
	direct  bool
	orders  bool
	broken  int
}

func (a *app) sitesCommand() *cobra.Command {
	o := &sitesOptions{}
	cmd := &cobra.Command{
		Use:   "sites",
		Short: "Measure changes to one of many HTTPS sites",
		Long: `sites configures many HTTPS sites, each with its own certificate. It then adds a site, changes a
backend and renews a certificate, and measures the time and CPU until a new connection sees each
change. An idle connection and a WebSocket to another site show whether the change disturbs it.

It compares one node and one Envoy, changed with ecpctl, with Traefik's file provider, "caddy reload"
and a reload of nginx. Ratios are relative to Traefik, or to --release. All traffic stays on 127.0.0.1.

With --orders, it measures only our own orders from Pebble, a test CA. It adds all sites with
"ecpctl sites apply". While their orders run, it renews a certificate and adds more sites.

It needs a checkout, from which it installs the other servers; installing nginx needs root.`,
		Example: `  ecpbench sites --sites 1000
  ecpbench sites --sites 5000 --servers traefik,ecp
  ecpbench sites --sites 1000 --servers ecp --release ../old/bin
  ecpbench sites --sites 1000 --orders --broken 300`,
		Args: cobra.NoArgs,
	}
	all := []string{traefikName, caddyName, nginxName, threenodes.ECP}
	f := cmd.Flags()
	o.addCluster(f, 1)
	f.StringSliceVar(&o.proxies, "servers", all, "proxies to measure")
	f.StringVar(&o.release, "release", "", "`DIR` with the binaries of another version, which is measured too")
	f.StringSliceVar(&o.ecpArgs, "serve-args", nil, "additional flags for envoy-control-plane serve")
	f.IntSliceVar(&o.counts, "sites", []int{100, 1000, 5000}, "numbers of sites to measure")
	f.IntVar(&o.changes, "changes", 3, "number of changes of each kind per round")
	f.DurationVar(&o.rest, "rest", 10*time.Second, "time for which idle CPU is measured, after the changes")
	f.BoolVar(&o.direct, "direct", false, "make the timed changes through the REST API with probe=off, instead of ecpctl")
	f.BoolVar(&o.orders, "orders", false, "order the certificates from a test CA, and measure that instead")
	f.IntVar(&o.broken, "broken", 0, "with --orders: number of additional sites whose orders time out or fail")
	cmd.MarkFlagsMutuallyExclusive("orders", "servers")
	cmd.MarkFlagsMutuallyExclusive("orders", "direct")
	o.servers, o.clients, o.lasting = []string{threenodes.ECP}, 1, time.Second
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := checkNames(o.proxies, all); err != nil {
			return err
		}
		if o.changes < 1 || o.rest <= 0 {
			return misuse("--changes and --rest must be positive")
		}
		if len(o.counts) == 0 || slices.Min(o.counts) < 2 {
			return misuse("each number in --sites must be at least 2")
		}
		if o.broken < 0 || o.broken > 0 && !o.orders {
			return misuse("--broken requires --orders, and must not be negative")
		}
		if o.orders {
			o.proxies = []string{threenodes.ECP}
		}
		if err := o.check(); err != nil {
			return err
		}
		if o.release != "" {
			o.proxies = slices.Insert(o.proxies, 0, release)
		}
		return a.measureClusters(cmd.Context(), "sites", &o.clusterOptions, ClusterSetup{OneNode: true, Direct: o.direct}, o.measure)
	}
	return cmd
}

// siteServer is a proxy that serves the sites of a hosting.
type siteServer interface {
	// start configures all sites. They need not be served yet when it returns.
	start(ctx context.Context) error
	// prepare does the part of a change that is not timed, and returns the part that is. The
	// hosting already has the change.
	prepare(change string, site int) (apply func(context.Context) error, err error)
	stop(ctx context.Context)
}

// siteSample has the figures of one server in one round.
type siteSample struct{ outcome }

func (s *siteSample) add(name, unit string, value float64) {
	s.Figures = append(s.Figures, figure{Name: name, Unit: unit, Value: value})
}

// addRatio adds the quotient of two figures, if both exist.
func (s *siteSample) addRatio(name string, of, to *figure) {
	if of != nil && to != nil && to.Value > 0 {
		s.add(name, "ratio", of.Value/to.Value)
	}
}

func (o *sitesOptions) measure(ctx context.Context, r *clusterRun) error {
	for _, name := range o.proxies {
		r.result.Servers = append(r.result.Servers, outcome{Server: name})
	}
	for _, count := range o.counts {
		samples, err := runRounds(r.app, r.rounds, o.proxies, func(name string) (*siteSample, error) {
			if o.orders {
				return o.measureOrders(ctx, r, name, count)
			}
			return o.measureServer(ctx, r, name, count)
		}, func(*siteSample) string { return strconv.Itoa(count) + " sites measured" })
		if err != nil {
			return err
		}
		for round, traefik := range samples[traefikName] {
			for _, name := range []string{release, threenodes.ECP} {
				if rounds := samples[name]; rounds != nil {
					rounds[round].compareWith(traefik)
				}
			}
		}
		for i := range r.result.Servers {
			out := &r.result.Servers[i]
			out.Figures = append(out.Figures, medians(strconv.Itoa(count)+" sites: ", samples[out.Server])...)
		}
	}
	r.result.compare(traefikName)
	return nil
}

func (s *siteSample) compareWith(traefik *siteSample) {
	for _, change := range []string{oneMoreSite, changedBackend, renewedCertificate} {
		name := change + ", until served"
		s.addRatio(change+", to Traefik", s.figure(name), traefik.figure(name))
	}
}

// medians combines the rounds of one server.
func medians(prefix string, rounds []*siteSample) (figures []figure) {
	for _, f := range rounds[0].Figures {
		has := slices.DeleteFunc(slices.Clone(rounds), func(s *siteSample) bool { return s.figure(f.Name) == nil })
		figures = append(figures, median(prefix+f.Name, f.Unit, has, func(s *siteSample) float64 { return s.figure(f.Name).Value }))
	}
	return figures
}

func (o *sitesOptions) measureServer(ctx context.Context, r *clusterRun, name string, count int) (*siteSample, error) {
	dir, err := os.MkdirTemp(r.dir, name+"-")
	if err != nil {
		return nil, err
	}
	h, err := newHosting(dir, count)
	if err != nil {
		return nil, err
	}
	defer h.close()
	ours := &exposedSites{hosting: h, run: r, kind: name, direct: o.direct}
	var server siteServer = ours
	if name != release && name != threenodes.ECP {
		server = &reloadedSites{hosting: h, name: name}
	}
	defer server.stop(ctx)
	if err := server.start(ctx); err != nil {
		return nil, err
	}
	for _, site := range []int{0, count - 1} {
		if err := h.awaitSite(ctx, h.sites[site]); err != nil {
			return nil, err
		}
	}
	s := &siteSample{}
	for _, change := range []string{oneMoreSite, changedBackend, renewedCertificate} {
		if err := o.measureChange(ctx, h, server, change, s); err != nil {
			return nil, fmt.Errorf("%s: %w", change, err)
		}
	}
	if server == ours {
		if err := ours.measureCommands(ctx, o.changes, s); err != nil {
			return nil, err
		}
	}
	return s, h.measureRest(ctx, o.rest, s)
}

// measureChange makes one kind of change several times, beside open connections to the first site.
func (o *sitesOptions) measureChange(ctx context.Context, h *hosting, server siteServer, change string, s *siteSample) error {
	neighbor, err := h.connect(ctx, 0)
	if err != nil {
		return err
	}
	defer neighbor.close()
	before, err := h.settle(ctx)
	if err != nil {
		return err
	}
	var served []time.Duration
	var drained time.Time
	after := before
	for range o.changes {
		took, err := h.timeChange(ctx, server, change)
		if err != nil {
			return err
		}
		served = append(served, took)
		if drained.IsZero() {
			drained = time.Now().Add(drainTime)
		}
		if after, err = h.settle(ctx); err != nil {
			return err
		}
	}
	s.add(change+", until served", "ms", medianMillis(served))
	for _, component := range h.components() {
		s.add(change+", CPU of "+component, "ms", micros(after[component]-before[component])/1000/float64(o.changes))
	}
	if err := pause(ctx, time.Until(drained)); err != nil {
		return err
	}
	s.add(change+", idle connection survives", "0 or 1", oneIf(neighbor.request() == nil))
	s.add(change+", WebSocket survives", "0 or 1", oneIf(neighbor.echo(ctx) == nil))
	return nil
}

// timeChange makes one change, and returns the time until a new connection sees it.
func (h *hosting) timeChange(ctx context.Context, server siteServer, change string) (time.Duration, error) {
	site, err := h.change(change)
	if err != nil {
		return 0, err
	}
	apply, err := server.prepare(change, site)
	if err != nil {
		return 0, err
	}
	// A command may still be running when its change is served.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	applied := make(chan struct{})
	start := time.Now()
	go func() {
		defer close(applied)
		if err := apply(ctx); err != nil {
			cancel(err)
		}
	}()
	if err := h.awaitSite(ctx, h.sites[site]); err != nil {
		cancel(err)
	}
	took := time.Since(start)
	<-applied
	return took, context.Cause(ctx)
}

func medianMillis(times []time.Duration) float64 {
	return median("", "", times, micros).Value / 1000
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
