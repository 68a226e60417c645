//go:build linux

package agent

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
)

// heartbeatStat is a gauge that Envoy updates at the end of each flush of its statistics. A flush
// waits for every worker's event loop, so it detects a worker that spins as well as one that blocks.
const heartbeatStat = "server.uptime"

// watchHangs probes an instance until ctx ends, and has it replaced if it hangs.
func (a *Agent) watchHangs(ctx context.Context, i *Instance) {
	flushInterval, watchdogs := i.monitoring()
	d := hangDetector{limits: a.hangLimits}
	d.limits.worker = max(d.limits.worker, 2*flushInterval)
	for n := 0; ; n++ {
		o := probe(ctx, i, d.limits.round, n%2 == 1)
		if ctx.Err() != nil {
			return
		}
		hang := d.observe(o)
		if o.heartbeat != nil { // A restart has another Envoy to fall back on, and cannot wait for the full limit.
			i.stalled.Store(d.worker >= max(a.hangLimits.worker/3, 2*flushInterval))
		}
		stalled := hang != "" || i.stalled.Load() || d.mainThread >= a.hangLimits.worker/3
		a.setStall(i, stalled, max(d.mainThread, d.worker-flushInterval))
		a.setUnresponsive(i, hang != "" || o.failed && i.Process.Uptime() >= startupTime)
		if hang != "" && a.config.ReplacesHung() && (hang != wire.HangWorker || !watchdogs) {
			a.replaceHung(ctx, i, hang)
		}
	}
}

// monitoring returns how often an instance flushes its statistics, and whether --merge sets watchdogs.
func (i *Instance) monitoring() (flushInterval time.Duration, watchdogs bool) {
	const defaultFlush, longestFlush = "5s", 5 * time.Minute // both are Envoy's
	b := object{"stats_flush_interval": defaultFlush}
	readErr := readJSON(i.path(bootstrapFile), &b)
	flushInterval, err := time.ParseDuration(fmt.Sprint(b["stats_flush_interval"]))
	if readErr != nil || err != nil {
		flushInterval = longestFlush
	}
	return flushInterval, b["watchdogs"] != nil || b["watchdog"] != nil
}

// probe observes an instance for one round. Reading the heartbeat is optional, because its cost grows
// with the configuration.
func probe(ctx context.Context, i *Instance, round time.Duration, heartbeat bool) (o observation) {
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, round)
	defer cancel()
	err := i.admin().Ping(ctx)
	// EAGAIN means that the socket's backlog is full of earlier probes.
	o.failed, o.timedOut = err != nil, errors.Is(err, context.DeadlineExceeded) || errors.Is(err, syscall.EAGAIN)
	if err == nil && heartbeat {
		o.heartbeat = i.admin().Gauge(ctx, heartbeatStat)
	}
	<-ctx.Done()
	o.threads, o.elapsed = envoy.Threads(i.Process.PID), time.Since(start)
	return o
}

// setUnresponsive tells the nodes about a change immediately.
func (a *Agent) setUnresponsive(i *Instance, unresponsive bool) {
	if i.unresponsive.Swap(unresponsive) == unresponsive || i.process.Exited() {
		return
	}
	if unresponsive {
		a.log.Warn("Envoy does not respond", "instance", i.ID, "pid", i.Process.PID)
	} else {
		a.log.Info("Envoy responds again", "instance", i.ID)
	}
	a.syncWanted.fire()
}

// replaceHung makes the supervisor replace a hung instance. A restart deals with its own candidate, and
// draining has a deadline.
func (a *Agent) replaceHung(ctx context.Context, i *Instance, hang string) {
	a.mu.Lock()
	active, retired := i.Role == Active, i.Hang != ""
	if active {
		i.Hang = hang
	}
	exclusive := a.obstacles.instance == i.ID && len(a.obstacles.found) > 0
	a.mu.Unlock()
	switch {
	case hang == wire.HangProcess && (active || retired):
		// It serves nothing, but would be given a share of its successor's connections.
		a.report(killHung, i.process.Kill())
	case active:
		a.launching.Lock()
		defer a.launching.Unlock()
		a.recordCrash(i, false)
		_ = a.update(func(*State) { // update reports its error.
			i.retire(0)
			i.Exclusive = exclusive
		})
		// Unless the nodes know of the hang first, they take the successor for a planned replacement.
		a.syncBriefly(ctx)
	}
}

const killHung = "kill the hung Envoy"

// stopRetired ends a draining instance. A hung one can neither close its listeners nor handle SIGTERM.
// Some of its workers may still serve, so it is killed only when that helps its successor.
func (a *Agent) stopRetired(ctx context.Context, i *Instance) error {
	a.mu.Lock()
	hung := i.Hang != "" || i.Exclusive && i.unresponsive.Load()
	a.mu.Unlock()
	if !hung {
		return a.drain(ctx, i)
	}
	defer a.report(killHung, nil)
	for start := time.Now(); !i.process.Exited() && !a.mayKill(ctx, i); {
		if time.Since(start) >= gateTimeout {
			a.report(killHung, errors.New(`it may still be serving, and its successor is not ready; `+
				`to stop it anyway, run "ecp-agent restart --allow-downtime"`))
		}
		if !sleep(ctx, pollInterval, nil) {
			return ctx.Err()
		}
	}
	return i.process.Kill()
}

// mayKill reports whether a hung instance is in the way, or another Envoy has taken over. A successor
// that has crashed may have lacked its memory or one of its ports.
func (a *Agent) mayKill(ctx context.Context, hung *Instance) bool {
	a.mu.Lock()
	inTheWay := hung.Exclusive || a.state.lastExitInstance() != hung.ID
	a.mu.Unlock()
	return inTheWay || a.initialized(ctx) != nil
}
