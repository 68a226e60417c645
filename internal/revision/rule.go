package revision

import (
	"iter"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// Kind says what a route or a rule does with requests.
type Kind uint8

// The kinds of routes. A rule has the highest kind among its routes.
const (
	// FixedResponse is a direct response that the author asked for.
	FixedResponse Kind = iota
	// Redirect is a redirect.
	Redirect
	// Filtered leaves the request to an HTTP filter.
	Filtered
	// Invalid is the error response that replaces an invalid backend, filter or policy.
	Invalid
	// Forward sends the request to a cluster.
	Forward
)

// Rule is a raw route, or the routes that one match of a document generates. The caller owns it.
type Rule struct {
	Kind Kind
	// Match is the match that the author wrote. Single routes may add conditions to it.
	Match *routev3.RouteMatch
	// Backends has the clusters that the routes name, in their order.
	Backends []Backend
	// Policies are the IDs of the documents that apply to a generated rule.
	Policies []string
	// LogName is the rule's name in the request log. StatName is that of its statistics, or "" if Envoy
	// does not count its requests. Other rules may have the same names.
	LogName, StatName string
	// Routes lacks the generated routes that follow from others: see isDerived.
	Routes []Route
}

// Backend is a cluster that a rule forwards to.
type Backend struct {
	// Cluster is "" if a request header selects it.
	Cluster string
	// Weight is relative to the other clusters of the same route.
	Weight uint32
}

// Route is one route of a rule. The match of a generated route has only conditions on the request.
type Route struct {
	*routev3.Route

	Kind Kind
	// Share is the part of a generated rule's requests that this route and the earlier ones get, or nil
	// for all. The translator splits a rule if a backend is invalid or has its own filters.
	Share *corev3.RuntimeFractionalPercent
	// InvalidPolicy is the error of a policy for which a generated route responds with 500.
	InvalidPolicy string
}

// Rules yields the rules of a host in order. A host with a matcher tree has none.
func (r *Reader) Rules(h Host) iter.Seq[*Rule] {
	return func(yield func(*Rule) bool) {
		hostName := h.Name()
		var pending []*routev3.Route // the routes of the current rule
		for body := range encoded.Values(h.Body, encoded.HostRoutes) {
			if h.Generated && belongsToNoRule(body) {
				continue
			}
			route := &routev3.Route{}
			if !r.decode(body, route) {
				return
			}
			// The translator gives all routes of a match the same name.
			startsRule := len(pending) > 0 && (!h.Generated || route.GetName() != pending[0].GetName())
			if startsRule {
				if !yield(newRule(hostName, pending, h.Generated)) {
					return
				}
				pending = pending[:0]
			}
			pending = append(pending, route)
		}
		if len(pending) > 0 {
			yield(newRule(hostName, pending, h.Generated))
		}
	}
}

// belongsToNoRule reports whether an encoded route is one that the translator adds for a whole host.
func belongsToNoRule(route []byte) bool {
	switch string(encoded.Last(route, encoded.RouteName)) {
	case generated.ChallengeRoute, generated.AmbiguousPathRoute, generated.HealthRoute:
		return true
	}
	return false
}

func newRule(hostName string, routes []*routev3.Route, isGenerated bool) *Rule {
	rule := &Rule{LogName: routes[0].GetName()}
	hasLiteralPath := slices.ContainsFunc(routes, func(r *routev3.Route) bool { return r.GetMatch().GetSafeRegex() == nil })
	for _, config := range routes {
		if isGenerated && isDerived(config, hasLiteralPath) {
			continue
		}
		route := Route{Route: config, Kind: kindOf(config, isGenerated)}
		if isGenerated && config.Match != nil {
			policies := generated.PoliciesOf(config.GetMetadata())
			rule.Policies = policies.Policies
			route.InvalidPolicy = policies.Invalid
			route.Share = config.Match.RuntimeFraction
			config.Match.RuntimeFraction = nil
			config.Match.FilterState = nil // it only checks that the connection has the route's filters
		}
		// Routes for special cases add conditions, so the shortest match is the author's.
		if rule.Match == nil || proto.Size(config.GetMatch()) < proto.Size(rule.Match) {
			rule.Match = config.GetMatch()
		}
		if route.Kind == Forward && config.GetStatPrefix() != "" {
			rule.StatName = names.RouteStat(hostName, config.GetStatPrefix())
		}
		rule.Kind = max(rule.Kind, route.Kind)
		rule.Backends = appendBackends(rule.Backends, config.GetRoute())
		rule.Routes = append(rule.Routes, route)
	}
	return rule
}

// isDerived reports whether a generated route follows from another one of its rule: it is a twin, or it
// matches the other spellings of a literal path.
func isDerived(route *routev3.Route, hasLiteralPath bool) bool {
	respelled := hasLiteralPath && route.GetMatch().GetSafeRegex() != nil
	return respelled || IsTwin(route)
}

// IsTwin reports whether a generated route repeats the match of a neighbour for a special case: for
// connections that are older than its filters, or to exempt upgrades from a body limit.
func IsTwin(route *routev3.Route) bool {
	return generated.IsUnavailable(route.GetMetadata()) || generated.IsUpgradeCopy(route)
}

func kindOf(route *routev3.Route, isGenerated bool) Kind {
	switch action := route.GetAction().(type) {
	case *routev3.Route_Route:
		return Forward
	case *routev3.Route_Redirect:
		return Redirect
	case *routev3.Route_DirectResponse:
		return responseKind(action.DirectResponse.GetStatus(), action.DirectResponse.GetBody() != nil, isGenerated)
	}
	return Filtered
}

// responseKind returns the kind of a direct response.
func responseKind(status uint32, hasBody, isGenerated bool) Kind {
	if isGenerated && generated.IsRuleFailure(status, hasBody) {
		return Invalid
	}
	return FixedResponse
}

// appendBackends appends the clusters of an action, which may be nil.
func appendBackends(backends []Backend, action *routev3.RouteAction) []Backend {
	if name := action.GetCluster(); name != "" {
		return append(backends, Backend{Cluster: name, Weight: 1})
	}
	for _, c := range action.GetWeightedClusters().GetClusters() {
		backends = append(backends, Backend{Cluster: c.GetName(), Weight: c.GetWeight().GetValue()})
	}
	return backends
}
