package controller

import (
	"maps"
	"reflect"
	"slices"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Pacing lets changes overtake each other, which is safe only if they are unrelated. In this file, old
// and o are the served and the new version of an object.

// hostsOf returns the hostnames of an object, which may be nil. The empty name stands for all.
func hostsOf(o *object) []string {
	if o == nil {
		return nil
	}
	if o.kind == kindIngress {
		return ingressOf(o).hosts()
	}
	if !slices.Contains(attachedKinds, o.kind) {
		return nil
	}
	type names struct {
		Hostnames []string
		Listeners []struct{ Hostname string }
	}
	spec := decode[struct{ Spec names }](o.document).Spec
	hosts := spec.Hostnames
	for _, l := range spec.Listeners {
		hosts = append(hosts, l.Hostname)
	}
	if len(hosts) == 0 {
		return []string{""}
	}
	return hosts
}

// certifiedHosts returns the hostnames for which an Ingress or a ListenerSet has a certificate.
func certifiedHosts(o *object) (hosts []string) {
	if o.kind == kindListenerSet && hasCertificate(o) {
		return hostsOf(o)
	}
	in := ingressOf(o)
	for _, tls := range in.Spec.TLS {
		for _, rule := range in.Spec.Rules {
			isListed := slices.ContainsFunc(tls.Hosts, func(pattern string) bool { return coversHost(pattern, rule.Host) })
			if tls.SecretName != "" && isListed {
				hosts = append(hosts, rule.Host)
			}
		}
	}
	return hosts
}

func hasCertificate(o *object) bool {
	return slices.ContainsFunc(o.refs, func(ref reference) bool { return ref.kind == kindSecret })
}

func coversHost(pattern, host string) bool {
	return pattern == "" || coversHostname(pattern, host)
}

// hostSets has the hostnames of some documents, and those of them with a certificate.
type hostSets struct{ all, certified map[string]bool }

func servedHosts(groups ...documents) hostSets {
	sets := hostSets{all: map[string]bool{}, certified: map[string]bool{}}
	for _, group := range groups {
		for _, o := range group {
			for _, host := range hostsOf(o) {
				sets.all[host] = true
			}
			for _, host := range certifiedHosts(o) {
				sets.certified[host] = true
			}
		}
	}
	return sets
}

// overlaps reports whether any request for a hostname, which may be a pattern, matches one of the hosts.
func (s hostSets) overlaps(host string) bool {
	for other := range s.all {
		if coversHost(other, host) || coversHost(host, other) {
			return true
		}
	}
	return false
}

// addsChain recognizes the usual reason for replacing a listener, a new HTTPS host, without a dry run.
// A dry run could not tell it from the harmless changes beside it.
func addsChain(o *object, served hostSets) bool {
	return hasCertificate(o) && slices.ContainsFunc(certifiedHosts(o), func(host string) bool { return !served.certified[host] })
}

// mayWait reports whether a change can wait for minutes. Backends must not, and neither must access
// control for a host that is in service.
func (v *view) mayWait(old, o *object, served hostSets) bool {
	if policyOf(o).access {
		return false
	}
	if old != nil && mayWithdraw(old, o) {
		return false
	}
	isServed := slices.ContainsFunc(hostsOf(o), served.overlaps)
	switch {
	case o.kind == kindIngress:
		protectsHost := isServed && ingressOf(o).Protected
		return !protectsHost || changesOnlyTLS(old, o)
	case slices.Contains(attachedKinds, o.kind):
		return !isServed || !v.isProtected(o)
	}
	return slices.Contains([]string{kindGateway, policyapi.KindBackendTrafficPolicy, policyapi.KindClientTrafficPolicy}, o.kind)
}

// mayWithdraw reports whether an edit may keep clients out, or drops a host or a Secret. Even the removal of
// an access setting can keep clients out, if that setting trusts their headers.
func mayWithdraw(old, o *object) bool {
	changesAccess := policyOf(old).access || changesAccessRules(old, o) || changesAccessRules(o, old)
	dropsHost := lacksOne(hostsOf(o), hostsOf(old), func(host, pattern string) bool { return coversHost(pattern, host) })
	dropsSecret := slices.ContainsFunc(old.refs, func(ref reference) bool {
		isKept := slices.ContainsFunc(o.refs, func(other reference) bool { return other.id == ref.id })
		return ref.kind == kindSecret && !isKept
	})
	return changesAccess || dropsHost || dropsSecret || mayRevoke(old, o)
}

// changesOnlyTLS reports whether an edit keeps the routing of an Ingress, as the arrival of its Secret does.
func changesOnlyTLS(old, o *object) bool {
	if typed[*ingressObject](old) == nil || o == nil {
		return false
	}
	a, b := ingressOf(old), ingressOf(o)
	spec := a.Spec
	spec.TLS = b.Spec.TLS
	return reflect.DeepEqual(spec, b.Spec) && maps.Equal(a.Annotations, b.Annotations)
}

// changeScope describes how a change can depend on other changes.
type changeScope struct {
	id string
	// hosts are those whose requests it may move.
	hosts []string
	// needs has the IDs of its parents, and of the objects that the served version refers to.
	needs []string
}

// scopeOf describes a change. One of the versions may be nil.
func scopeOf(old, o *object) (s changeScope) {
	if old != nil {
		s.id = old.id
		for _, ref := range old.refs {
			s.needs = append(s.needs, ref.id)
		}
	}
	if o != nil {
		s.id = o.id
		s.needs = append(s.needs, o.parents...)
	}
	if kindOf(s.id) == kindGateway {
		s.hosts = []string{""}
	} else if !changesOnlyTLS(old, o) {
		s.hosts = slices.Concat(hostsOf(old), hostsOf(o))
	}
	return s
}

func (s changeScope) overlaps(other changeScope) bool { return s.reaches(other) || other.reaches(s) }

func (s changeScope) reaches(other changeScope) bool {
	if s.id == other.id || slices.Contains(s.needs, other.id) {
		return true
	}
	return slices.ContainsFunc(s.hosts, func(pattern string) bool {
		return slices.ContainsFunc(other.hosts, func(host string) bool { return coversHost(pattern, host) })
	})
}

func (p *plan) scopes(changes documents) (all []changeScope) {
	for id, o := range changes {
		all = append(all, scopeOf(p.previous[id], o))
	}
	return all
}

// urgentScopes describes the removals and stubs, which are part of every write.
func (p *plan) urgentScopes(base documents) (all []changeScope) {
	if !p.urgent {
		return nil
	}
	either := documents{}
	maps.Copy(either, base)
	maps.Copy(either, p.documents)
	for id := range either {
		if !same(base[id], p.documents[id]) {
			all = append(all, scopeOf(base[id], p.documents[id]))
		}
	}
	return all
}

// related returns the changes that overlap one of some scopes, directly or through each other.
func (p *plan) related(to []changeScope, changes documents) documents {
	found, remaining := documents{}, p.scopes(changes)
	for ; len(to) > 0; to = to[1:] {
		unrelated := remaining[:0]
		for _, s := range remaining {
			if s.overlaps(to[0]) {
				found[s.id] = changes[s.id]
				to = append(to, s)
			} else {
				unrelated = append(unrelated, s)
			}
		}
		remaining = unrelated
	}
	return found
}
