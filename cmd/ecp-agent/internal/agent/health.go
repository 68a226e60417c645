//go:build linux

package agent

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// Envoy serves the health URL itself, so that a load balancer keeps sending traffic while the agent is
// down, and stops when Envoy is. The response is a route in a file that the agent writes. Envoy's own
// /ready and health_check filter succeed even if it could not bind any port.
//
// Each instance has its own file. Two overlapping Envoys share the health port like all others.

const (
	// healthInterval is how often the health URL of an Envoy that has served is brought up to date.
	healthInterval = time.Second
	// drainedSyncInterval lets an operator follow a drain, and undo it quickly.
	drainedSyncInterval = 5 * time.Second
)

// health is an instance's state towards the load balancer. Agent.mu guards it.
type health struct {
	// Served is set once Envoy has started its listeners without an error. It is never cleared, or one
	// rejected change could take the whole fleet out of its load balancer.
	Served bool `json:"served,omitempty"`
	// WithdrawnAt is when the instance began to fail its health checks on purpose, as a time since boot.
	WithdrawnAt time.Duration `json:"withdrawn_at,omitempty"`

	// failing is set once this agent has told Envoy to fail its health_check filters.
	failing bool
	// idle is set while a withdrawn instance is past its grace period and has no traffic.
	idle     bool
	inFlight uint64
}

// HasHealthURL reports whether the stored state has an Envoy with a health URL.
func HasHealthURL(layout config.Layout) bool {
	s, _ := loadState(layout) // A corrupt state has none.
	return slices.ContainsFunc(s.Instances, func(i *Instance) bool { return i.Spec.HealthAddress != "" })
}

// prepareHealth writes a new instance's first health route, and adds the listener to its bootstrap.
func (a *Agent) prepareHealth(i *Instance, bootstrap object) error {
	a.mu.Lock()
	// A candidate gets health checks as soon as its gate opens, which requires its whole configuration.
	if active := a.state.active(); i.Role == Candidate && active != nil {
		i.Health.Served = active.Health.Served
	}
	drained, reason := a.state.Drain.Drained, a.withdrawalLocked(i)
	a.mu.Unlock()
	if !i.Health.Served {
		reason = cmp.Or(reason, agentapi.HealthStarting)
	}
	// The gate keeps the fleet's own health_check filters from succeeding before they can be failed.
	if drained && i.Role == Active {
		if err := addGate(bootstrap); err != nil {
			return err
		}
	}
	if i.Spec.HealthAddress != "" {
		if err := addHealthListener(bootstrap, i); err != nil {
			return err
		}
	}
	return a.writeHealth(i, reason)
}

// writeHealth makes the health URL return 503 with a reason, or 200 if there is none. The URL needs no
// authentication, so reasons are fixed texts.
func (a *Agent) writeHealth(i *Instance, reason string) error {
	status := http.StatusServiceUnavailable
	if reason == "" {
		status, reason = http.StatusOK, agentapi.HealthServing
	}
	return writeShared(a.layout, i.path(healthFile), healthRoute(status, reason))
}

// withdrawalLocked returns why an instance must be out of its load balancer, or "".
func (a *Agent) withdrawalLocked(i *Instance) string {
	switch r := &a.state.Restart; {
	case a.state.Drain.Drained:
		return agentapi.HealthDrained
	case i.Spec.HealthAddress != "" && (a.stopping || r.InProgress() && r.Phase == Stopping):
		return "stopping"
	}
	return ""
}

// acceptDrain stores the cluster's drain flag. A response from a node that lags behind changes nothing.
func (a *Agent) acceptDrain(d *agentapi.Drain) {
	a.mu.Lock()
	known := a.state.Drain
	a.mu.Unlock()
	if d != nil && d.Drained != known.Drained && d.AsOf >= known.AsOf {
		a.log.Info("the drain flag has changed", "drained", d.Drained)
		_ = a.update(func(s *State) { s.Drain = *d }) // update reports its error.
		a.syncWanted.fire()
	}
}

// healthLoop keeps an instance's health URL up to date until the instance is retired.
func (a *Agent) healthLoop(ctx context.Context, i *Instance) {
	var traffic envoy.Idleness
	for wait := time.Duration(0); sleep(ctx, wait, nil) && a.roleOf(i) != Draining; {
		before := a.healthOf(i)
		reason, err := a.applyHealth(ctx, i)
		if !i.process.Exited() { // Otherwise its directory is being deleted.
			a.report("update the health URL", err)
		}
		a.watchTraffic(ctx, i, &traffic)
		now := a.healthOf(i)
		if now.Served != before.Served || now.failing != before.failing || now.idle != before.idle {
			a.log.Info("health changed", "instance", i.ID, "health_url", cmp.Or(reason, agentapi.HealthServing), "idle", now.idle)
			a.syncWanted.fire()
		}
		if wait = healthInterval; !now.Served {
			wait = min(pollInterval+i.Process.Uptime()/100, 2*healthInterval)
		}
	}
}

func (a *Agent) healthOf(i *Instance) health {
	a.mu.Lock()
	defer a.mu.Unlock()
	return i.Health
}

// applyHealth sets the response of the health URL, and returns why it fails, or "".
func (a *Agent) applyHealth(ctx context.Context, i *Instance) (reason string, err error) {
	h := a.healthOf(i)
	if !h.Served {
		if reason = a.notReady(ctx, i); reason == "" {
			_ = a.update(func(*State) { i.Health.Served = true }) // update reports its error.
		}
	}
	a.mu.Lock()
	withdrawal := a.withdrawalLocked(i)
	a.mu.Unlock()
	reason = cmp.Or(withdrawal, reason)
	if err := a.writeHealth(i, reason); err != nil {
		return reason, err
	}
	// An Envoy that is starting or hung does not respond. The status shows that, and the next round retries.
	switch {
	case withdrawal != "" && !h.failing:
		// The time is saved first, so that the next agent knows what to undo.
		if h.WithdrawnAt == 0 {
			_ = a.update(func(*State) { i.Health.WithdrawnAt = envoy.SinceBoot() }) // update reports its error.
		}
		failing := i.admin().Post(ctx, "/healthcheck/fail") == nil
		a.mu.Lock()
		if i.Health.failing = failing; !failing || h.WithdrawnAt == 0 {
			i.Health.WithdrawnAt = envoy.SinceBoot() // Until it responds, Envoy may not have read the route.
		}
		a.mu.Unlock()
	case withdrawal == "" && h.WithdrawnAt != 0 && i.admin().Post(ctx, "/healthcheck/ok") == nil:
		_ = a.update(func(*State) { i.Health = health{Served: i.Health.Served} }) // update reports its error.
	}
	return reason, nil
}

// notReady returns why a new Envoy must not get traffic yet, or "".
func (a *Agent) notReady(ctx context.Context, i *Instance) string {
	if !i.admin().Live(ctx) {
		return agentapi.HealthStarting
	}
	a.rejections(ctx, i)
	listeners, warming, err := i.admin().Listeners(ctx)
	switch {
	case err != nil:
		return agentapi.HealthStarting
	case i.rejections.AffectListeners():
		return "starting: Envoy rejected a listener or its routes"
	case warming:
		return "starting: a listener is waiting for its configuration"
	case !slices.ContainsFunc(listeners, func(name string) bool { return !envoy.IsInternal(name) }):
		return "starting: Envoy has no listener"
	}
	return ""
}

// watchTraffic notes whether a withdrawn instance still has traffic.
func (a *Agent) watchTraffic(ctx context.Context, i *Instance, traffic *envoy.Idleness) {
	h := a.healthOf(i)
	if !h.failing {
		*traffic = envoy.Idleness{}
		return
	}
	idle, inFlight := traffic.Check(ctx, i.admin())
	a.mu.Lock()
	defer a.mu.Unlock()
	i.Health.idle, i.Health.inFlight = idle && a.graceLeft(h) <= 0, inFlight
}

// graceLeft returns how much longer a load balancer may need to notice a withdrawal.
func (a *Agent) graceLeft(h health) time.Duration {
	return h.WithdrawnAt + a.config.EffectiveHealthGrace() - envoy.SinceBoot()
}

// awaitWithdrawal waits until the load balancers have had the time to notice that Envoy is about to stop,
// or until cancelled returns true. It does not wait for an Envoy that has hung.
func (a *Agent) awaitWithdrawal(ctx context.Context, cancelled func() bool) {
	began := time.Now()
	pending := func(i *Instance) bool {
		h := a.healthOf(i)
		switch {
		case i.Spec.HealthAddress == "" || !h.Served || a.roleOf(i) == Draining || i.process.Exited():
			return false
		case h.failing:
			return a.graceLeft(h) > 0
		}
		return time.Since(began) < hungAfter && !i.unresponsive.Load()
	}
	for slices.ContainsFunc(a.instances(), pending) && !cancelled() && sleep(ctx, pollInterval, nil) {
	}
}

// healthFacts describes the machine's state towards its load balancer. e describes the active Envoy.
func (a *Agent) healthFacts(e *agentapi.Envoy) *agentapi.Health {
	a.mu.Lock()
	defer a.mu.Unlock()
	facts, withdrawn, idle := &agentapi.Health{State: agentapi.HealthStarting}, a.state.Drain.Drained, true
	for _, i := range a.state.Instances {
		idle = idle && i.Health.idle && i.Role != Draining
		facts.InFlight += i.Health.inFlight
	}
	if i := a.state.active(); i != nil {
		facts.Address = i.Spec.HealthAddress
		withdrawn = a.withdrawalLocked(i) != "" || i.Health.WithdrawnAt != 0
		idle = idle && a.withdrawalLocked(i) != ""
		if i.Health.Served {
			facts.State = agentapi.HealthServing
		}
	}
	switch {
	case e != nil && e.State == Unresponsive:
		facts.State = ""
	case withdrawn && idle:
		facts.State = agentapi.HealthDrained
	case withdrawn:
		facts.State = agentapi.HealthDraining
	}
	return facts
}
