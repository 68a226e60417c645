package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
	"github.com/org/envoy-control-plane/internal/launch"
)

const (
	// sampleBatches is the number of route counts at which samples are taken.
	sampleBatches = 10
	// samplePause refills the rate limit of Traefik's Kubernetes client, which cannot be configured:
	// it allows five requests per second, and a new route takes two status updates.
	samplePause = 400 * time.Millisecond
	// A gateway is idle once it has used at most idleCPU during idleWindow, which leaves room for
	// heartbeats and the background requests. One that never is gets maxIdleWait.
	idleWindow, idleCPU, maxIdleWait = 100 * time.Millisecond, 4 * tick, 5 * time.Second
	// trafficInterval is the time between background requests.
	trafficInterval = 10 * time.Millisecond
	// serveTimeout is how long a gateway may take to serve a route, even after a restart.
	serveTimeout = 2 * time.Minute
)

// httpRoutesOptions are the flags of routes --kubernetes.
type httpRoutesOptions struct {
	gateways        []string
	routes, samples int
	onlySamples     bool
	ingresses       bool
}

func (o *httpRoutesOptions) check() error {
	if o.samples < 1 || o.samples > o.routes {
		return misuse("--samples is %d; it must be at least 1, and at most --routes, which is %d", o.samples, o.routes)
	}
	return checkNames(o.gateways, []string{traefikName, threenodes.ECP})
}

// batch is a range of consecutive route numbers, including both ends.
type batch struct{ first, last int }

// batches returns the sampled routes. They are evenly spaced, and end with the last route.
func (o *httpRoutesOptions) batches() (out []batch) {
	n := min(sampleBatches, o.samples)
	if o.ingresses {
		n = 1
	}
	for i := range n {
		size := o.samples*(i+1)/n - o.samples*i/n
		last := o.samples*(i+1)/n + (o.routes-o.samples)*(i+1)/n
		out = append(out, batch{last - size + 1, last})
	}
	return out
}

// measureKubernetes measures each gateway with a new API server.
func (o *routesOptions) measureKubernetes(ctx context.Context, r *clusterRun, tools *kubernetesTools) (err error) {
	if o.ingresses {
		if r.ecpArgs, err = secretsArgs(r.dir); err != nil {
			return err
		}
	}
	runs, err := runRounds(r.app, r.rounds, o.gateways, func(name string) (*creation, error) {
		dir, err := os.MkdirTemp(r.dir, "kubernetes-")
		if err != nil {
			return nil, err
		}
		api, err := startAPIServer(ctx, tools, dir)
		if err != nil {
			return nil, err
		}
		defer api.stop()
		api.ingresses, api.routeMetrics = o.ingresses, o.statistics
		c := &creation{app: r.app, api: api, preloads: o.onlySamples || o.ingresses || name == traefikName}
		if name == traefikName {
			return c, c.run(ctx, newTraefik(tools.traefik, api), o.batches())
		}
		return withCluster(ctx, r, threenodes.ECP, false, func(ctx context.Context, nodes *threenodes.Cluster) (*creation, error) {
			g, err := o.newECPGateway(ctx, nodes, api)
			if err != nil {
				return nil, err
			}
			return c, c.run(ctx, g, o.batches())
		})
	}, func(c *creation) string { return fmt.Sprintf("%d routes measured", len(c.all.served)) })
	if err != nil {
		return err
	}
	for _, name := range o.gateways {
		r.result.Servers = append(r.result.Servers, outcome{Server: name, Figures: creationFigures(runs[name])})
	}
	r.result.compare(traefikName)
	return nil
}

// creation creates the routes for one gateway, and holds the measurements.
type creation struct {
	app     *app
	api     *apiServer
	gateway *gateway
	client  *http.Client
	// preloads means that only the sampled routes are measured.
	preloads bool

	// newest is the number of the last route that has been served. Routes are numbered from 0.
	newest                         atomic.Int64
	requests, failed, failedProbes atomic.Int64
	sampled, all                   routeCosts
	peakMemory                     map[string]float64 // MiB by component
}

// routeCosts holds the measurements of some routes.
type routeCosts struct {
	served []time.Duration
	cpu    map[string]time.Duration // by component
}

func (c *creation) run(ctx context.Context, g *gateway, batches []batch) error {
	c.gateway, c.client = g, &http.Client{Timeout: threenodes.RequestTimeout, Transport: &http.Transport{}}
	c.sampled.cpu, c.all.cpu = map[string]time.Duration{}, map[string]time.Duration{}
	defer c.client.CloseIdleConnections()
	defer g.kill()
	if err := c.api.createGateway(ctx, g.controllerName); err != nil {
		return err
	}
	if err := c.api.createRoute(ctx, 0); err != nil {
		return err
	}
	if err := c.start(ctx, 0); err != nil {
		return err
	}
	for _, b := range batches {
		var err error
		if gap := (batch{int(c.newest.Load()) + 1, b.first - 1}); !c.preloads {
			err = c.measure(ctx, gap, false)
		} else if gap.first <= gap.last {
			err = c.preload(ctx, gap)
		}
		if err != nil {
			return err
		}
		if err := c.measure(ctx, b, true); err != nil {
			return err
		}
		times := c.sampled.served[len(c.sampled.served)-(b.last-b.first+1):]
		c.app.note("%s: routes %d to %d were served after %.0f ms on average", g.name, b.first, b.last, meanMillis(times))
	}
	var err error
	c.peakMemory, err = g.peakMemory()
	return err
}

// start starts the gateway's controller, and waits until a route that exists is served.
func (c *creation) start(ctx context.Context, route int) error {
	if err := c.gateway.start(ctx); err != nil {
		return err
	}
	return c.await(ctx, route, func() {})
}

// preload adds routes while the controller is stopped. They get the status that the controller wrote
// for the first route, since Traefik would need 200 ms for each.
func (c *creation) preload(ctx context.Context, b batch) error {
	status, err := c.api.routeStatus(ctx, 0)
	if err != nil {
		return err
	}
	if err := c.gateway.controller.Stop(ctx); err != nil {
		return err
	}
	for n := b.first; n <= b.last; n++ {
		if err := c.api.createRoute(ctx, n); err != nil {
			return err
		}
		if err := c.api.setRouteStatus(ctx, n, status); err != nil {
			return err
		}
	}
	return c.start(ctx, b.last)
}

// measure creates each route as soon as the previous one is served or, for a sample, as soon as the
// gateway is idle again.
func (c *creation) measure(ctx context.Context, b batch, sample bool) error {
	if err := c.awaitIdle(ctx); err != nil {
		return err
	}
	defer c.sendTraffic(ctx)()
	before, err := c.gateway.cpu()
	if err != nil {
		return err
	}
	var served []time.Duration
	for n := b.first; n <= b.last; n++ {
		start := time.Now()
		if err := c.api.createRoute(ctx, n); err != nil {
			return err
		}
		if err := c.await(ctx, n, func() { c.failedProbes.Add(1) }); err != nil {
			return err
		}
		if served = append(served, time.Since(start)); sample || n == b.last {
			if err := c.awaitIdle(ctx); err != nil {
				return err
			}
		}
	}
	after, err := c.gateway.cpu()
	if c.all.add(served, before, after); sample {
		c.sampled.add(served, before, after)
	}
	return err
}

func (r *routeCosts) add(served []time.Duration, before, after map[string]time.Duration) {
	r.served = append(r.served, served...)
	for name := range after {
		r.cpu[name] += after[name] - before[name]
	}
}

// await polls a route until it is served. It calls failed for each result other than 200 and 404.
func (c *creation) await(ctx context.Context, route int, failed func()) error {
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	for {
		status, err := c.get(ctx, route)
		if status == http.StatusOK {
			c.newest.Store(int64(route))
			return nil
		}
		if status != http.StatusNotFound {
			failed()
		}
		if pause(ctx, probePause) != nil {
			// The context is done, so this only describes the controller, with the end of its log.
			stopped := c.gateway.controller.WaitUntil(ctx, func(context.Context) bool { return false })
			return fmt.Errorf("wait for route %d, whose last status was %d: %w", route, status, errors.Join(stopped, err))
		}
	}
}

// awaitIdle keeps the work for one route, such as status updates, out of the time of the next.
func (c *creation) awaitIdle(ctx context.Context) error {
	var previous time.Duration
	began := time.Now()
	for wait := samplePause - idleWindow; ; wait = idleWindow {
		if err := pause(ctx, wait); err != nil {
			return err
		}
		used, err := c.gateway.cpu()
		if err != nil || wait == idleWindow && used[allComponents]-previous <= idleCPU || time.Since(began) > maxIdleWait {
			return err
		}
		previous = used[allComponents]
	}
}

// sendTraffic requests random routes among those that have been served, until stop is called.
func (c *creation) sendTraffic(ctx context.Context) (stop func()) {
	running, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for next := time.Now(); pause(running, time.Until(next)) == nil && running.Err() == nil; {
			next = time.Now().Add(trafficInterval)
			route := rand.IntN(int(c.newest.Load()) + 1)
			c.requests.Add(1)
			if status, err := c.get(ctx, route); status != http.StatusOK && ctx.Err() == nil && c.failed.Add(1) == 1 {
				c.app.note("%s: the first failed request was for route %d: status %d, error %v", c.gateway.name, route, status, err)
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

// get requests a route. The status is 0 if there is an error.
func (c *creation) get(ctx context.Context, route int) (status int, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+launch.Loopback(gatewayPort), http.NoBody)
	if err != nil {
		return 0, err
	}
	request.Host = siteName(route)
	response, err := c.client.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return 0, err
	}
	return response.StatusCode, nil
}

func meanMillis(times []time.Duration) float64 {
	var sum time.Duration
	for _, d := range times {
		sum += d
	}
	return micros(sum) / 1000 / float64(len(times))
}

// creationFigures summarizes the rounds of one gateway.
func creationFigures(all []*creation) (out []figure) {
	components := all[0].gateway.components
	costs := func(prefix string, of func(*creation) routeCosts) {
		out = append(out, quantiles(prefix+"until served", "ms", time.Millisecond, all, func(c *creation) []time.Duration { return of(c).served })...)
		out = append(out, median(prefix+"until served, mean", "ms", all, func(c *creation) float64 { return meanMillis(of(c).served) }))
		for _, name := range components {
			out = append(out, median(prefix+"CPU per route, "+name, "ms", all, func(c *creation) float64 {
				return micros(of(c).cpu[name]) / 1000 / float64(len(of(c).served))
			}))
		}
	}
	costs("sampled routes: ", func(c *creation) routeCosts { return c.sampled })
	if !all[0].preloads {
		costs("all routes: ", func(c *creation) routeCosts { return c.all })
	}
	for _, name := range components {
		out = append(out, median("peak memory, "+name, "MiB", all, func(c *creation) float64 { return c.peakMemory[name] }))
	}
	total := func(name string, of func(*creation) int64) figure {
		f := figure{Name: name}
		for _, c := range all {
			f.Value += float64(of(c))
		}
		return f
	}
	return append(out,
		total("requests to existing routes", func(c *creation) int64 { return c.requests.Load() }),
		total("failed requests to existing routes", func(c *creation) int64 { return c.failed.Load() }),
		total("failed requests to new routes, except 404", func(c *creation) int64 { return c.failedProbes.Load() }))
}
