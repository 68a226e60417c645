package main

import (
	"context"
	"math"
	"math/rand/v2"
	"time"
)

// withLoops names the run of api in which some proxies are in a restart loop.
const withLoops = "looping"

// loops describes the proxies that keep restarting, whatever their configuration. They are the last ones
// of each fleet, because the benchmark reads the configuration of the first.
type loops struct {
	// perFleet is their number in each fleet.
	perFleet int
	// uptime is the mean time between two restarts of one proxy.
	uptime time.Duration
}

// loopsFor returns the loops that --looping asks for. Each fleet has at least one looping proxy.
func (o *apiOptions) loopsFor(proxies int) loops {
	fleetSize := proxies / o.load.fleets
	return loops{perFleet: int(math.Ceil(float64(fleetSize) * o.loopingPercent / 100)), uptime: o.loopUptime}
}

// steadyProxies returns the number of proxies in each fleet that do not loop.
func (o *options) steadyProxies() int { return o.streams/o.fleets - o.loops.perFleet }

// isLooping reports whether the proxy with a number keeps restarting.
func (o *options) isLooping(proxy int) bool {
	return proxy >= o.streams-o.loops.perFleet*o.fleets
}

// loop is like run, but keeps ending the proxy's connection and starting again like a new process.
func (p *retryingProxy) loop(ctx context.Context, attempted func()) {
	for ctx.Err() == nil {
		// The jitter keeps the proxies from restarting together.
		process, crash := context.WithTimeout(ctx, p.uptime/2+rand.N(p.uptime))
		p.run(process, attempted)
		crash()
		p.forget()
	}
}

// forget discards what a process has in memory. A node recognizes a restart by a first request that
// claims no resources.
func (p *retryingProxy) forget() {
	clear(p.versions)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lostAt = time.Time{} // a restart is no outage
	p.clients.record(func(c *proxyCounts) { c.Restarts++ })
}

// isLooping reports whether the proxy keeps restarting. No phase waits for such a proxy, because the
// leader may hold it on an earlier revision.
func (p *retryingProxy) isLooping() bool { return p.uptime > 0 }
