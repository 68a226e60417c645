package preflight

import (
	"cmp"
	"context"
	"errors"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/revision"
)

// maxSiteAddresses is the number of addresses of one backend that "ecpctl sites probe" tries. The others
// are not listed.
const maxSiteAddresses = 16

// ErrNoSite means that a fleet does not serve a site.
var ErrNoSite = errors.New("the fleet does not serve the site")

// ForSite plans requests to the present backends and authorization servers of a site. It returns nil
// if the site has none that can be probed.
func ForSite(f Fleet, site string) (*Plan, error) {
	c := newConfig(f, revision.FocusOnSites(site))
	if len(c.bySite[site]) == 0 {
		return nil, ErrNoSite
	}
	p := newPlan(f, MaxRequests)
	p.sampleSize = maxSiteAddresses
	for _, h := range c.bySite[site] {
		for _, r := range c.rules(h) {
			if p.needs(r) {
				p.addRule(r, nil)
			}
		}
	}
	if len(p.trials) == 0 {
		return nil, nil
	}
	return p, nil
}

// Results sends the plan's probe, and returns the result for each address.
func (p *Plan) Results(ctx context.Context, sender probe.Sender) (*wire.SiteProbe, error) {
	results, err := p.observe(ctx, sender, false)
	if err != nil {
		return nil, err
	}
	p.probed = p.fleet.probedBackends(p.trials, results)
	out := &wire.SiteProbe{}
	for _, t := range p.trials {
		for _, a := range t.backend {
			o := a.observation(results)
			out.Proxy = cmp.Or(out.Proxy, o.proxy)
			result := wire.ProbeResult{Rule: t.rule.Rule, Backend: o.address, Status: o.result.Status, Detail: o.reason() + o.remark()}
			health := t.relevant(o)
			// Nothing counts as healthy without evidence that it serves the rule's requests.
			result.Failed = health >= failing || health == unknown || o.passesHealthCheck
			if t.isAuthServer {
				result.Detail += " (authorization server)"
			}
			out.Results = append(out.Results, result)
		}
	}
	return out, nil
}
