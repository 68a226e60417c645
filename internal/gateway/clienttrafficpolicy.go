package gateway

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// clientSpec is the spec of a ClientTrafficPolicy. Each of its features has a file client_NAME.go.
type clientSpec = policyapi.ClientTrafficPolicySpec

func (b *builder) addClientTrafficPolicy(id string, object *document.ClientTrafficPolicy) {
	p := b.newPolicy(id, object, &object.Spec.Targets)
	p.access = p.access || object.Spec.ClientIPDetection != nil
	for _, check := range []func(*policy, *clientSpec){
		b.checkClientIP, b.checkClientTLS, b.checkClientHTTP2, b.checkClientSocket, b.checkClientHeaders,
	} {
		check(p, &object.Spec)
	}
}

// rejectClient makes a ClientTrafficPolicy invalid because of a field of its spec.
func (b *builder) rejectClient(p *policy, path, format string, args ...any) {
	b.rejectField(p, specOf(p.id).field(path), format, args...)
}

// configureClients applies a listener's ClientTrafficPolicy to a connection manager that has the
// Gateway's settings.
func (g *generator) configureClients(m *hcmv3.HttpConnectionManager, l *listener) {
	if spec := l.clients; spec != nil {
		g.setClientIP(m, spec.ClientIPDetection)
		setClientHTTP2(m, spec.HTTP2)
		setClientPaths(m, spec.Path)
		setClientTimeouts(m, spec.Timeout)
		g.setClientHeaders(m, spec.Headers, l.altSvc())
	}
}

// settleClientPolicies rejects the policies that conflict on a port.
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
}

// checkSharedSettings returns the policies of a port's listeners that it has rejected. If the listeners
// disagree, the settings of the whole Gateway prevail.
func (b *builder) checkSharedSettings(p *port) (rejected []*policy) {
	if p.transport != "tcp" {
		return nil
	}
	shared, used := map[*policy]string{}, map[string]bool{}
	settingsOf := func(x *policy) string {
		if shared[x] == "" {
			shared[x] = p.sharedSettings(clientSpecOf(x))
		}
		return shared[x]
	}
	policies := make([]*policy, len(p.serving))
	for i, l := range p.serving {
		policies[i] = firstValid(b.clientPolicies(l))
		used[settingsOf(policies[i])] = true
	}
	for i, l := range p.serving {
		x := policies[i]
		switch {
		case x == nil || x.invalid != "": // it has just been rejected
			continue
		case len(used) > 1 && settingsOf(x) != settingsOf(firstValid(b.clientPolicies(l)[2:])):
			settings := "proxyProtocol, tcpKeepalive and connection"
			if l.Protocol == gatewayv1.HTTPProtocolType {
				settings = "all settings"
			}
			b.reject(x, specOf(x.id), failuref(gatewayv1.PolicyReasonInvalid, "listener %s of %s shares port %d with other listeners, "+
				"which must agree on %s; target all of them, or the whole Gateway", l.Name, l.parent.id, l.Port, settings))
		case !b.checkHTTP3(x, l):
		default:
			continue
		}
		rejected = append(rejected, x)
	}
	return rejected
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

// clientPolicies returns the policies of a listener, its parent and its Gateway. Each may be nil.
func (b *builder) clientPolicies(l *listener) []*policy {
	const kind = policyapi.KindClientTrafficPolicy
	return []*policy{
		b.claims[scope{kind, l.parent.id, string(l.Name)}], b.claims[scope{kind, l.parent.id, ""}], b.claims[scope{kind, l.port.gateway.id, ""}],
	}
}

func firstValid(policies []*policy) *policy {
	for _, p := range policies {
		if p != nil && p.invalid == "" {
			return p
		}
	}
	return nil
}

// clientSpecOf returns nil for a nil policy.
func clientSpecOf(p *policy) *clientSpec {
	if p != nil {
		if object, ok := p.object.(*document.ClientTrafficPolicy); ok {
			return &object.Spec
		}
	}
	return nil
}
