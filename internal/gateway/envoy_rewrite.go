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

// These are numbers of escapes in a substitution. Up to maxRepeatedReferences, a check may repeat the
// pattern twice for each. Beyond maxAnalyzedReferences, comparing them with each other takes too long.
const (
	maxRepeatedReferences = 16
	maxAnalyzedReferences = 64
)

// checkRewrite returns the matcher for the paths in which a valid rewrite may create a dot segment, or nil
// if there are none. If the rewrite is complex, it matches only paths with two dots in a row.
func checkRewrite(r policyapi.RegexReplacement) *matcherv3.RegexMatcher {
	references := strings.Count(r.Substitution, `\`)
	cheap := cheapToParse(r.Pattern)
	re, err := syntax.Parse(cheap, syntax.Perl)
	if err != nil || references > maxAnalyzedReferences {
		return regexMatcher(spelling.TwoDots)
	}
	if cheap == r.Pattern && references <= maxRepeatedReferences {
		pattern := spelling.CreatesDotSegment(re, r.Substitution)
		if pattern == "" {
			return nil
		}
		if checked, err := checkPattern(pattern); err == nil {
			return checked.matcher
		}
	}
	pattern := spelling.IsolatesTwoDots(re, r.Substitution)
	if pattern == "" {
		return nil
	}
	return regexMatcher(pattern)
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
