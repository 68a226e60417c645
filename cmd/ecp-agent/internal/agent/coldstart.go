//go:build linux

package agent

import (
	"context"
	"errors"
	"runtime/debug"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/ads"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/cache"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/unixsock"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// An Envoy that starts while no node is reachable gets the cached snapshot from the agent, and is
// pointed back at the nodes as soon as it is live. The snapshot has the versions that the nodes use,
// so they resend only what has changed. If Envoy rejects a part of it, such as a listener whose port
// is busy, Envoy stays on the cache server, which resends that part, until a node responds.
//
// The cache is only a fallback. If Envoy always started from it, the nodes would see a proxy that
// reconnects rather than one that restarts, and would not roll back a revision that crashes Envoy.
const (
	cacheFile   = "snapshot" // in the private directory
	cacheSocket = "cache.sock"
	useCache    = "use the cache"

	// probeTimeout is how long the nodes have to respond before Envoy starts from the cache.
	probeTimeout = 2 * time.Second
	// sourceTimeout is how long Envoy may initialize from the nodes or the cache before the other
	// source is tried.
	sourceTimeout = 10 * time.Second
)

// snapshots returns the cache of the machine's fleet.
func (a *Agent) snapshots() *cache.Cache {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.cache == nil {
		a.cache = cache.New(a.layout.Private(cacheFile), a.enrolment.Identity.Tenant, a.enrolment.Identity.Fleet)
	}
	return a.cache
}

// cacheLoop updates the cache after each sync. It is separate from the sync loop, because a download
// can be slow.
func (a *Agent) cacheLoop(ctx context.Context) {
	if a.config.NoCache {
		a.report("delete the cache", cache.Remove(a.layout.Private(cacheFile)))
		return
	}
	var retry backoff
	for ok := true; ok; ok = sleep(ctx, time.Hour, a.synced) {
		a.mu.Lock()
		last := a.lastSync
		a.mu.Unlock()
		if last != nil {
			updated, err := a.snapshots().Update(ctx, last.Snapshot, a.client.Snapshot)
			if a.report("update the cache", err); updated {
				a.log.Info("updated the cache", "revision", last.Snapshot.Revision)
				a.syncWanted.fire()
			}
		}
		// A new fleet's first revision is usually stable within seconds. Until it is cached, the machine
		// cannot survive a reboot, so it does not wait for the next periodic sync.
		if !a.hasCache() && last != nil && last.Revision > 0 && last.StableRevision == 0 && sleep(ctx, retry.next(), nil) {
			a.syncWanted.fire()
		}
	}
}

// hasCache reports whether Envoy can start from the cache.
func (a *Agent) hasCache() bool {
	if a.config.NoCache {
		return false
	}
	facts, err := a.snapshots().Facts()
	a.report(useCache, err)
	return facts != nil
}

func (a *Agent) nodeResponds(ctx context.Context) bool {
	if a.client == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err := a.client.Probe(ctx)
	return err == nil
}

// launchActive starts the active instance, from the cache if no node responds.
func (a *Agent) launchActive(ctx context.Context, i *Instance) error {
	if !a.hasCache() || a.nodeResponds(ctx) {
		return a.launch(i, nil)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return a.launch(i, func(object) error { return a.setEndpoints(i, cacheEndpoint()) })
}

// cacheEndpoint returns the LbEndpoint of the cache socket, relative to Envoy's working directory.
func cacheEndpoint() object {
	return object{
		"endpoint": object{"address": object{"pipe": object{"path": "../" + cacheSocket}}},
		"metadata": object{"filter_metadata": object{"envoy.transport_socket_match": object{"cache": true}}},
	}
}

// cacheTransport makes the xDS cluster use plaintext for cacheEndpoint. Only Envoy's user can reach
// the socket, and Envoy's certificate may have expired.
func cacheTransport() object {
	return object{"name": "cache", "match": object{"cache": true}, "transport_socket": object{
		"name":         "envoy.transport_sockets.raw_buffer",
		"typed_config": object{"@type": "type.googleapis.com/envoy.extensions.transport_sockets.raw_buffer.v3.RawBuffer"},
	}}
}

// coldStart alternates between the nodes and the cache until an instance is live.
func (a *Agent) coldStart(ctx context.Context, i *Instance) {
	a.mu.Lock()
	fallBack := len(i.endpoints) > 0
	a.mu.Unlock()
	// The previous agent may have been resending.
	fallBack = fallBack || a.servesCache(ctx, i) && a.roleOf(i) == Active && a.hasCache() && len(a.rejections(ctx, i)) > 0
	for wait := sourceTimeout - i.Process.Uptime(); ; wait = sourceTimeout {
		if fallBack {
			if err := a.serveCache(ctx, i); !i.process.Exited() {
				a.report("start Envoy from the cache", err)
			}
			wait = sourceTimeout
		}
		if awaitLive(ctx, i, wait) || ctx.Err() != nil {
			return
		}
		// An Envoy that does not respond may be live, with a newer configuration than the cache.
		state, _ := i.admin().State(ctx)
		fallBack = strings.HasSuffix(state, "initializing") && a.roleOf(i) == Active && a.hasCache()
	}
}

// serveCache serves the cache to an instance until it is live without rejections, or until a node
// responds after sourceTimeout. It always leaves the instance pointed at the nodes.
func (a *Agent) serveCache(ctx context.Context, i *Instance) error {
	listener, err := unixsock.Listen(i.path(cacheSocket))
	if err != nil {
		return errors.Join(err, a.setEndpoints(i))
	}
	defer debug.FreeOSMemory()
	// Changing the endpoints does not move Envoy's open stream, so the server closes it afterwards.
	serving, closeStreams := context.WithCancel(context.WithoutCancel(ctx))
	served := make(chan error)
	go func() {
		served <- ads.Serve(serving, listener, func(context.Context) (ads.Resources, error) { return a.loadCache(i) }, a.log)
	}()
	if err = a.setEndpoints(i, cacheEndpoint()); err == nil {
		for done := false; !done; {
			done = awaitLive(ctx, i, sourceTimeout) || ctx.Err() != nil || a.client == nil || a.nodeResponds(ctx)
		}
		// An accepted listener still needs its routes and secrets, so recovery does not end the wait.
		for wait := len(a.rejections(ctx, i)) > 0; wait; {
			wait = !a.nodeResponds(ctx) && sleep(ctx, probeTimeout, nil)
		}
	}
	if !i.process.Exited() { // Otherwise its directory is being deleted.
		err = errors.Join(err, a.setEndpoints(i))
	}
	closeStreams()
	return errors.Join(err, <-served)
}

func (a *Agent) loadCache(i *Instance) (ads.Resources, error) {
	info, resources, err := a.snapshots().Load()
	if a.report(useCache, err); err != nil {
		return nil, err
	}
	a.log.Warn("Envoy has no configuration from a node; serving the cache", "instance", i.ID, "revision", info.Revision)
	_ = a.update(func(*State) { i.FromCache = true }) // update reports its error.
	return ads.Index(resources...), nil
}

// awaitLive waits for at most limit until an instance is live, and reports whether it is.
func awaitLive(ctx context.Context, i *Instance, limit time.Duration) bool {
	for start := time.Now(); !i.admin().Live(ctx); {
		if time.Since(start) >= limit || !sleep(ctx, min(pollInterval+i.Process.Uptime()/100, sourceTimeout), nil) {
			return false
		}
	}
	return true
}

// servesCache reports whether an instance started from the cache and has not reached a node since.
func (a *Agent) servesCache(ctx context.Context, i *Instance) bool {
	a.mu.Lock()
	fromCache := i.FromCache
	a.mu.Unlock()
	if !fromCache {
		return false
	}
	// control_plane.connected_state is also set while Envoy is merely trying to connect.
	const handshakes = "cluster." + xdscluster.Name + ".ssl.handshake"
	ctx, cancel := context.WithTimeout(ctx, factsTimeout)
	defer cancel()
	stats, _ := i.admin().Stats(ctx, "^"+handshakes+"$")
	return stats[handshakes] == 0
}
