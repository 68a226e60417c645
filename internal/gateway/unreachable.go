package gateway

import (
	"cmp"
	"fmt"
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/envoy/lint"
)

// ReasonHostnameTaken is the reason of a finding about a listener that takes a hostname from a route.
const ReasonHostnameTaken = "HostnameTaken"

// maxShadows limits the unreachable matches that one translation keeps track of.
const maxShadows = 10_000

// attachment has the routes of a listener that declare the same hostname.
type attachment struct {
	listener *listener
	declared string
	// hostname is the intersection of declared with the listener's hostname.
	hostname string
}

func (a attachment) routes() []*route { return a.listener.routes[a.declared] }

// attachments returns, in a fixed order, the attachments of serving listeners that satisfy a condition.
func (b *builder) attachments(keep func(attachment) bool) (out []attachment) {
	for _, p := range b.ports {
		for _, l := range p.serving {
			for declared := range l.routes {
				hostname, _ := intersect(declared, l.hostname)
				if a := (attachment{l, declared, hostname}); keep(a) {
					out = append(out, a)
				}
			}
		}
	}
	slices.SortFunc(out, func(x, y attachment) int {
		return cmp.Or(cmp.Compare(x.listener.parent.id, y.listener.parent.id), cmp.Compare(x.listener.Name, y.listener.Name),
			cmp.Compare(x.hostname, y.hostname), cmp.Compare(x.declared, y.declared))
	})
	return out
}

// warnUnreachable warns about the hostnames and matches of routes that get no traffic, if a written
// document is the loser or the winner. It must follow the generator, whose limits bound its work.
func (b *builder) warnUnreachable() {
	if len(b.written) == 0 {
		return
	}
	affected := map[string]bool{}
	taken := b.attachments(func(a attachment) bool {
		if slices.ContainsFunc(a.routes(), func(r *route) bool { return b.written[r.id] }) {
			affected[a.hostname] = true
		}
		return a.hostname != a.listener.hostname && a.listener.port.listenerFor(a.hostname) != a.listener
	})
	b.warnTakenHostnames(taken)
	b.warnOfGuests()
	b.noticeBypassedFilters()
	b.warnShadowedMatches(affected)
	b.noticeRedirectLoops()
}

// warnTakenHostnames warns about the routes whose hostname a more specific listener serves without them.
func (b *builder) warnTakenHostnames(taken []attachment) {
	type use struct {
		route    *route
		hostname string
	}
	warned := map[use]bool{}
	for _, a := range taken {
		winner, served := a.listener.port.listenerFor(a.hostname), map[*route]bool{}
		for _, r := range winner.routes[a.declared] {
			served[r] = true
		}
		for _, r := range a.routes() {
			if served[r] || warned[use{r, a.hostname}] || !b.written[r.id] && !b.written[winner.parent.id] {
				continue
			}
			warned[use{r, a.hostname}] = true
			b.problems = append(b.problems, Problem{
				Location: specOf(r.id).item("hostnames", slices.Index(r.hostnames(), gatewayv1.Hostname(a.declared))),
				Severity: Warning,
				Detail: fmt.Sprintf("the route gets no traffic for %s on port %d, because listener %s of %s serves that hostname; "+
					"attach the route to that listener", a.hostname, winner.Port, winner.Name, winner.parent.id),
				Converse: new(winner.takes(a.hostname, r, Warning)),
			})
		}
	}
}

func (l *listener) takes(hostname string, from *route, severity Severity) Problem {
	return Problem{
		Location: l.at.field("hostname"), Severity: severity, Reason: ReasonHostnameTaken,
		Detail: fmt.Sprintf("listener %s takes %s on port %d from %s", l.Name, hostname, l.Port, from.id),
	}
}

// noticeBypassedFilters reports the listeners of written ListenerSets that take a hostname from a
// wildcard route with a raw filter or a SecurityPolicy. The route keeps its other names, so that may be intended.
func (b *builder) noticeBypassedFilters() {
	type declaration struct {
		listener *listener
		hostname string
	}
	filtered := map[declaration]*route{}
	for _, a := range b.attachments(func(a attachment) bool { return a.declared[0] == '*' }) {
		if i := slices.IndexFunc(a.routes(), func(r *route) bool { return r.hasRawFilter() || r.protector(a.listener) != nil }); i >= 0 {
			filtered[declaration{a.listener, a.declared}] = a.routes()[i]
		}
	}
	for _, doc := range b.byKind["ListenerSet"] {
		if len(filtered) == 0 || !b.written[b.identify(doc.ID).id] {
			continue
		}
		for _, l := range b.parents[doc.ID].listeners {
			wider := slices.Collect(covering(l.hostname))[1:]
			if len(wider) == 0 || !l.serves() {
				continue
			}
			former := l.port.listenerFor(wider[0])
			for _, declared := range wider {
				r := filtered[declaration{former, declared}]
				if r != nil && !slices.Contains(l.routes[declared], r) && !slices.Contains(l.routes[l.hostname], r) {
					p := l.takes(l.hostname, r, Notice)
					if r.hasRawFilter() {
						p.Detail += ", whose raw filters, such as a login, then do not apply to that hostname"
					} else if protector := r.protector(former); protector != l.security {
						p.Detail += ", so " + protector.id + " does not apply to that hostname"
					} else {
						continue
					}
					b.problems = append(b.problems, p)
					break
				}
			}
		}
	}
}

// protector returns a SecurityPolicy that keeps clients out of one of the route's rules on a listener, or nil.
func (r *route) protector(l *listener) *policy {
	for rule := range r.policies {
		if p := policiesOf(l, r, rule).protector(); p != nil {
			return p
		}
	}
	return nil
}

func (r *route) hasRawFilter() bool {
	return slices.ContainsFunc(r.rules, func(x *rule) bool { return x.protection().hasRawFilter })
}

// hostnames returns the hostnames in the spec of a route.
func (r *route) hostnames() []gatewayv1.Hostname {
	switch object := r.object.(type) {
	case *gatewayv1.HTTPRoute:
		return object.Spec.Hostnames
	case *gatewayv1.GRPCRoute:
		return object.Spec.Hostnames
	case *gatewayv1.TLSRoute:
		return object.Spec.Hostnames
	}
	return nil
}

// routeHost is a hostname in the spec of a route, or "" if the route has none.
type routeHost struct {
	route    *route
	hostname string
}

func (r *route) host(declared string) routeHost {
	if len(r.hostnames()) == 0 {
		declared = ""
	}
	return routeHost{r, declared}
}

// candidate is a match in a virtual host.
type candidate struct {
	routeHost

	rule  *rule
	index int // in the rule
}

func (c candidate) match() *match { return c.rule.matches[c.index] }

// location returns that of the rule if it has one match, since the match may be an implicit default.
func (c candidate) location() Location {
	if len(c.rule.matches) == 1 {
		return c.rule.at
	}
	return c.rule.at.item("matches", c.index)
}

// shadow records that another match takes all requests of a match, on one or more listeners.
type shadow struct {
	loser, winner candidate
	at            attachment
	listeners     int
}

// candidates returns the matches that belong to a hostname of a listener, in order of precedence.
// Wildcards count only for the listener's own hostname: otherwise they also serve other names.
func (a attachment) candidates() (out []candidate) {
	seen := map[*route]bool{}
	for declared := range covering(a.hostname) {
		start := len(out)
		for _, r := range a.listener.routes[declared] {
			if seen[r] || r.isMaintenance() {
				continue
			}
			seen[r] = true
			for _, x := range r.rules {
				for i, m := range x.matches {
					if m != nil {
						out = append(out, candidate{r.host(declared), x, i})
					}
				}
			}
		}
		slices.SortStableFunc(out[start:], func(x, y candidate) int {
			return slices.Compare(y.match().rank[:], x.match().rank[:])
		})
		if a.hostname != a.listener.hostname {
			break
		}
	}
	return out
}

// findShadows compares the matches for the given hostnames.
func (b *builder) findShadows(hostnames map[string]bool) (shadows []*shadow) {
	byLoser, cache := map[candidate]*shadow{}, lint.MatchCache{}
	hosts := slices.CompactFunc(b.attachments(func(a attachment) bool { return hostnames[a.hostname] }),
		func(x, y attachment) bool { return x.listener == y.listener && x.hostname == y.hostname })
	for _, a := range hosts {
		if a.listener.port.listenerFor(a.hostname) != a.listener {
			continue
		}
		all := a.candidates()
		if len(all) < 2 {
			continue
		}
		table := make([]*routev3.RouteMatch, len(all))
		for i, c := range all {
			table[i] = c.match().envoy
		}
		for i, by := range cache.Shadowed(table) {
			if b.ctx.Err() != nil || len(shadows) == maxShadows {
				return shadows
			}
			loser, winner := all[i], all[by]
			if loser.rule == winner.rule || loser.route.expanded != nil && winner.route.expanded != nil { // the converter reports those
				continue
			}
			s := byLoser[loser]
			if s == nil {
				s = &shadow{loser: loser}
				byLoser[loser], shadows = s, append(shadows, s)
			}
			if s.listeners++; s.listeners == 1 || s.winner.rule.filters.redirect != nil {
				s.winner, s.at = winner, a
			}
		}
	}
	return shadows
}

// warnShadowedMatches warns about the matches that lose on all of their listeners. Losing on only
// some is often intended, as with a redirect to HTTPS, unless a raw filter may be bypassed.
func (b *builder) warnShadowedMatches(hostnames map[string]bool) {
	shadows := b.findShadows(hostnames)
	b.shadows = len(shadows)
	if len(shadows) == 0 {
		return
	}
	listeners := map[routeHost]int{}
	for _, a := range b.attachments(func(a attachment) bool { return a.listener.port.listenerFor(a.hostname) == a.listener }) {
		for _, r := range a.routes() {
			listeners[r.host(a.declared)]++
		}
	}
	warned := map[[2]Location]bool{}
	for _, s := range shadows {
		loser, winner, l := s.loser.location(), s.winner.location(), s.at.listener
		bypassed := len(s.loser.rule.filters.raw) > 0 && s.winner.rule.filters.redirect == nil
		if s.listeners < listeners[s.loser.routeHost] && !bypassed || warned[[2]Location{loser, winner}] {
			continue
		}
		warned[[2]Location{loser, winner}] = true
		where := fmt.Sprintf("for hostname %s on listener %s of %s", s.at.hostname, l.Name, l.parent.id)
		b.problems = append(b.problems, Problem{
			Location: loser, Severity: Warning,
			Detail: fmt.Sprintf("this match is unreachable %s, because %s of %s takes precedence and matches all of its requests; "+
				"change or remove one of them", where, winner.Path, winner.Document),
			Converse: &Problem{Location: winner, Severity: Warning, Detail: fmt.Sprintf(
				"this match takes precedence %s, and makes %s of %s unreachable; change or remove one of them",
				where, loser.Path, loser.Document)},
		})
	}
}
