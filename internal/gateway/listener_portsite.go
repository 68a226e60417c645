package gateway

import (
	"fmt"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// A site that is named :PORT has a ListenerSet like any other site, so that its policies cover all of
// its routes and nothing else. Its listener has no hostname, and would conflict with that of the
// Gateway on the same port. It joins that listener instead, and gets the hostnames that none of the
// Gateway's routes names.

// sitePort returns the PORT of the site :PORT if this is its listener, or else "".
func (l *listener) sitePort() string {
	port, found := strings.CutPrefix(l.parent.site, policyapi.PortSitePrefix)
	if !found || l.hostname != anyHost || l.Protocol != gatewayv1.HTTPProtocolType {
		return ""
	}
	return port
}

// admitsGuest reports whether a listener can join the Gateway's own on the port.
func (p *port) admitsGuest(l *listener) bool {
	own := p.claims[anyHost]
	if own == nil || p.guest != nil || l.sitePort() == "" {
		return false
	}
	return own.parent.kind == "Gateway" && own.Protocol == l.Protocol
}

// joined returns the Gateway's listener that this one has joined, or nil.
func (l *listener) joined() *listener {
	if l.port == nil || l.port.guest != l {
		return nil
	}
	return l.port.claims[anyHost]
}

// guestServes reports whether a hostname that has no listener of its own belongs to the port's guest.
func (p *port) guestServes(hostname string) bool {
	return p.guest != nil && p.guest.serves() && !p.claims[anyHost].hasRouteNaming(hostname)
}

// hasRouteNaming reports whether a route of the listener declares a hostname, or a wildcard for it.
func (l *listener) hasRouteNaming(hostname string) bool {
	for pattern := range covering(hostname) {
		if pattern != anyHost && len(l.routes[pattern]) > 0 {
			return true
		}
	}
	return false
}

// warnOfGuests warns about the Gateway's routes without hostnames that lose requests to a site :PORT.
func (b *builder) warnOfGuests() {
	loses := func(a attachment) bool {
		return a.declared == anyHost && a.listener.hostname == anyHost && a.listener.port.listenerFor(anyHost) != a.listener
	}
	for _, a := range b.attachments(loses) {
		guest := a.listener.port.guest
		for _, r := range a.routes() {
			if !b.written[r.id] && !b.written[guest.parent.id] {
				continue
			}
			b.problems = append(b.problems, Problem{
				Location: specOf(r.id), Severity: Warning,
				Detail: fmt.Sprintf("on port %d, the route gets traffic only for the hostnames that other routes name, because "+
					"the site :%s serves all others; give the route hostnames, or attach it to %s",
					guest.Port, guest.sitePort(), guest.parent.id),
				Converse: new(guest.takes("all unnamed hostnames", r, Warning)),
			})
		}
	}
}
