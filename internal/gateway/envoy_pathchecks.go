package gateway

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/gateway/spelling"
)

// maxComparedMatches is the number of later matches that each match of a hostname is compared with, which
// keeps the work linear. The ones beyond it are assumed to differ in their protection.
const maxComparedMatches = 256

// pathChecks refuses a spelling only if a backend could read it as the path of a rule with a protection
// that the matched rule lacks. With a login on /admin, //admin gets 400, but /job/a%2Fb passes.
//
// It relies on the invariant of [spelling.Rest]: no reading leaves the scope of the matched rule, so it
// can reach only that rule or an earlier one. A regular expression with an unknown rest is the exception.
type pathChecks struct {
	g *generator
	// matches are in order of precedence and without other spellings, and scopes has their paths.
	matches []compiledMatch
	scopes  []spelling.Scope
	allowed spelling.Allowed
	// allParameters means that any semicolon could evade a regular expression with an unknown rest:
	// "/admin;.css" would match `.*\.css`, and "/admin;x/y" would not match "/admin/.+".
	allParameters bool
	// lastRestricted is the index of the last match that may deny a request, or -1.
	lastRestricted int

	// refusals has the encoded routes by the index of the match that they precede, and size counts their bytes.
	refusals map[int][]byte
	size     int
	// readsQuery means that one of them uses [pathAndQuery].
	readsQuery bool
}

// newPathChecks prepares the checks for a hostname. converted means that it has routes for Ingresses.
func (g *generator) newPathChecks(l *listener, matches []compiledMatch, converted bool) *pathChecks {
	c := &pathChecks{g: g, matches: matches, allowed: l.allowedSpellings(), lastRestricted: -1, refusals: map[int][]byte{}}
	c.scopes = make([]spelling.Scope, len(matches))
	mayDeny := converted // a blocked Ingress denies without a filter
	hasRegex := false
	for i, m := range matches {
		c.scopes[i] = g.scopeOf(m.match)
		p := m.protection
		if p.controlsAccess() {
			c.lastRestricted = i
		}
		limitsRegex := p.limited && m.ignoresParameters
		mayDeny = mayDeny || p.controlsAccess() || limitsRegex
		hasRegex = hasRegex || m.ignoresParameters
	}
	c.allParameters = mayDeny && hasRegex
	return c
}

// addTo adds the checks to the same matches with other spellings.
func (c *pathChecks) addTo(respelled []compiledMatch) {
	for i, m := range c.matches {
		hasSpellings := len(respelled[i].routes) > len(m.routes)
		if hasSpellings && i < c.lastRestricted && c.firstLater(i, m.protection.isWeakerThan) >= 0 {
			respelled[i].routes = c.limitParameters(i, respelled[i].routes)
		}
		if m.protection.forwards {
			c.keepWithin(i)
		}
		if m.protection.closesSitePath && m.match.GetPathSeparatedPrefix() != "" {
			c.protectInAnyCase(i)
		} else if m.protection.protects() {
			c.protect(i)
		}
		if c.g.exceeds(c.size) { // the caller's charge then fails
			break
		}
	}
	if c.readsQuery {
		// Before Envoy 1.39, no regular expression matches a query that is invalid UTF-8, as HTTP/2 allows.
		check := pathRegex(&matcherv3.RegexMatcher{Regex: c.allowed.Ambiguous(true)})
		check.Headers = []*routev3.HeaderMatcher{pathAndQuery(".*")}
		check.Headers[0].InvertMatch = true
		c.refuseBefore(0, check)
	}
	for i, routes := range c.refusals {
		respelled[i].routes = slices.Concat(routes, respelled[i].routes)
	}
}

// limitParameters returns the routes for an open match i below a protected one, given those with other
// spellings. To nginx, "/public;x" is not below /public, so it must not be forwarded past a login on "/".
// Only a session ID is safe to remove instead, since servlet containers also send it as a cookie.
func (c *pathChecks) limitParameters(i int, respelled []byte) []byte {
	m, scope := c.matches[i], c.scopes[i]
	if m.protection.public || m.protection.rewritesByRegex {
		return m.routes
	}
	withParameters := scope.WithParameters()
	paths, sessionID := scope.WithSessionID()
	var host routev3.VirtualHost
	c.g.err = cmp.Or(c.g.err, proto.Unmarshal(respelled, &host))
	routes := slices.DeleteFunc(slices.Clone(host.Routes), func(e *routev3.Route) bool {
		return e.Match.GetSafeRegex().GetRegex() != withParameters
	})
	// The routes must all match the same paths. Otherwise a spelling would skip some backends, whose
	// share of the requests would go to the next one.
	allBackendsRewrite := slices.ContainsFunc(routes, replacesParameters) && !slices.ContainsFunc(routes, forwardsParameters)
	if allBackendsRewrite {
		return respelled
	}
	for _, e := range routes {
		e.Match.PathSpecifier = &routev3.RouteMatch_SafeRegex{SafeRegex: spellingsMatcher(paths)}
		if forwardsParameters(e) {
			e.GetRoute().RegexRewrite = &matcherv3.RegexMatchAndSubstitute{Pattern: spellingsMatcher(sessionID), Substitution: `\1`}
		}
	}
	return c.g.marshal(&host)
}

func replacesParameters(e *routev3.Route) bool { return e.GetRoute().GetRegexRewrite() != nil }

func forwardsParameters(e *routev3.Route) bool { return e.GetRoute() != nil && !replacesParameters(e) }

// keepWithin refuses the requests for the match i that a backend may read as outside its scope.
func (c *pathChecks) keepWithin(i int) {
	m := c.matches[i]
	if c.scopes[i].Rest == spelling.Unknown {
		if later := c.firstLater(i, m.protection.lacks); later >= 0 {
			c.refuseBefore(i, c.ifAmbiguous(withPath(m.match, m.match.GetSafeRegex()), i))
			c.noteUnknownRest(i, later)
		}
	}
	mayHideHost := m.protection.rewritesByRegex && !c.allowed.RepeatedSlashes
	if mayHideHost && c.lastRestricted >= 0 {
		c.refuseBefore(i, withPath(m.match, spellingsMatcher(c.scopes[i].RepeatedSlash())))
	}
}

// protect refuses the requests that a backend may read as those of the match i. The rules up to the first
// one that lacks one of its protections may still take them.
func (c *pathChecks) protect(i int) {
	m := c.matches[i]
	later := c.firstLater(i, func(p *protection) bool { return p.lacks(m.protection) })
	if later < 0 {
		return
	}
	// A regular expression says itself whether it ignores case.
	hasOtherCases := m.match.GetSafeRegex() == nil && strings.ContainsFunc(c.scopes[i].Start, unicode.IsLetter)
	if hasOtherCases && m.protection.checksClients() && c.protectInAnyCase(i) == later {
		return // that refusal includes the spellings in the path's own case
	}
	c.refuseSpellings(i, c.scopes[i], later)
}

// protectInAnyCase is like protect, for access control in front of a backend that may ignore case, as
// Express and IIS do. Only a shorter prefix loses requests, because any other rule names their spelling.
// It returns the index of the match that the refusal precedes, or -1 if none is needed.
func (c *pathChecks) protectInAnyCase(i int) int {
	for later := i + 1; later < len(c.matches); later++ {
		encloses := len(c.scopes[later].Start) < len(c.scopes[i].Start) && c.scopes[later].Overlaps(c.scopes[i])
		isOpen := encloses && c.matches[later].protection.bypasses(c.matches[i].protection)
		if isOpen || later > i+maxComparedMatches {
			c.refuseSpellings(i, c.scopes[i].InAnyCase(), later)
			return later
		}
	}
	return -1
}

// refuseSpellings keeps the spellings of a scope of the match i from the matches from later on.
func (c *pathChecks) refuseSpellings(i int, scope spelling.Scope, later int) {
	m := c.matches[i]
	pattern := &matcherv3.RegexMatcher{Regex: scope.Spellings()}
	if scope.SpellingsSize() > envoyRegexSize {
		pattern = spellingsMatcher(pattern.Regex)
	}
	switch check := withPath(m.match, pattern); {
	case m.match.GetSafeRegex() != nil: // its scope has plain paths that it does not match, and those must pass
		c.refuseBefore(later, c.ifAmbiguous(check, i))
		c.noteUnknownRest(i, later)
	case c.allowed != spelling.Allowed{}:
		c.refuseBefore(later, c.ifAmbiguous(check, i))
		if m.match.GetPrefix() == "" { // other escapes are not ambiguous
			c.refuseBefore(later, withPath(m.match, spellingsMatcher(scope.WithParameters())))
		}
	default:
		c.refuseBefore(later, check)
	}
}

func (c *pathChecks) refuseBefore(i int, match *routev3.RouteMatch) {
	route := c.g.refuse(match)
	c.refusals[i] = append(c.refusals[i], route...)
	c.size += len(route)
}

// firstLater returns the index of the first match after i that may have the same paths, and whose
// protection meets a condition. It returns -1 if there is none.
func (c *pathChecks) firstLater(i int, condition func(*protection) bool) int {
	for j := i + 1; j < len(c.matches); j++ {
		if j > i+maxComparedMatches || c.scopes[i].Overlaps(c.scopes[j]) && condition(c.matches[j].protection) {
			return j
		}
	}
	return -1
}

// ifAmbiguous restricts a check for the match i to the paths on whose segments backends may disagree.
func (c *pathChecks) ifAmbiguous(check *routev3.RouteMatch, i int) *routev3.RouteMatch {
	allParameters := c.allParameters || c.scopes[i].Rest != spelling.Unknown
	check.Headers = append(check.Headers, pathAndQuery(c.allowed.Ambiguous(allParameters)))
	c.readsQuery = true
	return check
}

// pathAndQuery returns a further condition for the path. Unlike the path of a match, it includes the query.
func pathAndQuery(pattern string) *routev3.HeaderMatcher {
	regex := &matcherv3.RegexMatcher{Regex: pattern}
	return headerMatcher(":path", &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_SafeRegex{SafeRegex: regex}})
}

// noteUnknownRest says that the check for the match i refuses harmless requests too, if it does. The
// notice is for both rules, because either may be the new one.
func (c *pathChecks) noteUnknownRest(i, other int) {
	if c.scopes[i].Rest != spelling.Unknown || c.matches[i].rank[0] != rankRegex {
		return
	}
	paths := "paths of the hostname"
	if start := c.scopes[i].Start; len(start) > len("/") {
		paths = "paths that start with " + shorten(start)
	}
	for _, at := range []Location{c.matches[i].protection.at, c.matches[other].protection.at} {
		if !c.g.notedRegexes[at.Document] {
			c.g.notedRegexes[at.Document] = true
			c.g.advise(Notice, at, "%s may get 400 if they have %%2F, %%5C, // or a semicolon, because a regular expression "+
				"separates rules with different protection; with only exact paths and prefixes, harmless spellings pass", paths)
		}
	}
}
