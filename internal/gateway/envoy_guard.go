package gateway

import (
	"net/http"
	"net/url"
	"strings"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	statevaluev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	setstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/set_filter_state/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// A connection keeps the filters that its chain had when it was opened, but always gets the latest
// routes, and Envoy ignores a route's configuration for a filter that is missing. So each chain records
// its filters in the filter state of its connections. A route that relies on a filter matches only
// with that state, and is followed by a twin that refuses requests, lest a less specific route match.
const (
	policyFiltersState = policyapi.PolicyFiltersState
	// policyFiltersVersion must change when policyFilters gains a filter that keeps clients out.
	// The check for unreadable addresses is exempt: a new version would fail all requests of a load
	// balancer's open connections until they have drained, whereas they only lack that check.
	policyFiltersVersion = "1"
	// rawFiltersState is the concatenation of the filters' [rawFilterMark].
	rawFiltersState = policyapi.RawFiltersState
)

// rawFilterMark returns a text that is no part of other marks, and has no percent sign for Envoy to expand.
func rawFilterMark(name string) string {
	return "[" + strings.ReplaceAll(url.QueryEscape(name), "%", "=") + "]"
}

// guardFilters returns the network filter that records the HTTP filters of a chain, if any route can ask.
func (g *generator) guardFilters(t *routeTable) []*listenerv3.Filter {
	config := &setstatev3.Config{}
	set := func(key, value string) {
		config.OnNewConnection = append(config.OnNewConnection, &statevaluev3.FilterStateValue{
			Key: &statevaluev3.FilterStateValue_ObjectKey{ObjectKey: key}, FactoryKey: "envoy.string",
			Value: &statevaluev3.FilterStateValue_FormatString{FormatString: textFormat(value)},
		})
	}
	if t.policyFilters {
		set(policyFiltersState, policyFiltersVersion)
	}
	if t.checksVersion {
		set(policyapi.UpgradeState, waitsForUpgrade)
	}
	var marks strings.Builder
	for _, name := range sortedKeys(t.rawFilters) {
		marks.WriteString(rawFilterMark(name))
	}
	if marks.Len() > 0 {
		set(rawFiltersState, marks.String())
	}
	if config.OnNewConnection == nil {
		return nil
	}
	return []*listenerv3.Filter{{Name: generated.GuardFilter, ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: g.pack(config)}}}
}

// twinStatus returns the status that makes the clients of a rule repeat a request on a new connection.
func (x *rule) twinStatus() uint32 {
	if x.route.kind == "GRPCRoute" {
		return http.StatusServiceUnavailable // the gRPC status UNAVAILABLE; 421 would become UNKNOWN
	}
	return http.StatusMisdirectedRequest
}

// guard restricts routes to the connections that have their filters, and adds the twins. rp may be nil.
func (x *rule) guard(routes []*routev3.Route, rp *routePolicies, raw []string) (out []*routev3.Route) {
	var states []*matcherv3.FilterStateMatcher
	require := func(key string, value *matcherv3.StringMatcher) {
		states = append(states, &matcherv3.FilterStateMatcher{Key: key, Matcher: &matcherv3.FilterStateMatcher_StringMatch{StringMatch: value}})
	}
	if rp != nil && rp.guarded {
		require(policyFiltersState, exactString(policyFiltersVersion))
	}
	for _, name := range raw {
		require(rawFiltersState, &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Contains{Contains: rawFilterMark(name)}})
	}
	if states == nil {
		return routes
	}
	fields := map[string]*structpb.Value{policyapi.MetadataUnavailable: structpb.NewBoolValue(true)}
	if rp != nil {
		fields[policyapi.MetadataPolicies] = rp.metadata.Fields[policyapi.MetadataPolicies]
	}
	metadata := policyMetadata(&structpb.Struct{Fields: fields})
	for _, e := range routes {
		twin := &routev3.Route{Name: e.Name, Match: e.Match, Metadata: metadata, Action: respond(x.twinStatus())}
		e.Match = proto.CloneOf(e.Match)
		e.Match.FilterState = states
		out = append(out, e, twin)
	}
	return out
}
