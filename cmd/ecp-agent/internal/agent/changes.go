//go:build linux

package agent

import (
	"context"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const (
	// changeInterval is how often Envoy is checked for a new configuration. Envoy scans all its
	// statistics to respond, so a large one is checked less often: after changeCostFactor times the
	// duration of the fastest of the last recentChecks. One slow check only shows a busy machine.
	changeInterval   = time.Second
	changeCostFactor = 100
	recentChecks     = 5
	// After changeBurst syncs, a fleet that changes constantly causes one per changeSyncGap.
	changeBurst   = 6
	changeSyncGap = 10 * time.Second
)

// checkDurations has the durations of the recent checks, newest first. They start at zero, because the
// first checks compete with Envoy's start.
type checkDurations [recentChecks]time.Duration

func (c *checkDurations) add(d time.Duration) {
	copy(c[1:], c[:])
	c[0] = d
}

// interval returns the time until the next check.
func (c *checkDurations) interval() time.Duration {
	return min(max(changeCostFactor*slices.Min(c[:]), changeInterval), agentapi.SyncInterval)
}

// syncOnChanges syncs as soon as Envoy has new listeners, routes or credentials, because a cold start
// from the previous cache would lack their access rules. Asking Envoy costs the nodes nothing.
func (a *Agent) syncOnChanges(ctx context.Context) {
	if a.config.NoCache {
		return
	}
	var (
		checks checkDurations
		synced uint64
		// repaid is when the syncs so far would have happened at one per changeSyncGap.
		repaid time.Time
	)
	for sleep(ctx, checks.interval(), nil) {
		i, start := a.active(), time.Now()
		if i == nil || repaid.Sub(start) > (changeBurst-1)*changeSyncGap {
			continue
		}
		stamp, err := i.admin().ConfigStamp(ctx) // The facts report an Envoy that does not respond.
		checks.add(time.Since(start))
		if err != nil || stamp == synced {
			continue
		}
		if repaid.Before(start) {
			repaid = start
		}
		synced, repaid = stamp, repaid.Add(changeSyncGap)
		a.log.Info("Envoy has new listeners or routes; checking the cache")
		a.syncWanted.fire()
	}
}
