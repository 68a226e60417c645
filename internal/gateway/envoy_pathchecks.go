package gateway

import (
	"net/http"
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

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
	// converted means that the hostname has routes for Ingresses.
	converted bool
	// allParameters means that any semicolon could evade a regular expression with an unknown rest:
	// "/admin;.css" would match `.*\.css`, and "/admin;x/y" would not match "/admin/.+".
	allParameters bool
	// lastAdmission is the index of the last match that may deny a request, or -1.
	lastAdmission int
}

func (g *generator) newPathChecks(l *listener, matches []compiledMatch, converted bool) *pathChecks {
	c := &pathChecks{g: g, matches: matches, allowed: l.allowedSpellings(), converted: converted, lastAdmission: -1}
	c.scopes = make([]spelling.Scope, len(matches))
	mayDeny, hasRegex := converted, false // a blocked Ingress denies without a filter
	for i, m := range matches {
		c.scopes[i] = g.scopeOf(m.match)
		p := m.protection
		if p.denies || len(p.admission) > 0 {
			c.lastAdmission = i
		}
		mayDeny = mayDeny || p.raw || p.guarded || p.limited && m.ignoresParameters
		hasRegex = hasRegex || m.ignoresParameters
	}
	c.allParameters = mayDeny && hasRegex
	return c
}

// addTo adds the checks to the same matches with other spellings.
func (c *pathChecks) addTo(respelled []compiledMatch) {
	refusals := map[int][]byte{} // by the match that they precede
	size := 0
	refuseBefore := func(i int, match *routev3.RouteMatch) {
		route := c.g.refuse(match)
		refusals[i] = append(refusals[i], route...)
		size += len(route)
	}
	for i, m := range c.matches {
		// To nginx, "/public;x" is not below /public, so that rule must not take it from a login on "/".
		if i < c.lastAdmission && c.firstLater(i, m.protection.bypasses) >= 0 {
			respelled[i] = m
		}
		// A reading may leave a regular expression for a later rule.
		if c.scopes[i].Rest == spelling.Unknown && m.protection.forwards {
			if later := c.firstLater(i, m.protection.lacks); later >= 0 {
				refuseBefore(i, c.ifAmbiguous(withPath(m.match, m.match.GetSafeRegex()), i))
				c.noteUnknownRest(i, later)
			}
		}
		// The rules up to the first one that lacks a protection may still take the spellings of this one.
		if c.protects(m.protection) {
			if later := c.firstLater(i, func(p *protection) bool { return p.lacks(m.protection) }); later >= 0 {
				refuseBefore(later, c.spellingsOf(i))
				c.noteUnknownRest(i, later)
			}
		}
		if c.g.exceeds(size) { // the caller's charge then fails
			break
		}
	}
	for i, routes := range refusals {
		respelled[i].routes = slices.Concat(routes, respelled[i].routes)
	}
}

// protects reports whether a rule has a protection that another one could lack. The rule with which
// Ingresses refuse malformed escapes has none: it only keeps those from the regular expressions.
func (c *pathChecks) protects(p *protection) bool {
	if c.converted && p.status == http.StatusBadRequest {
		return false
	}
	return p.blocks || p.denies || len(p.admission)+len(p.conditions) > 0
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

// spellingsOf returns a match for the requests that a backend may take for those of the match i.
func (c *pathChecks) spellingsOf(i int) *routev3.RouteMatch {
	pattern := &matcherv3.RegexMatcher{Regex: c.scopes[i].Spellings()}
	if c.scopes[i].SpellingsSize() > envoyRegexSize {
		pattern = spellingsMatcher(pattern.Regex)
	}
	m := c.matches[i].match
	// The scope of a regular expression has plain paths that it does not match, and those must pass.
	if m.GetSafeRegex() != nil || c.allowed != (spelling.Allowed{}) {
		return c.ifAmbiguous(withPath(m, pattern), i)
	}
	return withPath(m, pattern)
}

// ifAmbiguous restricts a check for the match i to the paths on whose segments backends may disagree.
func (c *pathChecks) ifAmbiguous(check *routev3.RouteMatch, i int) *routev3.RouteMatch {
	pattern := &matcherv3.RegexMatcher{Regex: c.allowed.Ambiguous(c.allParameters || c.scopes[i].Rest != spelling.Unknown)}
	ambiguous := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_SafeRegex{SafeRegex: pattern}}
	check.Headers = append(check.Headers, headerMatcher(":path", ambiguous))
	return check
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
