package ingress

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// In ingress-nginx, any Ingress can change how the others match. Here, a newcomer from another
// namespace may only add unclaimed paths and hosts. [History] says who the newcomer is.

// arrival is an Ingress's use of one name.
type arrival struct {
	*source

	round uint32
}

func (s *source) arrivalAt(name string) arrival { return arrival{s, s.rounds[name]} }

// compareArrivals puts the earliest first.
func compareArrivals(a, b arrival) int {
	return cmp.Or(cmp.Compare(a.round, b.round), compareAges(a.source, b.source))
}

// intrudes reports whether an Ingress has arrived after another one, and is in another namespace.
func (a arrival) intrudes(on arrival) bool {
	return a.Ingress.Namespace != on.Ingress.Namespace && compareArrivals(a, on) > 0
}

// intrudes is [arrival.intrudes] for two Ingresses of the host.
func (h *host) intrudes(s, on *source) bool {
	return s.arrivalAt(h.name).intrudes(on.arrivalAt(h.name))
}

// mayChange reports whether an Ingress may change the whole host, and blocks it otherwise.
func (h *host) mayChange(s *source, field string) bool {
	owner := h.sources[0]
	if s.Ingress.Namespace == owner.Ingress.Namespace {
		return true
	}
	reason := "belongs to the older Ingress %s in another namespace"
	if compareAges(s, owner) <= 0 {
		reason = "belongs to the Ingress %s in another namespace, because that one has had the host first, or serves its path /"
	}
	s.add(Blocked, field, "This would change all paths of %s, which "+reason+". Move the setting or this Ingress there.", h, owner.id())
	return false
}

// mayProtect is mayChange for a setting that may keep clients away from the paths of other Ingresses.
func (h *host) mayProtect(s *source, field string) bool {
	allowed := h.mayChange(s, field)
	if !allowed {
		h.loseProtection(s)
	}
	return allowed
}

// loseProtection records that the other paths of an Ingress's namespace lack its protection.
func (h *host) loseProtection(s *source) {
	if namespace := s.Ingress.Namespace; h.unprotected[namespace] == nil {
		h.unprotected[namespace] = s
	}
}

// closeUnprotected closes the paths that have lost a protection. The other hosts of their Ingresses
// never had it, and stay in service.
func (h *host) closeUnprotected() {
	for _, l := range h.locations {
		s := l.source
		cause := h.unprotected[s.Ingress.Namespace]
		if cause == nil || cause == s {
			continue
		}
		l.closed = true
		s.record(Finding{"spec.rules", Blocked, fmt.Sprintf(
			"Its paths on %s are closed, because the protection of the Ingress %s cannot apply there.", h, cause.id())})
	}
}

// otherNames returns the names that an Ingress wants as aliases or as redirects.
func (s *source) otherNames() []string {
	names := slices.Clone(s.aliases)
	for i := 0; s.wwwRedirect && i < len(s.Ingress.Spec.Rules); i++ {
		names = append(names, toggleWWW(s.Ingress.Spec.Rules[i].Host))
	}
	return names
}

// otherNames has the first Ingress that wants each name as an alias or as a redirect.
type otherNames map[string]*source

// reserve adds another name of an Ingress, unless it is the host of an earlier one.
func (n otherNames) reserve(s *source, name string, hosts map[string]*host) {
	if n[name] == nil && hosts[name] == nil {
		n[name] = s
	}
}

// allow reports whether an Ingress may use a name, and blocks it otherwise.
func (n otherNames) allow(s *source, name, field string) bool {
	owner := n[name]
	if owner == nil || !s.arrivalAt(name).intrudes(owner.arrivalAt(name)) {
		return true
	}
	s.add(Blocked, field, "The host %s is another name of the earlier Ingress %s in another namespace.", name, owner.id())
	return false
}

func toggleWWW(name string) string {
	if bare, found := strings.CutPrefix(name, "www."); found {
		return bare
	}
	return "www." + name
}

// limitWildcardCertificates removes each certificate that would replace the default one for an earlier host
// in another namespace.
func (c *converter) limitWildcardCertificates(hosts []*host) {
	for _, h := range hosts {
		for _, name := range append([]string{h.name}, h.aliases...) {
			for rest := strings.TrimPrefix(name, "*."); rest != "" && h.certificate == nil && h.passthrough == nil; {
				_, rest, _ = strings.Cut(rest, ".")
				wildcard := c.hosts["*."+rest]
				if wildcard == nil || wildcard.certificate == nil {
					continue
				}
				s := wildcard.certificate.source
				if !s.arrivalAt(wildcard.name).intrudes(h.sources[0].arrivalAt(h.name)) {
					break
				}
				wildcard.certificate = nil
				s.add(Partial, "spec.tls", "The host %s gets the default certificate, because this one would also apply to %s of the "+
					"earlier Ingress %s. Give that host a certificate.", wildcard, name, h.sources[0].id())
			}
		}
	}
}

// dropIntruders removes and blocks each prefix or regular expression that precedes an earlier path of another
// namespace, and may take all of its requests.
func (h *host) dropIntruders(locations []*location) []*location {
	earliest := map[string]*location{} // of the later locations, by each prefix of their literal start
	var kept []*location
	for _, l := range slices.Backward(locations) {
		start := strings.ToLower(l.pattern.start)
		if victim := earliest[start]; victim != nil && h.intrudes(l.source, victim.source) {
			l.source.add(Blocked, l.field, "The path could take all requests from one of the earlier Ingress %s in another namespace. "+
				"Start it with a literal prefix of its own.", victim.source.id())
			if s := l.source; s.addresses != nil || s.passwords != nil || s.authURL != nil { // a shorter path would get its requests
				h.loseProtection(s)
			}
			continue
		}
		kept = append(kept, l)
		for i := 0; !l.fallback && i <= len(start); i++ {
			other := earliest[start[:i]]
			if other == nil || compareArrivals(l.source.arrivalAt(h.name), other.source.arrivalAt(h.name)) < 0 {
				earliest[start[:i]] = l
			}
		}
	}
	slices.Reverse(kept)
	return kept
}

// ownedPaths counts the paths from the namespace that owns the host.
func (h *host) ownedPaths() (n int) {
	for _, l := range h.paths {
		if l.source.Ingress.Namespace == h.sources[0].Ingress.Namespace {
			n++
		}
	}
	return n
}

// limitOtherPaths applies [maxAliasPaths] to the other namespaces, whose newest paths lose.
func (h *host) limitOtherPaths() {
	size := 0
	h.paths = slices.DeleteFunc(h.paths, func(l *location) bool {
		if l.source.Ingress.Namespace == h.sources[0].Ingress.Namespace {
			return false
		}
		if size += len(h.aliases); size > maxAliasPaths {
			l.source.add(Blocked, "spec.rules", "The aliases of %s times its paths exceed %d. Use another host.", h, maxAliasPaths)
			delete(h.claims, l.claim())
		}
		return size > maxAliasPaths
	})
}
