package preflight

import (
	"context"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// Target is a rule whose present backends are to be probed.
type Target struct {
	Site string
	// Routes are the rule's copies on the site's listeners.
	Routes []*wire.SiteRule
}

// Condition is what a probe has shown about a target.
type Condition uint8

// The conditions of a target.
const (
	// Inconclusive means that the probe had no result.
	Inconclusive Condition = iota
	// Unsupported means that the nodes do not know the addresses of the backends.
	Unsupported
	// Responding means that a backend has responded without a server error.
	Responding
	// Erring means that the best response was a 5xx.
	Erring
	// Unresponsive means that no backend has responded, or no authorization server.
	Unresponsive
)

// TargetResult is the result for one target.
type TargetResult struct {
	Condition Condition
	// Detail is, for example, "10.0.0.5:3000 refused the connection".
	Detail string
	// TimedOut is set if an Unresponsive backend has accepted the connection, and so may only be slow.
	TimedOut bool
	// Backends says to which of the rule's clusters the probe could connect.
	Backends []ProbedBackend
}

// ProbeTargets sends one probe, and returns the results of as many leading targets as fit into it, which
// is at least one. The probe is optional, so it never queues ahead of a write's. It uses GET, because
// a failure of HEAD would need a second probe to mean anything.
func ProbeTargets(ctx context.Context, sender probe.Sender, f Fleet, targets []Target) []TargetResult {
	var sites []string
	for _, target := range targets {
		sites = append(sites, target.Site)
	}
	c := newConfig(f, revision.FocusOnSites(sites...))
	p := newPlan(f, MaxRequests)
	var trials [][]trial
	for _, target := range targets {
		first := len(p.trials)
		p.addTarget(c, target)
		if first > 0 && (p.full || c.work > maxReadBytes) {
			break
		}
		trials = append(trials, p.trials[first:])
		if p.full {
			break
		}
	}
	for i := range p.requests {
		p.requests[i].UseGet = true
	}
	ctx, cancel := context.WithTimeout(ctx, probe.MaxTime)
	defer cancel()
	observations, _ := p.send(ctx, sender, p.requests, true) // after an error, they are all unknown
	results := make([]TargetResult, len(trials))
	for i, own := range trials {
		results[i] = resultOf(own, observations)
		results[i].Backends = f.probedBackends(own, observations)
	}
	return results
}

func (p *Plan) addTarget(c *config, target Target) {
	clear(p.planned) // several targets can have the same rule
	for _, h := range c.bySite[target.Site] {
		for _, r := range c.rules(h) {
			if slices.ContainsFunc(r.Routes, target.has) && p.needs(r) {
				p.addRule(r, nil)
			}
		}
	}
}

// has identifies a route by its name and its statistics, as the proxies' reports do.
func (t Target) has(route revision.Route) bool {
	return slices.ContainsFunc(t.Routes, func(own *wire.SiteRule) bool {
		sameName := own.Name == route.GetName() || explain.IsUnnamed(own.Name) && route.GetName() == ""
		return sameName && (own.Metrics == nil || own.Metrics.Route == strings.Trim(route.GetStatPrefix(), "."))
	})
}

func resultOf(trials []trial, observations []observation) TargetResult {
	var backends []attempt
	for _, t := range trials {
		if !t.isAuthServer {
			backends = append(backends, t.backend...)
		} else if o := bestOf(t.backend, observations); o.health >= silent {
			return TargetResult{Condition: o.condition(), Detail: "the authorization server " + o.address + " " + o.reason()}
		}
	}
	if len(backends) == 0 {
		return TargetResult{Condition: Unsupported}
	}
	best := bestOf(backends, observations)
	return TargetResult{Condition: best.condition(), Detail: best.address + " " + best.reason(), TimedOut: best.health == silent}
}

func (o observation) condition() Condition {
	switch {
	case o.health == unknown:
		return Inconclusive
	case o.works():
		return Responding
	case o.result.Outcome == probe.Responded:
		return Erring
	}
	return Unresponsive
}
