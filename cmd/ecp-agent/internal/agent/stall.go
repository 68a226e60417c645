//go:build linux

package agent

import (
	"context"
	"math"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const (
	// idleWakeup is more than the longest sleep of a healthy worker, which has a watchdog timer.
	idleWakeup = 250 * time.Millisecond
	// killReportTime is how long the agent repeats that a stall has ended in a kill.
	killReportTime = 2 * time.Minute
)

// watchWorkers maintains workersSeen until ctx ends. The heartbeat detects a stall, but is too
// coarse to tell whether it began before or after a change. A stuck worker, whether it spins or
// blocks, stops going to sleep.
func (i *Instance) watchWorkers(ctx context.Context) {
	started, before := time.Now().Add(-i.Process.Uptime()), envoy.Threads(i.Process.PID)
	seen := map[string]time.Time{}
	for sleep(ctx, time.Second, nil) {
		threads, now := envoy.Threads(i.Process.PID), time.Now()
		oldest := now
		for id, thread := range threads {
			switch {
			case !thread.Worker:
				continue
			case thread.Sleeps != before[id].Sleeps:
				seen[id] = now
			case seen[id].IsZero(): // It was stuck before this agent started.
				seen[id] = started
			}
			if seen[id].Before(oldest) {
				oldest = seen[id]
			}
		}
		before = threads
		i.workersSeen.Store(&oldest)
	}
}

// setStall tells the nodes immediately when a stall is found. It has lasted at least for atLeast.
func (a *Agent) setStall(i *Instance, stalled bool, atLeast time.Duration) {
	if !stalled {
		i.stalledSince.Store(nil)
		return
	}
	if seen := i.workersSeen.Load(); seen != nil {
		atLeast = max(atLeast, time.Since(*seen)-idleWakeup)
	}
	if i.stalledSince.CompareAndSwap(nil, new(time.Now().Add(-atLeast))) {
		a.syncWanted.fire()
	}
}

func (a *Agent) stallFacts() *agentapi.Stall {
	a.mu.Lock()
	defer a.mu.Unlock()
	var since *time.Time
	if i := a.state.active(); i != nil {
		since = i.stalledSince.Load()
	}
	last := a.state.LastExit
	killed := since == nil && last != nil && time.Since(last.At) < killReportTime
	if killed {
		since = a.lastExitStall
	}
	if since == nil {
		return nil
	}
	return &agentapi.Stall{AgeMillis: uint32(min(time.Since(*since).Milliseconds(), math.MaxUint32)), Killed: killed}
}
