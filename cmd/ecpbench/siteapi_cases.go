package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// repeatedReads is how often each read is repeated after a write.
const repeatedReads = 5

// ofNodes returns the nodes' share of a result of usage.cpu.
func ofNodes(used map[string]time.Duration) time.Duration {
	return used[allComponents] - used[envoyComponent]
}

// siteWrite sends the nth write of a case.
type siteWrite func(ctx context.Context, n int) (*wire.SiteChanged, error)

// measureWrites sends --changes writes, each to an idle node. It fails unless they create as many
// revisions as expected.
func (f *siteFleet) measureWrites(ctx context.Context, name string, revisions int, write siteWrite) error {
	fleet, err := f.api.GetFleet(ctx, fleetName(0))
	if err != nil {
		return err
	}
	idle, err := f.settle(ctx)
	if err != nil {
		return err
	}
	var (
		times         []time.Duration
		untilResponse time.Duration
		created       int
	)
	first := idle
	for n := range f.options.changes {
		began := time.Now()
		result, err := write(ctx, n)
		if err != nil {
			return err
		}
		times = append(times, time.Since(began))
		used, err := f.cpu()
		if err != nil {
			return err
		}
		untilResponse += ofNodes(used) - ofNodes(idle)
		if result.Change != nil {
			created = int(result.Change.Revision - fleet.Revision)
		}
		if idle, err = f.settle(ctx); err != nil {
			return err
		}
	}
	if created != revisions {
		return fmt.Errorf("the writes created %d revisions instead of %d", created, revisions)
	}
	count := float64(f.options.changes)
	f.sample.add(name+", response", "ms", medianMillis(times))
	f.sample.add(name+", node CPU until the response", "ms", micros(untilResponse)/1000/count)
	f.sample.add(name+", total node CPU", "ms", micros(ofNodes(idle)-ofNodes(first))/1000/count)
	return nil
}

// pick returns the site for the nth write of a case. The picks are spread over the fleet, and are
// never the wildcard.
func (f *siteFleet) pick(n int) *hostedSite {
	const stride = 137
	return &f.sites[1+(len(f.sites)/2+n*stride)%(len(f.sites)-1)]
}

func (f *siteFleet) putBackend(ctx context.Context, site *hostedSite, o client.SiteOptions) (*wire.SiteChanged, error) {
	patch := wire.SitePatch{SiteSpec: wire.SiteSpec{Targets: []string{site.backend}}}
	return f.api.PatchSite(ctx, fleetName(0), site.name, patch, o)
}

func (f *siteFleet) changeBackend(o client.SiteOptions) siteWrite {
	return func(ctx context.Context, n int) (*wire.SiteChanged, error) {
		site := f.pick(n)
		f.swapBackend(site)
		return f.putBackend(ctx, site, o)
	}
}

func (f *siteFleet) changeBackends(ctx context.Context) error {
	return f.measureWrites(ctx, changedBackend, f.options.changes, f.changeBackend(withoutProbe()))
}

func (f *siteFleet) changeProbedBackends(ctx context.Context) error {
	return f.measureWrites(ctx, "a probed backend", f.options.changes, f.changeBackend(client.SiteOptions{}))
}

func (f *siteFleet) repeatSettings(ctx context.Context) error {
	return f.measureWrites(ctx, "no change", 0, func(ctx context.Context, n int) (*wire.SiteChanged, error) {
		return f.putBackend(ctx, f.pick(n), withoutProbe())
	})
}

func (f *siteFleet) addSites(ctx context.Context) error {
	first := len(f.sites)
	for range f.options.changes {
		if _, err := f.change(oneMoreSite); err != nil {
			return err
		}
	}
	if err := f.putSecrets(ctx, f.sites[first:]); err != nil {
		return err
	}
	return f.measureWrites(ctx, oneMoreSite, f.options.changes, func(ctx context.Context, n int) (*wire.SiteChanged, error) {
		return f.api.PatchSite(ctx, fleetName(0), f.sites[first+n].name, f.creation(first+n), withoutProbe())
	})
}

func (f *siteFleet) deleteSites(ctx context.Context) error {
	return f.measureWrites(ctx, "a deleted site", f.options.changes, func(ctx context.Context, _ int) (*wire.SiteChanged, error) {
		last := f.sites[len(f.sites)-1]
		f.sites = f.sites[:len(f.sites)-1]
		return f.api.DeleteSite(ctx, fleetName(0), last.name, wire.SiteChangeOptions{}, client.SiteOptions{})
	})
}

// siteReads returns the tenant's routes that name one site or ask for one page. FLEET and HOST are
// placeholders.
func siteReads() []string {
	return []string{
		"/fleets/FLEET/sites/HOST",
		"/fleets/FLEET/sites?only=HOST",
		"/fleets/FLEET/routes?host=HOST&describe=true",
		"/fleets/FLEET/routes?limit=50&describe=true",
		"/fleets/FLEET/documents?limit=50",
		"/fleets/FLEET/resources?limit=50",
		"/sites?limit=50",
		"/sites?search=HOST",
		"/sites?backend=HOST",
	}
}

// readSites times the first round of reads after each write separately, because nodes cache by
// revision. The rounds start with different reads, so that no read always fills the shared caches.
func (f *siteFleet) readSites(ctx context.Context) error {
	web := &http.Client{Transport: &http.Transport{}}
	defer web.CloseIdleConnections()
	reads := siteReads()
	first, repeated := map[string][]time.Duration{}, map[string][]time.Duration{}
	for n := range f.options.changes {
		if _, err := f.changeBackend(withoutProbe())(ctx, n); err != nil {
			return err
		}
		if _, err := f.settle(ctx); err != nil {
			return err
		}
		placeholders := strings.NewReplacer("FLEET", fleetName(0), "HOST", f.pick(n).name)
		for i := range (1 + repeatedReads) * len(reads) {
			read := reads[(n+i)%len(reads)]
			began := time.Now()
			if err := discard(ctx, web, f.node.URL()+tenantPath+placeholders.Replace(read)); err != nil {
				return err
			}
			times := repeated
			if i < len(reads) {
				times = first
			}
			times[read] = append(times[read], time.Since(began))
		}
	}
	for _, read := range reads {
		f.sample.add(readPrefix+read+", after a write", "ms", medianMillis(first[read]))
		f.sample.add(readPrefix+read+", repeated", "ms", medianMillis(repeated[read]))
	}
	return nil
}

// overloadCounter counts the responses 503 and 504, including those that the client retries.
type overloadCounter struct {
	http.Transport

	count atomic.Int64
}

// RoundTrip implements http.RoundTripper.
func (c *overloadCounter) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := c.Transport.RoundTrip(r)
	if err == nil && isOverload(response.StatusCode) {
		c.count.Add(1)
	}
	return response, err
}

func isOverload(status int) bool {
	return status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout
}

// addConcurrently adds all sites one by one, with workers that are spread evenly over the nodes.
func (f *siteFleet) addConcurrently(ctx context.Context) error {
	before, err := f.settle(ctx)
	if err != nil {
		return err
	}
	overloads := &overloadCounter{}
	defer overloads.CloseIdleConnections()
	urls := f.cluster.URLs()
	times := make([]time.Duration, len(f.sites))
	var taken atomic.Int64
	began := time.Now()
	workers, working := errgroup.WithContext(ctx)
	for worker := range f.options.clients {
		workers.Go(func() error {
			api, err := client.New(client.Options{Servers: []string{urls[worker%len(urls)]}, Transport: overloads})
			for err == nil {
				i := int(taken.Add(1)) - 1
				if i >= len(f.sites) {
					break
				}
				times[i], err = f.addDespiteOverload(working, api, i)
			}
			return err
		})
	}
	if err := workers.Wait(); err != nil {
		return err
	}
	took := time.Since(began)
	after, err := f.settle(ctx)
	if err != nil {
		return err
	}
	f.sample.add("workers, until all sites are written", "s", took.Seconds())
	f.sample.add("workers, until a site is written", "ms", medianMillis(times))
	f.sample.add("workers, responses 503 and 504", "", float64(overloads.count.Load()))
	f.sample.add("workers, CPU of all nodes per site", "ms", micros(ofNodes(after)-ofNodes(before))/1000/float64(len(f.sites)))
	return f.awaitSite(ctx, f.sites[0])
}

// addDespiteOverload repeats a write until it succeeds, and returns the time of all attempts.
func (f *siteFleet) addDespiteOverload(ctx context.Context, api *client.Client, i int) (time.Duration, error) {
	began := time.Now()
	for {
		_, err := api.PatchSite(ctx, fleetName(0), f.sites[i].name, f.creation(i), withoutProbe())
		refusal, ok := errors.AsType[*client.Error](err)
		if !ok || !isOverload(refusal.Status) {
			return time.Since(began), err
		}
	}
}
