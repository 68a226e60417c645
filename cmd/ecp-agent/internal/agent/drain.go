//go:build linux

package agent

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// hungAfter is how long an Envoy may ignore the request to close its listeners. Waiting for the whole
// drain time would be harmful, because the kernel keeps giving it a share of the new connections.
const hungAfter = 30 * time.Second

// stopReportTimeout limits how long unreachable nodes delay a shutdown.
const stopReportTimeout = 5 * time.Second

// retire marks an instance for draining; it never extends an earlier deadline. Call it in update.
func (i *Instance) retire(drainTime time.Duration) {
	if until := envoy.SinceBoot() + drainTime; i.Role != Draining || until < i.DrainUntil {
		i.Role, i.DrainUntil = Draining, until
	}
}

// drain closes a retired instance's listeners, and terminates it when its last connection closes or
// its time is up, or when it is stopping and idle. It can be repeated after an interruption.
func (a *Agent) drain(ctx context.Context, i *Instance) error {
	a.log.Info("draining Envoy", "instance", i.ID, "pid", i.Process.PID)
	var traffic envoy.Idleness
	for closed, start := false, time.Now(); !i.process.Exited(); {
		// Envoy closes its ports only when all workers have stopped accepting, so they would swallow connections.
		if i.stalled.Load() {
			a.log.Warn("a worker is stuck, so Envoy cannot be drained", "instance", i.ID)
			return i.process.Kill()
		}
		if !closed {
			// An Envoy that is still initializing has never accepted a connection.
			if state, _ := i.admin().State(ctx); strings.HasSuffix(state, "initializing") {
				break
			}
			if closed = i.admin().Drain(ctx) == nil; !closed && ctx.Err() == nil && time.Since(start) >= hungAfter {
				a.log.Warn("Envoy does not respond, so it cannot be drained", "instance", i.ID)
				break
			}
		}
		// The workers need a moment to close the listeners.
		if !sleep(ctx, pollInterval, nil) {
			return ctx.Err()
		}
		open, err := i.admin().Connections(ctx)
		a.mu.Lock()
		expired, stopping := envoy.SinceBoot() >= i.DrainUntil, i.Stopping
		a.mu.Unlock()
		if expired && open > 0 {
			a.log.Warn("the drain time is over; closing the remaining connections", "instance", i.ID, "connections", open)
		}
		if expired || closed && err == nil && open == 0 {
			break
		}
		if closed && stopping {
			if idle, _ := traffic.Check(ctx, i.admin()); idle {
				break
			}
		}
	}
	return i.process.Terminate(ctx)
}

// StopOptions are the options of StopEnvoys.
type StopOptions struct {
	DrainTime time.Duration
	// SkipGrace closes the listeners without first failing the health URL.
	SkipGrace bool
	// KeepSettings makes the next start use the current settings, as after a crash.
	KeepSettings bool
	// Progress is called before each step.
	Progress func(format string, args ...any)
}

// StopEnvoys drains and stops every Envoy, and returns how many there were. It is used instead of Run.
// If it is interrupted during the grace period, the next agent returns Envoy to service; if later, the
// next agent finishes the drain and starts a new Envoy.
func (a *Agent) StopEnvoys(ctx context.Context, o StopOptions) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := a.adopt(ctx); err != nil {
		return 0, err
	}
	if i := a.active(); i != nil && i.Spec.HealthAddress != "" && !o.SkipGrace {
		o.Progress("Failing the health URL, and waiting up to %s for load balancers to notice...", a.config.EffectiveHealthGrace())
		if a.withdrawAll(ctx); ctx.Err() != nil {
			return 0, ctx.Err()
		}
	}
	_ = a.update(func(s *State) { // A full disk must not prevent stopping.
		for _, i := range s.Instances {
			i.retire(o.DrainTime)
			i.Stopping = true
		}
	})
	instances := a.instances()
	errs := make([]error, len(instances))
	var drains sync.WaitGroup
	for n, i := range instances {
		o.Progress("Draining Envoy (PID %d) for up to %s...", i.Process.PID, o.DrainTime)
		drains.Go(func() {
			// The next agent applies changed settings only if the state has no instance.
			if errs[n] = a.drain(ctx, i); errs[n] == nil && !o.KeepSettings {
				a.remove(i)
			}
		})
	}
	drains.Wait()
	err := errors.Join(errs...)
	if err == nil {
		a.reportStopped(ctx)
	}
	return len(instances), err
}

// reportStopped tells the cluster that the machine has no traffic. Silence would not, because Envoy
// outlives its agent.
func (a *Agent) reportStopped(ctx context.Context) {
	if a.loadIdentity() != nil || a.client == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stopReportTimeout)
	defer cancel()
	facts, _ := a.facts(ctx)
	facts.Health.State = agentapi.HealthStopped
	_, _ = a.client.Sync(ctx, agentapi.SyncRequest{Facts: facts}) // Stopping needs no control plane.
}

// withdrawAll fails the health URL, and waits for the grace period.
func (a *Agent) withdrawAll(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a.stopping = true
	// Otherwise the cluster would show this machine as serving for two more minutes.
	if a.loadIdentity() == nil {
		tasks.Go(func() { a.syncBriefly(ctx) })
	}
	for _, i := range a.instances() {
		tasks.Go(func() { a.healthLoop(ctx, i) })
	}
	a.awaitWithdrawal(ctx, func() bool { return false })
}
