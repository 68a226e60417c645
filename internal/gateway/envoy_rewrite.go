package gateway

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/gateway/spelling"
)

// maxAnalyzedReferences is the number of escapes in a substitution up to which [checkRewrite] is precise.
// Each reference to a group may repeat the pattern twice.
const maxAnalyzedReferences = 16

// checkRewrite returns the matcher for the paths in which a valid rewrite may create a dot segment, or nil
// if there are none. If the rewrite is too complex, those are all paths with two dots in a row.
func checkRewrite(r policyapi.RegexReplacement) *matcherv3.RegexMatcher {
	twoDots := &matcherv3.RegexMatcher{Regex: `.*\.\..*`}
	if cheapToParse(r.Pattern) != r.Pattern || strings.Count(r.Substitution, `\`) > maxAnalyzedReferences {
		return twoDots
	}
	re, err := syntax.Parse(r.Pattern, syntax.Perl)
	if err != nil {
		return twoDots
	}
	pattern := spelling.CreatesDotSegment(re, r.Substitution)
	if pattern == "" {
		return nil
	}
	checked, err := checkPattern(pattern)
	if err != nil {
		return twoDots
	}
	return checked.matcher
}

// unvariedStart matches the start of a path that is the same with parameters and other escapes.
var unvariedStart = regexp.MustCompile(`^/[-\w~.]*`)

// refuseDotSegments returns the routes that precede those of a match, so that no rewrite of its branches
// creates a dot segment. A backend would resolve it, and serve a path outside the rewrite's target.
func (g *generator) refuseDotSegments(m *routev3.RouteMatch, branches []branch) (routes []*routev3.Route) {
	for _, br := range branches {
		paths := br.filters.extension.dotSegments
		isSame := func(e *routev3.Route) bool { return e.Match.GetSafeRegex() == paths }
		if paths == nil || slices.ContainsFunc(routes, isSame) {
			continue
		}
		check := withPath(m, paths)
		// The pattern of the rewrite may also match the paths of other rules.
		if start := unvariedStart.FindString(g.scopeOf(m).Start); len(start) > len("/") {
			prefix := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Prefix{Prefix: start}, IgnoreCase: true}
			check.Headers = append(check.Headers, headerMatcher(":path", prefix))
		}
		routes = append(routes, refuseAmbiguous(check))
	}
	return routes
}
