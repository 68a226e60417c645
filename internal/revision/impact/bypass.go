package impact

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/revision"
)

// Fields of RouteAction.
const (
	actionPrefixRewrite = 5
	actionRegexRewrite  = 32
)

// NewBypasses describes the ways around a protection that only the second revision has. A bypass is a
// rule that rewrites requests to a path of a backend which another rule of the same site protects.
//
// Other sites of the backend do not count, because it may serve each host differently.
func NewBypasses(before, after *fsm.Revision) (phrases []string) {
	if !mayRewrite(after) {
		return nil
	}
	c := newComparison(changesBetween(before, after), revision.FocusOn(before, after)).index(before, after)
	f := &bypassFinder{lossFinder: c.newLossFinder(), rewrites: map[string]*regexp.Regexp{}}
	pair(c.before.hosts, c.after.hosts, func(old, now *host) {
		if now == nil || !hasRewrite(now.Body) {
			return
		}
		var known map[[2]string]string
		if old != nil {
			sameRules := bytes.Equal(old.Body, now.Body) && f.isUnchanged(old.chain(), now.chain())
			if sameRules && !c.anyChanged(fsm.TypeCluster, now.clusters) {
				return
			}
			known = f.bypasses(f.old, old)
		}
		for rules, phrase := range f.bypasses(f.now, now) {
			if known[rules] == "" {
				phrases = append(phrases, phrase)
			}
		}
	})
	return distinct(phrases)
}

// mayRewrite spares most generated fleets the index.
func mayRewrite(rev *fsm.Revision) bool {
	for res := range rev.Resources(fsm.TypeListener) {
		if !rev.IsGenerated(res.GetName()) {
			return true // it may have inline routes
		}
	}
	for res := range rev.Resources(fsm.TypeRoute) {
		if slices.ContainsFunc(encoded.All(res.GetBody(), encoded.TableHosts), hasRewrite) {
			return true
		}
	}
	return false
}

func hasRewrite(virtualHost []byte) bool {
	for action := range encoded.Values(virtualHost, encoded.HostRoutes, encoded.RouteAction) {
		if encoded.Last(action, actionPrefixRewrite) != nil || encoded.Last(action, actionRegexRewrite) != nil {
			return true
		}
	}
	return false
}

// bypassFinder is the state of one search for bypasses.
type bypassFinder struct {
	*lossFinder

	// rewrites has the compiled patterns of rewrites, which match any part of a path.
	rewrites map[string]*regexp.Regexp
}

// bypasses describes those of a host, by the names of the protected rule and the open one.
func (f *bypassFinder) bypasses(p *protectionIndex, h *host) map[[2]string]string {
	found := map[[2]string]string{}
	routes := p.guardedRoutes(h, h.chain())
	for i, guarded := range routes {
		for _, open := range routes {
			if !f.charge(matchCost) {
				return found
			}
			lost := guarded.kinds.lostIn(open.kinds) & (accessControl | Block)
			isBlock := guarded.kinds&Block != 0 || guarded.hides
			if isBlock && open.kinds&^guarded.kinds&accessControl == 0 { // a login that both rules have replaces no block
				lost |= Block
			}
			if lost == 0 || open.action == nil || !open.serves {
				continue
			}
			if path, detour := f.findDetour(p, routes, i, open); detour != "" {
				found[[2]string{guarded.rule, open.rule}] = fmt.Sprintf(
					"%s %s reaches the same path of the same backend as %s, but without its %s",
					h.site, detour, path, slices.Collect(lost.all())[0])
			}
		}
	}
	return found
}

// findDetour returns a path of routes[i], and another path that the open route sends to the same place.
// Both are "" if there is none.
func (f *bypassFinder) findDetour(p *protectionIndex, routes []*guardedRoute, i int, open *guardedRoute) (string, string) {
	reaches := func(path string, r *guardedRoute) bool { return slices.Contains(f.candidates(routes, path), r) }
	for _, path := range f.examplePaths(routes[i : i+1]) {
		// A block has no backend. It protects the one that would otherwise get the request.
		next := slices.IndexFunc(routes[i:], func(r *guardedRoute) bool { return r.action != nil && f.matches(r, path) })
		if next < 0 || !reaches(path, routes[i]) || !p.shareBackend(routes[i+next].action, open.action) {
			continue
		}
		protected := f.rewritten(routes[i+next], path)
		for _, start := range f.examplePaths([]*guardedRoute{open}) {
			rest, isBelow := strings.CutPrefix(protected, f.rewritten(open, start))
			detour := start + rest
			isEquivalent := isBelow && detour != path && f.rewritten(open, detour) == protected
			if isEquivalent && reaches(detour, open) {
				return path, detour
			}
		}
	}
	return "", ""
}

func (x *index) shareBackend(a, b *routev3.RouteAction) bool {
	targets := func(action *routev3.RouteAction) (out []string) {
		if name := action.GetCluster(); name != "" {
			return x.targets(name)
		}
		for _, c := range action.GetWeightedClusters().GetClusters() {
			out = append(out, x.targets(c.GetName())...)
		}
		return out
	}
	first, second := targets(a), targets(b)
	isShared := func(target string) bool { return slices.Contains(second, target) }
	return x.charge(len(first)*len(second)) && slices.ContainsFunc(first, isShared)
}

var groupReference = regexp.MustCompile(`\\(\d)`)

// rewritten returns the path that a route's backend receives. It ignores a rewrite that is too expensive.
func (f *bypassFinder) rewritten(r *guardedRoute, path string) string {
	if prefix := r.action.GetPrefixRewrite(); prefix != "" {
		if r.match.GetSafeRegex() != nil {
			return prefix
		}
		return prefix + path[min(len(path), len(literalPath(r.match))):]
	}
	rewrite := r.action.GetRegexRewrite()
	if rewrite == nil {
		return path
	}
	expression := rewrite.GetPattern().GetRegex()
	p := f.pattern(expression)
	if p == nil || !f.charge(len(path)*(p.steps+len(rewrite.GetSubstitution()))) {
		return path
	}
	if f.rewrites[expression] == nil {
		compiled, err := regexp.Compile(expression)
		if err != nil {
			return path
		}
		f.rewrites[expression] = compiled
	}
	template := groupReference.ReplaceAllString(strings.ReplaceAll(rewrite.GetSubstitution(), "$", "$$"), "$${$1}")
	return f.rewrites[expression].ReplaceAllString(path, template)
}
