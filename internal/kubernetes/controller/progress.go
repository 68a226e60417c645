package controller

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// absenceGrace is how long a Gateway stays programmed after its last proxy has disconnected. It covers
// Envoy's longest reconnection backoff, and the replacement of a single pod.
const absenceGrace = 30 * time.Second

// progress says how far a fleet's latest revision has come.
type progress struct {
	// Rollout is the latest one, or empty.
	wire.Rollout

	// running means that proxies are receiving the revision.
	running bool
	// failed means that the fleet has been rolled back, or that a NACK has paused the rollout.
	failed bool
	// pending says why the proxies have not acknowledged the revision, or is empty if they have.
	pending string
	stable  bool
	// proxies is the number of connected ones.
	proxies int
	// absent says that no proxy has been connected for absenceGrace, or is empty.
	absent string
	// findings has the rollouts with a suspect or broken site. A verdict can follow later rollouts.
	findings []wire.Rollout
}

// progress reads the rollout of the revision in remote.
func (f *fleet) progress(ctx context.Context, remote *wire.Fleet) (progress, error) {
	p := progress{proxies: remote.Connected, stable: remote.Stable == remote.Revision}
	for rollout, err := range f.API.Rollouts(ctx, f.name) {
		if err != nil {
			return p, fmt.Errorf("read the rollout: %w", err)
		}
		if p.To == 0 {
			p.Rollout = rollout
		}
		if rollout.SiteCheck.HasFindings() {
			p.findings = append(p.findings, rollout)
		}
	}
	if p.To > remote.Revision || p.State == wire.RolloutDegraded && remote.State != p.State {
		return p, &client.Error{Code: wire.CodeRevisionConflict, Detail: "the fleet changed while it was being read"}
	}
	switch {
	case p.State == wire.RolloutDegraded:
		p.failed = true
	case p.State == wire.RolloutPaused:
		p.failed, p.pending = p.Proxy != "", "the rollout is paused: "+p.Reason
	case !p.Spread.IsZero():
	case p.proxies == 0:
		p.pending = f.noProxy()
	default:
		p.running, p.pending = p.To > 0, "the proxies have not acknowledged the configuration yet"
	}
	if p.proxies == 0 && p.pending == "" {
		left, err := f.lastDeparture(ctx)
		if err != nil {
			return p, err
		}
		if wait := time.Until(left.Add(absenceGrace)); wait > 0 {
			f.fleetQueue.AddAfter(f.name, wait)
		} else {
			p.absent = f.noProxy()
		}
	}
	return p, nil
}

func (f *fleet) noProxy() string {
	return fmt.Sprintf("no proxy is connected to fleet %s of tenant %s", f.name, f.API.Tenant())
}

// lastDeparture returns when the fleet's last proxy disconnected. The time comes from the nodes, so
// that a new leader of the controllers does not start the grace period again.
func (f *fleet) lastDeparture(ctx context.Context) (last time.Time, _ error) {
	for proxy, err := range f.API.Proxies(ctx, client.ProxyQuery{Fleet: f.name}) {
		if err != nil {
			return last, fmt.Errorf("list the proxies: %w", err)
		}
		if proxy.ChangedAt.After(last) {
			last = proxy.ChangedAt
		}
	}
	return last, nil
}

// pollAfter returns when to look at the rollout again. No event marks the moment at which the last
// proxy has a revision, and most rollouts take milliseconds, but some take hours.
func (p progress) pollAfter() time.Duration {
	return min(max(time.Since(p.Started)/8, 5*time.Millisecond), time.Second)
}

// harmful reports whether a failed rollout has taken down proxies.
func (p progress) harmful() bool {
	return p.Cause == wire.CauseLost || p.Cause == wire.CauseRestarted || p.Cause == wire.CauseCrashed
}

// cause describes why the rollout has failed.
func (p progress) cause() string {
	if p.Proxy != "" {
		return fmt.Sprintf("proxy %s rejected revision %d: %s", p.Proxy, p.To, p.Reason)
	}
	return fmt.Sprintf("revision %d was rolled back: %s", p.To, cmp.Or(p.Reason, "no reason is known"))
}
