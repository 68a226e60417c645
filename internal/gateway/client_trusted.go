package gateway

import (
	"slices"
	"strings"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	matchingv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/matching/v3"
	actionv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/matcher/action/v3"
	headermutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	networkinputsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// clientAddressFormat expands to the address that Envoy has detected for the client.
const clientAddressFormat = "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"

// checkTrustedProxies warns of a range that includes the visitors.
func (b *builder) checkTrustedProxies(g *gateway) {
	for _, cidr := range g.TrustedProxies {
		if strings.HasSuffix(cidr, "/0") && b.written[g.id] {
			b.advise(Warning, annotationAt(g.id, kinds.AnnotationTrustedProxies), "%s trusts every client, so anyone can claim "+
				"any address, and evade allow lists and rate limits; list only the addresses of your load balancers", cidr)
		}
	}
}

// trustedProxies returns the Gateway's trusted ranges, unless a policy says how to find the listener's clients.
func (l *listener) trustedProxies() []string {
	if l.clients != nil && l.clients.ClientIPDetection != nil {
		return nil
	}
	return l.port.gateway.TrustedProxies
}

// trustProxies applies [listener.trustedProxies] to a connection manager that has the settings of its policy.
func (g *generator) trustProxies(m *hcmv3.HttpConnectionManager, l *listener) {
	trusted := l.trustedProxies()
	if trusted == nil {
		return
	}
	detection := &policyapi.ClientIPDetection{XForwardedFor: &policyapi.XForwardedFor{TrustedCIDRs: trusted}}
	g.setClientIP(m, detection, "x-envoy-external-address")
	m.HttpFilters = slices.Insert(m.HttpFilters, 0, g.untrustedPeerFilter(l, trusted))
}

// untrustedPeerFilter replaces what a peer outside the trusted ranges says about the client. Envoy ignores
// its X-Forwarded-For, but would forward that header, and believe its X-Forwarded-Proto. An early mutation
// would also precede routing, but cannot compare addresses.
func (g *generator) untrustedPeerFilter(l *listener, trusted []string) *hcmv3.HttpFilter {
	changes := &policyapi.HeaderChanges{Set: []policyapi.Header{{Name: "x-forwarded-proto", Value: strings.ToLower(string(l.Protocol))}}}
	if l.clientSettings.NginxHeaders { // the next filter keeps these if they are present
		changes.Remove = []string{"x-forwarded-host", "x-forwarded-port"}
	}
	mutations := append(headerMutations(changes), &mutationv3.HeaderMutation{
		Action: &mutationv3.HeaderMutation_Append{Append: overwrite(forwardedFor, clientAddressFormat)},
	})
	replace := &headermutationv3.HeaderMutation{Mutations: &headermutationv3.Mutations{RequestMutations: mutations}}

	// Only a trusted peer can have supplied an address. Without one, the client is the peer.
	isTrusted := orPredicate(g.addressIsFromHeader(), g.clientIsIn(trusted))
	config := g.pack(&matchingv3.ExtensionWithMatcher{
		ExtensionConfig: &corev3.TypedExtensionConfig{Name: "header_mutation", TypedConfig: g.pack(replace)},
		XdsMatcher:      firstMatch(&matcherCase{Predicate: isTrusted, OnMatch: g.onMatch("action", &actionv3.SkipFilter{})}),
	})
	return &hcmv3.HttpFilter{Name: generated.UntrustedPeerFilter, ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: config}}
}

// addressIsFromHeader matches a request whose client Envoy has read in a header. Such an address has no port.
func (g *generator) addressIsFromHeader() *predicate {
	zero := &xdsmatcherv3.StringMatcher{MatchPattern: &xdsmatcherv3.StringMatcher_Exact{Exact: "0"}}
	return g.inputPredicate(&networkinputsv3.SourcePortInput{}, zero)
}

// overwrite sets a header to the result of a format string.
func overwrite(name, format string) *corev3.HeaderValueOption {
	return &corev3.HeaderValueOption{
		Header: &corev3.HeaderValue{Key: name, Value: format}, AppendAction: corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
	}
}
