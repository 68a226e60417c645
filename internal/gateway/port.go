package gateway

import (
	"cmp"
	"math"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// portKey identifies a port in a fleet.
type portKey struct {
	transport string // "tcp" or "udp"
	number    uint32
}

func portOf(l *listener) portKey {
	key := portKey{"tcp", uint32(l.Port)}
	if l.Protocol == gatewayv1.UDPProtocolType {
		key.transport = "udp"
	}
	return key
}

// resourceName returns the name of the port's Envoy listener.
func (k portKey) resourceName() string {
	return generated.ListenerName(k.transport, k.number)
}

// port is an Envoy listener. It belongs to one Gateway: merging an internal Gateway with a public
// one would publish its routes.
type port struct {
	portKey

	gateway *gateway
	// first is the first listener that claimed the port. All others have a compatible protocol.
	first *listener
	// claims has the listeners by hostname. A listener keeps its claim while its certificate is
	// missing, so that a ListenerSet cannot take over the hostname meanwhile.
	claims map[string]*listener
	// guest is the listener of a site :PORT that has joined the Gateway's own, or nil. It has no claim.
	guest *listener
	// covered counts, for each wildcard, the claims that it covers other than its own.
	covered map[string]int
	serving []*listener
	// closed has, by hostname, the invalid listeners whose traffic is refused; see closeHostname.
	closed map[string]*listener
	// settings is the result of sharedSettings that prevails, or "" if there is no ClientTrafficPolicy.
	settings string
}

// boundPort returns the port that Envoy listens on.
func (p *port) boundPort() uint32 { return p.number + p.gateway.PortOffset }

// listenerFor returns the most specific listener that serves or closes a hostname, or nil. Only its
// routes receive that hostname's traffic.
func (p *port) listenerFor(hostname string) *listener {
	for pattern := range covering(hostname) {
		if pattern == anyHost && p.guestServes(hostname) {
			return p.guest
		}
		if l := p.claims[pattern]; l != nil && l.serves() {
			return l
		}
		if l := p.closed[pattern]; l != nil {
			return l
		}
	}
	return nil
}

// overlaps reports whether another listener on the port matches some of the same names.
func (p *port) overlaps(l *listener) bool {
	for pattern := range covering(l.hostname) {
		if other := p.claims[pattern]; other != nil && other != l {
			return true
		}
	}
	return p.covered[l.hostname] > 0
}

// sharesPort reports whether the protocols of two listeners can use one port.
func sharesPort(l, other *listener) bool {
	return l.Protocol == other.Protocol || l.usesTLS() && other.usesTLS()
}

// conflict returns why two listeners on one port cannot be told apart, or nil if they can.
func conflict(l, other *listener) *failure {
	switch {
	case other == nil:
	case !sharesPort(l, other):
		return failuref(gatewayv1.ListenerReasonProtocolConflict,
			"listener %s of %s uses port %d for protocol %s", other.Name, other.parent.id, l.Port, other.Protocol)
	case l.hostname == other.hostname:
		return failuref(gatewayv1.ListenerReasonHostnameConflict,
			"listener %s of %s has the same port and hostname", other.Name, other.parent.id)
	}
	return nil
}

func (b *builder) rejectConflict(l *listener, f *failure) {
	b.fail(&l.conditions, accepted, l.at, f)
	l.conditions.set(programmed, metav1.ConditionFalse, f.reason, f.detail)
	l.conditions.set(string(gatewayv1.ListenerConditionConflicted), metav1.ConditionTrue, f.reason, f.detail)
}

// rejectConflicts rejects the listeners of a document that conflict with those of a document with
// precedence, and then all of the others that conflict with each other.
func (b *builder) rejectConflicts(owner *parent) {
	var remaining []*listener
	for _, l := range owner.listeners {
		var f *failure
		if p := b.ports[portOf(l)]; p != nil && p.gateway == owner.gateway && !p.admitsGuest(l) {
			f = cmp.Or(conflict(l, p.first), conflict(l, p.claims[l.hostname]))
		}
		switch {
		case l.conditions.failed(accepted):
		case f != nil:
			b.rejectConflict(l, f)
		default:
			remaining = append(remaining, l)
		}
	}
	for _, l := range remaining {
		for _, other := range remaining {
			if other == l || portOf(other) != portOf(l) {
				continue
			}
			if f := conflict(l, other); f != nil {
				b.rejectConflict(l, f)
				break
			}
		}
	}
}

// claimPort reserves a listener's port and hostname, unless another Gateway has the port.
func (b *builder) claimPort(l *listener) {
	g, key := l.parent.gateway, portOf(l)
	bound := portKey{key.transport, key.number + g.PortOffset}
	if bound.number > math.MaxUint16 {
		b.fail(&l.conditions, accepted, l.at.field("port"), failuref(gatewayv1.ListenerReasonUnsupportedValue,
			"port %d plus the port offset %d is greater than %d", key.number, g.PortOffset, math.MaxUint16))
		b.markInvalidating(len(b.problems) - 1)
		return
	}
	for _, p := range []*port{b.ports[key], b.bound[bound]} {
		if p != nil && p.gateway != g {
			taken := func(owner string, number uint32) *failure {
				return failuref(ReasonAddressConflict, "%[1]s already uses %[2]s port %[3]d. Gateways in one fleet cannot share a port: "+
					"attach the routes or a ListenerSet to %[1]s, or use another port or fleet", owner, key.transport, number)
			}
			b.fail(&l.conditions, accepted, l.at.field("port"), taken(p.gateway.id, p.number))
			b.problems[len(b.problems)-1].Converse = &Problem{
				Location: p.first.at.field("port"), Reason: ReasonAddressConflict, Detail: taken(g.id, key.number).detail,
			}
			return
		}
	}
	p := b.ports[key]
	if p == nil {
		p = &port{
			portKey: key, gateway: g, first: l,
			claims: map[string]*listener{}, covered: map[string]int{}, closed: map[string]*listener{},
		}
		b.ports[key], b.bound[bound] = p, p
	}
	if p.admitsGuest(l) {
		l.port, p.guest = p, l
		return
	}
	l.port, p.claims[l.hostname] = p, l
	for pattern := range covering(l.hostname) {
		if pattern != l.hostname {
			p.covered[pattern]++
		}
	}
}
