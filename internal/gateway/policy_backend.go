package gateway

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// resolveServer returns the backend for a server that a policy calls, such as an identity provider: the
// only item of refs if there is one, and otherwise the host of rawURL. at is the field that has either.
func (b *builder) resolveServer(from referrer, at Location, refs []policyapi.BackendRef, rawURL string, grpc bool) (*backend, *failure) {
	if len(refs) == 0 {
		return b.resolveURL(at, rawURL)
	}
	ref := refs[0]
	to := target{ref.Group, cmp.Or(ref.Kind, "Service"), cmp.Or(ref.Namespace, from.namespace), ref.Name}
	if !to.isBackend() && (!to.is("Service") || ref.Port == 0) {
		return nil, failuref(gatewayv1.PolicyReasonInvalid, "the reference must name a Service and its port, or a Backend in group %s",
			kinds.EnvoyGatewayGroup)
	}
	be, f := b.lookUpService(&route{referrer: from, identity: identity{id: at.Document}}, to, ref.Port)
	switch {
	case f != nil:
		return nil, f
	case be.policy != nil && be.policy.invalid:
		return nil, failuref(gatewayv1.PolicyReasonInvalid, "the TLS settings in %s are invalid", be.policy.id)
	case be.policy == nil && strings.HasPrefix(rawURL, "https:"):
		b.advise(Notice, at, "Envoy connects to %s without TLS, although the URL starts with https; "+
			"to use TLS, add a BackendTLSPolicy, or tls to a Backend", be.service.id())
	}
	if grpc {
		be.protocol = protocolHTTP2
	}
	be.service.usedByPolicy, be.cluster.name = true, be.clusterName(be.protocol)
	b.noteEndpoints(be, at)
	return be, nil
}

func (b *builder) resolveURL(at Location, text string) (*backend, *failure) {
	invalid := failuref(gatewayv1.PolicyReasonInvalid, "%q is not a URL such as https://login.example.com/path", text)
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" {
		return nil, invalid
	}
	if u.User != nil { // the message must not repeat a password
		return nil, failuref(gatewayv1.PolicyReasonInvalid, "a URL cannot contain a user name or password")
	}
	host := strings.TrimSuffix(u.Host, ":"+u.Port())
	address, ok := kinds.ParseAddress(host + ":" + cmp.Or(u.Port(), strconv.Itoa(int(defaultPort(u.Scheme)))))
	if !ok {
		return nil, invalid
	}
	be := &backend{service: &service{}, protocol: protocolHTTP, addresses: []kinds.Address{address}}
	// The names of other clusters have more segments. Envoy would replace colons in statistics.
	be.cluster.name = fsm.GeneratedPrefix + u.Scheme + "/" + strings.ReplaceAll(address.Host, ":", "+") + "/" + strconv.Itoa(int(address.Port))
	if u.Scheme == "https" {
		be.policy = &tlsPolicy{id: at.Document, addresses: be.addresses}
	} else {
		b.advise(Warning, at, "%s does not use HTTPS, so others on the network can read and forge its responses", shorten(text))
	}
	return be, nil
}

// serverCluster returns the name of the cluster for a result of [builder.resolveServer], and generates
// it if necessary. It is the same for all Gateways, so it presents no client certificate.
func (g *generator) serverCluster(be *backend, uses *usage) string {
	name := be.cluster.name
	uses.refer(fsmpb.Reference_CLUSTER, name)
	if !g.has(fsm.TypeCluster, name) {
		g.addCluster(name, be, be.policy, &gateway{}, nil)
	} else if be.policy != nil { // several policies can name the same URL
		g.addSource(name, be.policy.id)
	}
	return name
}
