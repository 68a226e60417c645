package gateway

import (
	"net/http"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	matchingv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/matching/v3"
	statev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	compositev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/composite/v3"
	faultv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/fault/v3"
	httpstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/set_filter_state/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	inputsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Passwords, API keys and tokens are checked by one ECDS resource per route table, a composite filter
// with an entry for each policy. Unlike a listener, it can change without draining connections. Unlike
// a route configuration, it keeps its cached JWKS when a route changes. Package substitute inserts the
// passwords and API keys, and depends on its structure.

// credentialsState is the filter state that holds the ID of a request's policy.
const credentialsState = "ecp.policy.credentials" //nolint:gosec // a name

// credentialsFilters returns the composite, and before it the filter that selects its entry. A matcher
// cannot read the metadata of a route itself.
func (g *generator) credentialsFilters(t *routeTable, uses *usage) []*hcmv3.HttpFilter {
	id := textFormat("%METADATA(ROUTE:" + policyapi.MetadataNamespace + ":" + metadataCredentials + ")%")
	selector := &httpstatev3.Config{OnRequestHeaders: []*statev3.FilterStateValue{{
		Key: &statev3.FilterStateValue_ObjectKey{ObjectKey: credentialsState}, FactoryKey: "envoy.string",
		Value: &statev3.FilterStateValue_FormatString{FormatString: id},
	}}}
	return []*hcmv3.HttpFilter{
		g.disabledFilter(generated.SelectorFilter, selector),
		g.discoveredFilter(t.credentialsFilter(), uses, fsm.TypePrefix+string(proto.MessageName(&matchingv3.ExtensionWithMatcher{}))),
	}
}

// addCredentials generates the composite of a table whose routes are complete.
func (g *generator) addCredentials(t *routeTable) {
	uses, entries := newUsage(), map[string]*xdsmatcherv3.Matcher_OnMatch{}
	for _, id := range sortedKeys(t.credentials) {
		s, name := t.credentials[id], t.credentials[id].name
		if len(s.secrets) > 0 {
			name = credentials.FilterName(s.secrets...)
		}
		for _, secret := range s.secrets {
			uses.references[reference{kind: fsmpb.Reference_SECRET, name: secret, inserted: true}] = true
		}
		entries[id], uses.documents = g.executeFilter(name, s.credentials(g, t, uses)), append(uses.documents, id)
		if !g.charge(len(id) + proto.Size(entries[id])) {
			return
		}
	}
	if t.closesMisdirected() { // even before a route needs it, so that it arrives first
		entries[closeEntry] = g.executeFilter(closeEntry, closeFilter())
		g.chargeMessage(entries[closeEntry])
	}
	// A route can arrive before its entry.
	matcher := &xdsmatcherv3.Matcher{OnNoMatch: g.executeFilter("unavailable", unavailableFilter())}
	if len(entries) > 0 {
		matcher.MatcherType = &xdsmatcherv3.Matcher_MatcherTree_{MatcherTree: &xdsmatcherv3.Matcher_MatcherTree{
			Input: g.matcherExtension("policy", &inputsv3.FilterStateInput{Key: credentialsState}),
			TreeType: &xdsmatcherv3.Matcher_MatcherTree_ExactMatchMap{
				ExactMatchMap: &xdsmatcherv3.Matcher_MatcherTree_MatchMap{Map: entries},
			},
		}}
	}
	name := t.credentialsFilter()
	g.add(fsm.TypeExtension, name, g.marshal(&corev3.TypedExtensionConfig{Name: name, TypedConfig: g.pack(&matchingv3.ExtensionWithMatcher{
		ExtensionConfig: &corev3.TypedExtensionConfig{Name: "composite", TypedConfig: g.pack(&compositev3.Composite{})},
		XdsMatcher:      matcher,
	})}), uses)
}

// unavailableFilter returns a filter that answers 503. Its runtime keys are our own, so that a fault
// injection experiment cannot turn it off.
func unavailableFilter() *faultv3.HTTPFault {
	return &faultv3.HTTPFault{
		Abort: &faultv3.FaultAbort{
			ErrorType:  &faultv3.FaultAbort_HttpStatus{HttpStatus: http.StatusServiceUnavailable},
			Percentage: &typev3.FractionalPercent{Numerator: 100},
		},
		AbortPercentRuntime: credentialsState + ".percent", MaxActiveFaultsRuntime: credentialsState + ".limit",
		DisableDownstreamClusterStats: true,
	}
}

// executeFilter returns the action of a composite that runs a filter.
func (g *generator) executeFilter(name string, filter proto.Message) *xdsmatcherv3.Matcher_OnMatch {
	config := &corev3.TypedExtensionConfig{Name: name, TypedConfig: g.pack(filter)}
	return g.onMatch("execute", &compositev3.ExecuteFilterAction{TypedConfig: config})
}
