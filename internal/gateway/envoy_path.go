package gateway

import (
	"net/http"
	"regexp/syntax"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/spelling"
)

// A backend may read a path differently than Envoy; package spelling lists the ways. A client could use
// the difference to reach a resource through a rule without its filters. So where the filters of a
// hostname depend on the path:
//
//   - A hidden ".." gets 400, because it could lead anywhere.
//   - Rules with filters also match their paths with parameters and other escapes.
//   - The remaining spellings of a protected path get 400; see [pathChecks].
//
// Envoy's ignore_path_parameters_in_path_matching is no alternative: before 1.36.10, 1.37.6, 1.38.4
// and 1.39.1, it ignores everything after the first semicolon.

// guardPaths returns the matches for a hostname of a listener, which may be nil, with their safeguards.
// The encoded routes in first must precede them. The matches are valid until the next call.
func (g *generator) guardPaths(t *routeTable, l *listener, hostname string) (first []byte, matches []compiledMatch) {
	matches = g.matchesFor(t, l, variant{hostname: hostname})
	if len(matches) == 0 {
		return nil, nil
	}
	converted, uniform := l.ingressAccess(hostname, matches)
	dependsOnPath := filtersDependOnPath(matches)
	switch {
	case slices.ContainsFunc(matches, func(m compiledMatch) bool { return m.protection.sendsPath || m.protection.public }):
		// The path could leave the prefix of the server, or a path that the server or a policy leaves open.
		first = g.refuse(pathRegex(&matcherv3.RegexMatcher{Regex: spelling.DisguisedParent}))
	case converted:
		first = g.refuse(pathRegex(&matcherv3.RegexMatcher{Regex: spelling.Allowed{}.HiddenParent()}))
	case dependsOnPath:
		first = g.refuse(pathRegex(&matcherv3.RegexMatcher{Regex: l.allowedSpellings().HiddenParent()}))
	}
	if slices.ContainsFunc(matches, func(m compiledMatch) bool { return m.protection.asksServer }) {
		// A server that parses "//admin/health" as a URL applies its rule for /health.
		first = append(first, g.refuse(prefixMatch("//"))...)
	}
	if !dependsOnPath {
		return first, matches
	}
	plain := slices.Clone(matches)
	matches = g.matchesFor(t, l, variant{hostname: hostname, respell: true})
	if !uniform && len(matches) == len(plain) { // otherwise a limit is exceeded
		g.newPathChecks(l, plain, converted).addTo(matches)
	}
	return first, matches
}

// filtersDependOnPath reports whether a request could evade a filter by matching another path. Filters
// that only modify requests for "/" do not count: every site of `ecpctl expose` has one.
func filtersDependOnPath(matches []compiledMatch) bool {
	var filtersDiffer, policiesDiffer, somePath, evadable bool
	first := matches[0].protection
	for _, m := range matches {
		p := m.protection
		filtersDiffer = filtersDiffer || p.key != first.key
		policiesDiffer = policiesDiffer || p.policies != first.policies
		somePath = somePath || !m.anyPath
		filtersSomePaths := p.key != "" && !m.anyPath
		evadable = evadable || p.hasRawFilter || p.blocks || filtersSomePaths
	}
	canEvadeFilter := filtersDiffer && evadable
	return somePath && (canEvadeFilter || policiesDiffer)
}

// ingressAccess reports whether a hostname has several paths and routes for Ingresses, and if so, whether its
// access control is the same for all paths. Other spellings of a path can then evade only a rewrite or a
// redirect. It compares the routes too, since users can add policies to converted documents.
func (l *listener) ingressAccess(hostname string, matches []compiledMatch) (converted, uniform bool) {
	if !slices.ContainsFunc(matches, func(m compiledMatch) bool { return !m.anyPath }) {
		return false, false
	}
	uniform = true
	for pattern := range covering(hostname) {
		access := map[string]bool{}
		expanded := false
		for _, r := range l.routes[pattern] {
			expanded = expanded || r.expanded != nil
			label := r.object.GetLabels()[kinds.LabelIngressAccess]
			converted = converted || label != ""
			uniform = uniform && label == kinds.UniformAccess
			for i := 0; uniform && i < len(r.branches); i++ {
				if p := r.rules[i].protection(); !p.blocks {
					access[r.branches[i][0].policies.describeAccess()] = true
					uniform = !p.hasRawFilter && len(access) == 1
				}
			}
		}
		if expanded && pattern[0] != '*' { // the Ingresses of a host leave no path to a wildcard
			break
		}
	}
	return converted, converted && uniform
}

// refuse returns an encoded route that responds with 400.
func (g *generator) refuse(match *routev3.RouteMatch) []byte {
	return g.marshal(&routev3.VirtualHost{Routes: []*routev3.Route{refuseAmbiguous(match)}})
}

func refuseAmbiguous(match *routev3.RouteMatch) *routev3.Route {
	return &routev3.Route{Name: generated.AmbiguousPathRoute, Match: match, Action: respond(http.StatusBadRequest)}
}

func pathRegex(pattern *matcherv3.RegexMatcher) *routev3.RouteMatch {
	return &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_SafeRegex{SafeRegex: pattern}}
}

// withPath returns a match with the headers and query parameters of m, for other paths.
func withPath(m *routev3.RouteMatch, pattern *matcherv3.RegexMatcher) *routev3.RouteMatch {
	out := pathRegex(pattern)
	out.Headers, out.QueryParameters = slices.Clip(m.Headers), m.QueryParameters
	return out
}

// otherSpellings returns a match for the exact path or the prefix of m with parameters and other escapes.
func (g *generator) otherSpellings(m *routev3.RouteMatch) *routev3.RouteMatch {
	return withPath(m, spellingsMatcher(g.scopeOf(m).WithParameters()))
}

// scopeOf returns the paths of a match.
func (g *generator) scopeOf(m *routev3.RouteMatch) spelling.Scope {
	switch path := m.PathSpecifier.(type) {
	case *routev3.RouteMatch_Path:
		return spelling.Scope{Start: path.Path, Rest: spelling.Nothing}
	case *routev3.RouteMatch_PathSeparatedPrefix:
		return spelling.Scope{Start: path.PathSeparatedPrefix, Rest: spelling.Subpaths}
	case *routev3.RouteMatch_Prefix:
		return spelling.Scope{Start: path.Prefix, Rest: spelling.Anything}
	}
	scope, _ := g.regexes.scopes.get(m.GetSafeRegex().GetRegex(), parseScope) // the zero value covers every path
	return scope
}

func parseScope(pattern string) (spelling.Scope, error) {
	re, err := syntax.Parse(cheapToParse(pattern), syntax.Perl)
	if err != nil {
		return spelling.Scope{}, err
	}
	return spelling.ScopeOf(re), nil
}

// spellingsMatcher raises Envoy's limit as far as the pattern needs, since the longest valid paths
// exceed the limit for users' patterns. Each byte of the pattern yields at most one instruction, except
// that k and s have a third case outside ASCII, which takes three more.
func spellingsMatcher(pattern string) *matcherv3.RegexMatcher {
	const surelyLarge = 4 * smallRegexSize // no part of a pattern has four bytes per instruction
	m := raisedMatcher(pattern)
	if len(pattern) < surelyLarge { // parsing takes far more memory than the result
		m = regexMatcher(pattern)
	}
	if engine := m.GetGoogleRe2(); engine != nil { //nolint:staticcheck // see smallRegexSize
		lower := strings.ToLower(pattern)
		thirdCases := 3 * (strings.Count(lower, "k") + strings.Count(lower, "s"))
		engine.MaxProgramSize.Value = uint32(len(pattern) + max(raisedRegexSize, thirdCases)) //nolint:staticcheck // likewise
	}
	return m
}
