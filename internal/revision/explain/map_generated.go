package explain

import (
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/gateway/spelling"
)

// describeGenerated says in words what the translator's own routes in a generated virtual host match.
// matches has the match of each route.
//
// The name of a route shows that it is one of those. Its expression is never interpreted: it is only
// compared with those that the translator builds, in order to name the path that it is for.
func describeGenerated(routes []wire.MappedRoute, matches []*routev3.RouteMatch) {
	paths := &declaredPaths{byRoute: map[string]spelling.Scope{}}
	for i, route := range routes {
		if scope, ok := literalScope(matches[i]); ok && route.Document != "" {
			paths.byRoute[route.Name] = scope
		}
	}
	for i := range routes {
		routes[i].Description = paths.describe(routes[i], matches[i])
		if routes[i].Description != "" {
			routes[i].Expression = matches[i].GetSafeRegex().GetRegex()
		}
	}
}

// declaredPaths has the exact paths and prefixes that the documents of a virtual host declare.
type declaredPaths struct {
	byRoute map[string]spelling.Scope
	// bySafeguard has the paths by the expressions that may protect them. It is nil until it is needed.
	bySafeguard map[string]string
}

func literalScope(m *routev3.RouteMatch) (spelling.Scope, bool) {
	switch path := m.GetPathSpecifier().(type) {
	case *routev3.RouteMatch_Path:
		return spelling.Scope{Start: path.Path, Rest: spelling.Nothing}, true
	case *routev3.RouteMatch_PathSeparatedPrefix:
		return spelling.Scope{Start: path.PathSeparatedPrefix, Rest: spelling.Subpaths}, true
	case *routev3.RouteMatch_Prefix:
		return spelling.Scope{Start: path.Prefix, Rest: spelling.Anything}, true
	}
	return spelling.Scope{}, false
}

// describe returns "" for a route whose path is as a document declares it.
func (p *declaredPaths) describe(route wire.MappedRoute, m *routev3.RouteMatch) string {
	expression := m.GetSafeRegex().GetRegex()
	switch {
	case route.Name == generated.ChallengeRoute:
		return "Certificate challenges (ACME)"
	case route.Name == generated.HealthRoute:
		return "Health checks of load balancers"
	case route.Name == generated.MisdirectedRoute:
		return "Requests on a connection for another hostname"
	case route.Name == generated.AmbiguousPathRoute:
		return p.describeSafeguard(m)
	case expression == "":
		return ""
	case generated.IsMaintenanceRoute(route.Name):
		return describeMaintenance(expression)
	}
	// The routes for one match of a rule have the same name, so an expression beside a literal path is ours.
	scope, hasLiteral := p.byRoute[route.Name]
	if !hasLiteral {
		return ""
	}
	if kinds.IsIngressID(route.Name) && !isRespelled(scope, expression) { // one path may yield several matches
		return ""
	}
	return "Other spellings of " + scope.Start
}

func isRespelled(scope spelling.Scope, expression string) bool {
	withSessionID, _ := scope.WithSessionID()
	return expression == withSessionID || expression == scope.WithParameters()
}

func (p *declaredPaths) describeSafeguard(m *routev3.RouteMatch) string {
	expression := m.GetSafeRegex().GetRegex()
	hiddenParents := []string{
		spelling.DisguisedParent, spelling.Allowed{}.HiddenParent(), spelling.Allowed{EscapedSlashes: true}.HiddenParent(),
	}
	switch {
	case slices.Contains(hiddenParents, expression):
		return `Paths with a hidden ".."`
	case m.GetPrefix() != "":
		return "Paths that start with " + m.GetPrefix()
	}
	if p.bySafeguard == nil {
		p.bySafeguard = map[string]string{}
		for _, scope := range p.byRoute {
			for _, s := range []spelling.Scope{scope, scope.InAnyCase()} {
				for _, safeguard := range []string{s.Spellings(), s.WithParameters()} {
					p.bySafeguard[safeguard] = max(p.bySafeguard[safeguard], scope.Start) // paths may differ only in case
				}
			}
		}
	}
	if path := p.bySafeguard[expression]; path != "" {
		return "Ambiguous spellings of " + path
	}
	return "Ambiguous paths that could evade a rule"
}

// describeMaintenance returns "" for an expression that someone has added to the route.
func describeMaintenance(expression string) string {
	if expression == policyapi.MaintenancePaths {
		return "Every path, during maintenance"
	}
	quoted, _ := strings.CutSuffix(expression, policyapi.MaintenanceSubpaths)
	prefix := strings.ReplaceAll(quoted, `\`, "")
	if expression != policyapi.MaintenancePrefix(prefix) {
		return ""
	}
	return "Public path " + prefix + ", during maintenance"
}
