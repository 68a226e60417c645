package gateway

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// The listeners of a port share some client settings, and HTTP/3 needs the UDP port too. Within a
// namespace, a conflict makes the policy invalid. Between namespaces, the newcomer loses: first its
// policy, and then its listener if that is not enough.

// settleClientPolicies rejects the policies that conflict on a port, and then the listeners that still do.
func (b *builder) settleClientPolicies() {
	if b.byKind[policyapi.KindClientTrafficPolicy] == nil {
		return
	}
	ports := slices.SortedFunc(maps.Values(b.ports), func(x, y *port) int {
		return cmp.Or(cmp.Compare(x.transport, y.transport), cmp.Compare(x.number, y.number))
	})
	// A policy that is rejected on one port is missing on its other ports too, so those are checked again.
	portsOf := map[*policy][]*port{}
	for _, p := range ports {
		for _, l := range p.serving {
			for _, x := range b.clientPolicies(l) {
				if list := portsOf[x]; x != nil && (len(list) == 0 || list[len(list)-1] != p) {
					portsOf[x] = append(list, p)
				}
			}
		}
	}
	queued := map[*port]bool{}
	for queue := ports; len(queue) > 0; queue = queue[1:] {
		delete(queued, queue[0])
		for _, rejected := range b.checkSharedSettings(queue[0]) {
			for _, p := range portsOf[rejected] {
				if !queued[p] {
					queue, queued[p] = append(queue, p), true
				}
			}
		}
	}
	for _, p := range ports {
		b.evictNewcomers(p)
	}
}

// portUser is a listener with the settings that it needs from its port.
type portUser struct {
	*listener

	// policy is nil if the listener needs only the settings of the whole Gateway.
	policy   *policy
	settings string
}

// since returns when a listener began to need its settings. The Gateway's namespace precedes all
// others, because an edit to an old ListenerSet does not change its age.
func (u portUser) since() int64 {
	switch {
	case u.parent.namespace == u.parent.gateway.namespace:
		return math.MinInt64
	case u.policy == nil:
		return u.parent.created
	}
	return max(u.parent.created, created(u.policy.object))
}

func (u portUser) compare(other portUser) int {
	return cmp.Or(cmp.Compare(u.since(), other.since()), cmp.Compare(u.parent.order, other.parent.order))
}

// usersOf returns the serving listeners of a TCP port. The settings of the first one prevail.
func (b *builder) usersOf(p *port) (users []portUser) {
	if p.transport != "tcp" {
		return nil
	}
	shared := map[*policy]string{}
	settingsOf := func(x *policy) string {
		if shared[x] == "" {
			shared[x] = p.sharedSettings(clientSpecOf(x))
			if x != nil && x.extended.client.NginxHeaders && !p.first.usesTLS() {
				shared[x] += "nginxHeaders"
			}
		}
		return shared[x]
	}
	for _, l := range p.serving {
		policies := b.clientPolicies(l)
		u := portUser{listener: l, settings: settingsOf(firstValid(policies))}
		if u.settings != settingsOf(firstValid(policies[len(policies)-1:])) {
			u.policy = firstValid(policies)
		}
		users = append(users, u)
	}
	slices.SortStableFunc(users, portUser.compare)
	return users
}

// checkSharedSettings returns the policies of a port's listeners that it has rejected.
func (b *builder) checkSharedSettings(p *port) (rejected []*policy) {
	users := b.usersOf(p)
	last, divided := map[string]string{}, map[string]bool{} // by namespace
	for _, u := range users {
		namespace := u.parent.namespace
		divided[namespace] = divided[namespace] || last[namespace] != "" && last[namespace] != u.settings
		last[namespace] = u.settings
		p.settings = cmp.Or(p.settings, u.settings)
		// The outcome of a conflict depends on all listeners of the port.
		b.isEntangled = b.isEntangled || u.settings != p.settings
	}
	reject := func(u portUser, advice string) {
		if u.policy != nil && u.policy.invalid == "" {
			rejected = append(rejected, u.policy)
			b.rejectField(u.policy, specOf(u.policy.id), "listener %s of %s shares port %d with other listeners, which must agree on %s; %s",
				u.Name, u.parent.id, u.Port, p.sharedFields(), advice)
		}
	}
	for _, u := range users {
		if divided[u.parent.namespace] {
			reject(u, "target all of them, or the whole Gateway")
		} else if x := firstValid(b.clientPolicies(u.listener)); !b.checkHTTP3(x, u.listener) {
			rejected = append(rejected, x)
		}
	}
	if rejected != nil { // the prevailing settings may have changed
		return rejected
	}
	for _, u := range users {
		if u.settings != users[0].settings {
			reject(u, "use another port, or the settings of "+users[0].parent.id)
		}
	}
	return rejected
}

// evictNewcomers rejects the listeners that conflict with the valid policies of a port.
func (b *builder) evictNewcomers(p *port) {
	const reason = gatewayv1.ListenerReasonProtocolConflict
	users := b.usersOf(p)
	for _, u := range users {
		if first := users[0]; u.settings != first.settings {
			b.rejectConflict(u.listener, failuref(reason, "listener %s of %s has another ClientTrafficPolicy for port %d, whose listeners "+
				"must agree on %s; use another port, or a policy with the same settings", first.Name, first.parent.id, u.Port, p.sharedFields()))
		} else if udp, loses := b.udpRival(firstValid(b.clientPolicies(u.listener)), u.listener); loses {
			b.rejectConflict(udp, failuref(reason, "HTTP/3 needs UDP port %d for listener %s of %s; use another port", u.Port, u.Name, u.parent.id))
			udp.port.serving = nil
		}
	}
	p.serving = slices.DeleteFunc(p.serving, func(l *listener) bool { return !l.serves() })
	for _, l := range p.serving {
		udp, _ := b.udpRival(firstValid(b.clientPolicies(l)), l)
		l.udpTaken = udp != nil
	}
}

// udpRival returns the listener, if any, that has the UDP port which a listener needs under a policy.
func (b *builder) udpRival(x *policy, l *listener) (udp *listener, loses bool) {
	for _, p := range []*port{b.ports[portKey{"udp", l.port.number}], b.bound[portKey{"udp", l.port.boundPort()}]} {
		if p == nil || len(p.serving) == 0 || !l.servesHTTP3With(clientSpecOf(x)) {
			continue
		}
		udp = p.first
		loses = udp.parent.namespace != l.parent.namespace && portUser{listener: l, policy: x}.compare(portUser{listener: udp}) < 0
		if !loses {
			break
		}
	}
	return udp, loses
}

// checkHTTP3 rejects a listener's policy, which may be nil, and returns false if its UDP port is taken.
// A policy of another namespace stays valid, and only the listener loses HTTP/3.
func (b *builder) checkHTTP3(x *policy, l *listener) bool {
	udp, loses := b.udpRival(x, l)
	if udp == nil || loses || x.namespace != l.parent.namespace {
		return true
	}
	b.rejectClient(x, "http3", "HTTP/3 needs UDP port %d, which listener %s of %s uses", l.Port, udp.Name, udp.parent.id)
	return false
}

// sharedFields names the fields of sharedSettings in a message.
func (p *port) sharedFields() string {
	if p.first.Protocol == gatewayv1.HTTPProtocolType {
		return "all settings"
	}
	return "proxyProtocol, tcpKeepalive and connection"
}

// sharedSettings encodes the settings that all listeners of a port have in common, because they share
// its socket or, with plain HTTP, its only filter chain.
func (p *port) sharedSettings(spec *clientSpec) string {
	shared := *cmp.Or(spec, &clientSpec{})
	shared.Targets, shared.TLS, shared.HTTP3 = policyapi.Targets{}, nil, nil
	shared.ProxyProtocol, shared.EnableProxyProtocol = proxyProtocol(p.gateway, spec), nil
	shared.Connection = &policyapi.ClientConnection{BufferLimit: cmp.Or(shared.Connection, &policyapi.ClientConnection{}).BufferLimit}
	if p.first.Protocol != gatewayv1.HTTPProtocolType {
		shared = clientSpec{ProxyProtocol: shared.ProxyProtocol, TCPKeepalive: shared.TCPKeepalive, Connection: shared.Connection}
	}
	encoded, _ := json.Marshal(shared) // it was decoded from JSON
	return string(encoded)
}
