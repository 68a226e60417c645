package gateway

import (
	"cmp"
	"slices"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// role says which piece of a split fleet a builder and its generator work on. It is nil for a whole fleet.
type role struct {
	isRoot bool
	// hasPolicies is that of the whole fleet.
	hasPolicies bool
	// crowdedPorts and parts are set only for the root.
	crowdedPorts map[portKey]bool
	parts        []*summary
	// summary is the output.
	summary summary
}

func (r *role) isPart() bool { return r != nil && !r.isRoot }

// otherParts returns the summaries that the root must take into account.
func (r *role) otherParts() []*summary {
	if r == nil {
		return nil
	}
	return r.parts
}

// summary has what the rest of a fleet must know about a part or the root.
type summary struct {
	// isEntangled means that the result could be different with the other documents of the fleet.
	isEntangled bool
	// ports has the ports with serving listeners.
	ports map[portKey]*portSummary
	// services has the port with which each Service is used, if it has only one.
	services []servicePort

	answers *answers
	// attachedSets is by the ID of the Gateway.
	attachedSets map[string]int32
	// overriders has [policy.overriders] by the ID of the policy.
	overriders map[string]map[string]string
	// oidcPolicies and usesOIDCFilter are the input of [generator.addOIDCFilter].
	oidcPolicies   []string
	usesOIDCFilter bool

	// These counts are limited for the whole fleet.
	size, policyBytes, retryBytes, largestPending, hostnames, shadows int
}

// portSummary is the share of a part or the root in a port.
type portSummary struct {
	// listeners counts those that serve. A part has only those of its ListenerSets on a TLS port.
	listeners int
	// settings is [port.settings].
	settings string
	// hosts and needs are those of a part's virtual hosts on an HTTP port.
	hosts []string
	needs filterNeeds
	// protectsAllHosts means that a protected route without hostnames gets the requests of unknown hosts.
	protectsAllHosts bool
}

type servicePort struct {
	id   string
	port int32
}

// summarizeGraph follows the builder. The root then takes over what the parts have found.
func (b *builder) summarizeGraph() {
	s := &b.role.summary
	s.answers = b.env.answers
	s.hostnames = b.hostnames
	s.isEntangled = b.isEntangled
	s.oidcPolicies = b.oidcPolicies()
	s.ports = make(map[portKey]*portSummary, len(b.ports))
	for _, p := range b.ports {
		b.summarizePort(p)
	}
	for id, x := range b.services {
		s.isEntangled = s.isEntangled || x.hasPortConflict // the error names the first user
		if x.usedBy != "" {
			s.services = append(s.services, servicePort{id, x.usedPort})
		}
	}
	if b.role.isRoot {
		b.importParts()
		return
	}

	s.attachedSets = map[string]int32{}
	for _, p := range b.parents {
		if p.kind == "Gateway" {
			s.attachedSets[p.id] = p.gateway.attachedSets
		}
		// Whether an invalid listener keeps its hostname depends on the listeners that the root has.
		isInvalidHTTP := func(l *listener) bool { return l.Protocol == gatewayv1.HTTPProtocolType && !l.serves() }
		s.isEntangled = s.isEntangled || slices.ContainsFunc(p.listeners, isInvalidHTTP)
	}
	s.overriders = map[string]map[string]string{}
	for _, p := range b.policies {
		if p.overriders != nil {
			s.overriders[p.id] = p.overriders
		}
	}
}

func (b *builder) summarizePort(p *port) {
	if b.role.isPart() && p.first.Protocol != gatewayv1.HTTPProtocolType {
		p.serving = slices.DeleteFunc(p.serving, func(l *listener) bool { return l.parent.kind == "Gateway" })
	}
	own := &portSummary{listeners: len(p.serving), settings: p.settings}
	if own.settings == "" && len(p.serving) > 0 {
		own.settings = p.sharedSettings(nil)
	}
	for _, l := range p.serving {
		isProtected := func(r *route) bool { return r.hasRawFilter() || r.protector(l) != nil }
		own.protectsAllHosts = own.protectsAllHosts || slices.ContainsFunc(l.routes[anyHost], isProtected)
	}
	b.role.summary.ports[p.portKey] = own
}

// importParts completes the root's recorded answers, and the status of the shared documents.
func (b *builder) importParts() {
	for _, s := range b.role.parts {
		b.env.add(s.answers)
		for id, count := range s.attachedSets {
			b.parents[id].gateway.attachSets(count)
		}
		for _, p := range b.policies {
			for gatewayID, winner := range s.overriders[p.id] {
				p.noteOverride(gatewayID, winner)
			}
		}
	}
}

// summarizeOutput follows the generator.
func (g *generator) summarizeOutput() {
	s := &g.role.summary
	s.size = g.size
	s.policyBytes = g.policyBytes
	s.retryBytes = g.retryBytes
	s.largestPending = g.largestPending
	s.shadows = g.shadows
}

// isCrowded reports whether a TLS port has more than [maxListedListeners] in the whole fleet.
func (g *generator) isCrowded(p *port) bool {
	if g.role == nil {
		return len(p.serving) > maxListedListeners
	}
	return !g.role.isRoot || g.role.crowdedPorts[p.portKey] || len(p.serving) > maxListedListeners
}

// keepOwnHosts returns the hostnames on an HTTP port that the listeners of a part's ListenerSets serve.
func (g *generator) keepOwnHosts(p *port, hostnames []string) []string {
	own := slices.DeleteFunc(hostnames, func(hostname string) bool {
		l := p.listenerFor(hostname)
		return l == nil || l.parent.kind == "Gateway"
	})
	g.role.summary.ports[p.portKey].hosts = own
	return own
}

// importHosts adds the needs of the parts' virtual hosts to the root's table for an HTTP port, and removes the
// challenges that those answer.
func (g *generator) importHosts(p *port, t *routeTable, challenges map[string]bool) {
	for _, s := range g.role.otherParts() {
		if theirs := s.ports[p.portKey]; theirs != nil {
			t.filterNeeds.add(theirs.needs)
			for _, hostname := range theirs.hosts {
				delete(challenges, hostname)
			}
		}
	}
}

// isIndependent checks, for a root that has been translated, that it and its parts agree on what they share.
func (r *role) isIndependent() bool {
	if r.summary.isEntangled {
		return false
	}
	all := append(slices.Clip(r.parts), &r.summary)
	ports := map[portKey]portSummary{}
	servicePorts := make(map[string]int32, len(r.parts[0].services)*len(all))
	for _, s := range all {
		for key, own := range s.ports {
			total := ports[key]
			total.listeners += own.listeners
			total.settings = cmp.Or(total.settings, own.settings)
			if own.settings != "" && own.settings != total.settings {
				return false
			}
			ports[key] = total
		}
		for _, use := range s.services {
			if port, seen := servicePorts[use.id]; seen && port != use.port {
				return false
			}
			servicePorts[use.id] = use.port
		}
	}
	for key, own := range r.summary.ports {
		// A listener that takes a hostname from such a route gets a notice.
		if own.protectsAllHosts && ports[key].listeners > own.listeners {
			return false
		}
	}
	for key := range r.crowdedPorts {
		if ports[key].listeners <= maxListedListeners {
			return false
		}
	}
	return true
}
