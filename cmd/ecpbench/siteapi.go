package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
)

// workersCase starts with an empty fleet, so it has its own nodes.
const workersCase = "workers"

// siteCase is one measurement in a fleet that has all its sites.
type siteCase struct {
	name    string
	measure func(*siteFleet, context.Context) error
}

func siteCases() []siteCase {
	return []siteCase{
		{"backend", (*siteFleet).changeBackends},
		{"unchanged", (*siteFleet).repeatSettings},
		{"add", (*siteFleet).addSites},
		{"delete", (*siteFleet).deleteSites},
		{"probed-backend", (*siteFleet).changeProbedBackends},
		{"reads", (*siteFleet).readSites},
		{"rest", func(f *siteFleet, ctx context.Context) error { return f.measureRest(ctx, f.options.lasting, f.sample) }},
	}
}

func siteCaseNames() (names []string) {
	for _, c := range siteCases() {
		names = append(names, c.name)
	}
	return names
}

// siteAPIOptions are the flags of site-api.
type siteAPIOptions struct {
	clusterOptions

	counts  []int
	cases   []string
	fleet   string
	changes int
	profile string
}

func (a *app) siteAPICommand() *cobra.Command {
	o := &siteAPIOptions{}
	cmd := &cobra.Command{
		Use:   "site-api",
		Short: "Measure the REST API's writes and reads of one site among thousands",
		Long: `site-api starts a node, a Postgres archive and an Envoy that sends live metrics. It creates
HTTPS sites in bulk, each with its own certificate, and then measures these cases:

  backend         a site gets another backend
  unchanged       a write changes nothing
  add             a site is added; its certificate is already stored
  delete          a site is deleted
  probed-backend  like backend, but with the default probe; all other writes have probe=off
  reads           one site or one page is read, first after a write and then repeatedly
  rest            nothing happens; this reports idle CPU and memory

Times are medians. A write's total CPU includes the background work that follows it. Its CPU until
the response excludes that work, and any wait for a probe. With several numbers of --sites, each
read is also compared with the same read in the smallest fleet.

The case workers runs only if --cases names it. It starts three nodes with an empty fleet, to which
concurrent clients add the sites one by one. They repeat a write after a 503 or 504.

--fleet selects the sites:

  mixed     a tenth have a login or a rate limit, a wildcard site covers ten, and an HTTPRoute has
            its own hostname; the case workers omits the wildcard and that route
  wildcard  like mixed, but the wildcard covers every site
  plain     no site has options`,
		Example: `  ecpbench site-api --release ../old/bin
  ecpbench site-api --sites 4000 --cases add --profile /tmp/profiles
  ecpbench site-api --sites 1000 --cases workers`,
		Args: cobra.NoArgs,
	}
	f := cmd.Flags()
	o.addCluster(f, 1)
	f.StringVar(&o.release, "release", "", releaseUsage+"; in a checkout, a commit hash also works")
	f.StringSliceVar(&o.ecpArgs, "serve-args", nil, "additional flags for envoy-control-plane serve")
	f.IntSliceVar(&o.counts, "sites", []int{400, 4000}, "numbers of sites to measure")
	f.StringSliceVar(&o.cases, "cases", siteCaseNames(), "cases to measure")
	f.StringVar(&o.fleet, "fleet", mixedFleet, "kind of fleet: mixed, wildcard or plain")
	f.IntVar(&o.changes, "changes", 7, "number of writes in each case")
	f.IntVar(&o.clients, "workers", 16, "number of concurrent clients in the case workers")
	f.DurationVar(&o.lasting, "for", 10*time.Second, "duration of the case rest")
	f.StringVar(&o.profile, "profile", "", "write the nodes' CPU profiles of each case to `DIR`; this slows the nodes")
	o.servers = []string{threenodes.ECP}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := o.buildRelease(cmd.Context()); err != nil {
			return err
		}
		if err := o.check(); err != nil {
			return err
		}
		if err := (&options{profile: o.profile}).makeProfileDir(); err != nil {
			return err
		}
		setup := ClusterSetup{OneNode: !slices.Contains(o.cases, workersCase), Fleet: o.fleet}
		return a.measureClusters(cmd.Context(), "site-api", &o.clusterOptions, setup, o.measure)
	}
	return cmd
}

func (o *siteAPIOptions) check() error {
	if !slices.Contains([]string{mixedFleet, wildcardFleet, plainFleet}, o.fleet) {
		return misuse("--fleet is %q; it must be mixed, wildcard or plain", o.fleet)
	}
	if o.changes < 1 || o.clients < 1 {
		return misuse("--changes and --workers must be positive")
	}
	// The deletions must leave the wildcard and the sites that it covers.
	least := 1 + coveredSites + o.changes
	if len(o.counts) == 0 || slices.Min(o.counts) < least {
		return misuse("with --changes %d, each number in --sites must be at least %d", o.changes, least)
	}
	valid := append(siteCaseNames(), workersCase)
	for _, name := range o.cases {
		if !slices.Contains(valid, name) {
			return misuse("--cases contains unknown case %q; valid values are %s", name, strings.Join(valid, ", "))
		}
	}
	if len(o.cases) == 0 || len(o.cases) > 1 && slices.Contains(o.cases, workersCase) {
		return misuse("--cases must name either workers alone, or some of the other cases")
	}
	return o.clusterOptions.check()
}

func (o *siteAPIOptions) measure(ctx context.Context, r *clusterRun) error {
	samples, err := runRounds(r.app, r.rounds, o.servers, func(kind string) (*siteSample, error) {
		return o.measureVersion(ctx, r, kind)
	}, func(*siteSample) string { return "measured" })
	if err != nil {
		return err
	}
	for _, kind := range o.servers {
		r.result.Servers = append(r.result.Servers, outcome{Server: kind, Figures: medians("", samples[kind])})
	}
	return nil
}

// measureVersion measures this version or the release at every size, starting with the smallest.
func (o *siteAPIOptions) measureVersion(ctx context.Context, r *clusterRun, kind string) (*siteSample, error) {
	all := &siteSample{}
	counts := slices.Sorted(slices.Values(o.counts))
	for _, count := range counts {
		s, err := o.measureFleet(ctx, r, kind, count)
		if err != nil {
			return nil, fmt.Errorf("%d sites: %w", count, err)
		}
		for _, f := range s.Figures {
			all.add(fmt.Sprintf("%d sites: %s", count, f.Name), f.Unit, f.Value)
			if count > counts[0] && strings.HasPrefix(f.Name, readPrefix) {
				smallest := all.figure(fmt.Sprintf("%d sites: %s", counts[0], f.Name))
				all.addRatio(fmt.Sprintf("%d to %d sites: %s", count, counts[0], f.Name), &f, smallest)
			}
		}
	}
	return all, nil
}

func (o *siteAPIOptions) measureFleet(ctx context.Context, r *clusterRun, kind string, count int) (_ *siteSample, err error) {
	dir, err := os.MkdirTemp(r.dir, kind+"-")
	if err != nil {
		return nil, err
	}
	h, err := newHosting(dir, count)
	if err != nil {
		return nil, err
	}
	defer h.close()
	f := &siteFleet{exposedSites: &exposedSites{hosting: h, run: r, kind: kind}, options: o, sample: &siteSample{}}
	defer func() { err = errors.Join(err, f.stop(ctx), os.RemoveAll(dir)) }()
	cases, nodes := siteCases(), 1
	if slices.Contains(o.cases, workersCase) {
		cases = []siteCase{{workersCase, (*siteFleet).addConcurrently}}
		nodes = threenodes.Members
	}
	began := time.Now()
	if err := f.start(ctx, nodes); err != nil {
		return nil, err
	}
	r.app.note("%s, %d sites, set-up: %s", kind, count, seconds(time.Since(began)))
	for _, c := range cases {
		if !slices.Contains(o.cases, c.name) {
			continue
		}
		began := time.Now()
		if err := f.measureCase(ctx, c, fmt.Sprintf("%s-%d-%s", kind, count, c.name)); err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
		r.app.note("%s, %d sites, %s: %s", kind, count, c.name, seconds(time.Since(began)))
	}
	return f.sample, f.addPeakMemory()
}

// measureCase runs a case. With --profile, it also writes profiles whose names start with prefix.
func (f *siteFleet) measureCase(ctx context.Context, c siteCase, prefix string) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	var profilers errgroup.Group
	if f.options.profile != "" {
		for i, url := range f.cluster.URLs() {
			path := filepath.Join(f.options.profile, fmt.Sprintf("%s-node-%d", prefix, i+1))
			profilers.Go(func() error { return recordProfiles(ctx, running.Done(), url, path) })
		}
	}
	err := c.measure(f, ctx)
	stop()
	return errors.Join(err, profilers.Wait())
}
