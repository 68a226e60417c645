package impact

import (
	"cmp"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/envoy/regexcost"
	"github.com/org/envoy-control-plane/internal/revision"
)

// This file finds the pairs of an old and a new route that get the same request. It tries example
// paths, which it derives from the matches of both. That is exact for literal paths and prefixes. Two
// regular expressions may overlap in a way that no example shows.

const (
	// filler stands for any part of a name or path. Real rules are unlikely to match it literally.
	filler = "~"
	// maxExamples is the number of example paths for one regular expression.
	maxExamples = 32
	// maxPatternSteps limits the memory for one regular expression, in the unit of package regexcost.
	maxPatternSteps = 30_000
	// matchCost is charged for testing a path or a condition against a route.
	matchCost = 4
)

// condition is a part of a match other than a path that can be evaluated.
type condition struct {
	// subject is the header or query parameter, and exact the value that it must have, if only one will do.
	subject, exact string
	// encoded identifies the condition.
	encoded string
}

func conditionsOf(route revision.Route) (out []condition) {
	for _, h := range route.GetMatch().GetHeaders() {
		c := condition{subject: "header " + strings.ToLower(h.GetName()), encoded: "header " + encode(h)}
		if !h.GetInvertMatch() && !h.GetStringMatch().GetIgnoreCase() {
			c.exact = h.GetStringMatch().GetExact()
		}
		out = append(out, c)
	}
	for _, q := range route.GetMatch().GetQueryParameters() {
		out = append(out, condition{"query " + q.GetName(), q.GetStringMatch().GetExact(), "query " + encode(q)})
	}
	rest := cmp.Or(proto.CloneOf(route.GetMatch()), &routev3.RouteMatch{})
	rest.Headers = nil
	rest.QueryParameters = nil
	rest.CaseSensitive = nil
	if rest.GetPathMatchPolicy() == nil && rest.GetConnectMatcher() == nil {
		rest.PathSpecifier = nil
	}
	if other := encode(rest) + encode(route.Share); other != "" {
		out = append(out, condition{encoded: other})
	}
	return out
}

func (c condition) contradicts(other condition) bool {
	bothExact := c.exact != "" && other.exact != ""
	return bothExact && c.subject == other.subject && c.exact != other.exact
}

// followRequests calls visit, possibly repeatedly, for each old and new route that get the same
// request, unless the change cannot affect that request.
func (f *lossFinder) followRequests(old, now []*guardedRoute, visit func(a, b *guardedRoute)) {
	changed := changedRoutes(old, now)
	if len(changed) == 0 {
		return
	}
	for _, path := range f.examplePaths(slices.Concat(old, now)) {
		if !slices.ContainsFunc(changed, func(r *guardedRoute) bool { return f.matches(r, path) }) {
			continue
		}
		from, to := f.candidates(old, path), f.candidates(now, path)
		for _, a := range from {
			for _, b := range to {
				if !f.charge(matchCost) {
					return
				}
				if a.kinds&^b.kinds != 0 && f.shareRequest(a, b, from, to) {
					visit(a, b)
				}
			}
		}
	}
}

// changedRoutes returns the routes of both lists, without those that they begin and end with alike.
func changedRoutes(old, now []*guardedRoute) []*guardedRoute {
	same := func(a, b *guardedRoute) bool {
		sameEffect := a.kinds == b.kinds && a.serves == b.serves
		return sameEffect && slices.Equal(a.conditions, b.conditions) && proto.Equal(a.match, b.match)
	}
	e := commonEnds(old, now, same)
	return slices.Concat(old[e.head:len(old)-e.tail], now[e.head:len(now)-e.tail])
}

// candidates returns the routes that can get a request for a path.
func (f *lossFinder) candidates(routes []*guardedRoute, path string) (out []*guardedRoute) {
	for _, r := range routes {
		if !f.matches(r, path) {
			continue
		}
		out = append(out, r)
		if len(r.conditions) == 0 {
			break
		}
	}
	return out
}

// shareRequest reports whether a request that meets only the conditions of two candidates reaches both.
func (f *lossFinder) shareRequest(a, b *guardedRoute, from, to []*guardedRoute) bool {
	met := slices.Concat(a.conditions, b.conditions)
	if !f.charge(matchCost * len(met) * (len(met) + len(from) + len(to))) {
		return false
	}
	for _, c := range a.conditions {
		if slices.ContainsFunc(b.conditions, c.contradicts) {
			return false
		}
	}
	accepts := func(r *guardedRoute) bool {
		return !slices.ContainsFunc(r.conditions, func(c condition) bool { return !slices.Contains(met, c) })
	}
	return from[slices.IndexFunc(from, accepts)] == a && to[slices.IndexFunc(to, accepts)] == b
}

// matches reports whether a route's path matches. A kind of path that is a condition matches all.
func (f *lossFinder) matches(r *guardedRoute, path string) bool {
	if !f.charge(matchCost) {
		return false
	}
	if regex := r.match.GetSafeRegex(); regex != nil {
		p := f.pattern(regex.GetRegex())
		return p != nil && f.charge(len(path)*p.steps/searchRatio+len(path)) && p.MatchString(path)
	}
	literal := literalPath(r.match)
	if sensitive := r.match.GetCaseSensitive(); sensitive != nil && !sensitive.GetValue() {
		literal = strings.ToLower(literal)
		path = strings.ToLower(path)
	}
	rest, ok := strings.CutPrefix(path, literal)
	switch r.match.GetPathSpecifier().(type) {
	case *routev3.RouteMatch_Path:
		return ok && rest == ""
	case *routev3.RouteMatch_PathSeparatedPrefix:
		return ok && (rest == "" || rest[0] == '/')
	}
	return ok
}

func literalPath(m *routev3.RouteMatch) string { return (&rule{match: m}).path() }

// examplePaths returns paths at and below those of the routes.
func (f *lossFinder) examplePaths(routes []*guardedRoute) []string {
	var paths, directories, endings []string
	for _, r := range routes {
		if regex := r.match.GetSafeRegex(); regex == nil {
			path := cmp.Or(literalPath(r.match), "/")
			directory := strings.TrimSuffix(path, "/") + "/"
			paths = append(paths, path, path+filler, directory, directory+filler)
			directories = append(directories, directory)
		} else if p := f.pattern(regex.GetRegex()); p != nil {
			paths = append(paths, p.examples...)
			directories = append(directories, p.directories...)
			endings = append(endings, p.endings...)
		}
	}
	endings = distinct(endings)
	for _, directory := range distinct(directories) {
		for _, ending := range endings {
			if !f.charge(itemCost + len(directory) + len(ending)) {
				return nil
			}
			paths = append(paths, directory+ending)
		}
	}
	return distinct(paths)
}

func distinct(items []string) []string {
	slices.Sort(items)
	return slices.Compact(items)
}

// pattern is a regular expression for whole paths.
type pattern struct {
	*regexp.Regexp

	steps    int
	examples []string
	// directories are the examples that end with a slash. endings match below any directory, as
	// "a.png" does for `.*\.png`.
	directories, endings []string
}

// pattern returns nil for an expression that cannot be evaluated, which makes the result incomplete.
func (f *lossFinder) pattern(expression string) *pattern {
	p, known := f.patterns[expression]
	if known || !f.charge(len(expression)) {
		return p
	}
	p = compilePattern(expression)
	f.patterns[expression] = p
	if p == nil {
		f.charge(maxPatternSteps)
		f.out.Incomplete = "a path has a regular expression that is too complex to compare"
		return nil
	}
	f.charge(maxExamples * p.steps)
	return p
}

func compilePattern(expression string) *pattern {
	left := regexcost.Budget(maxPatternSteps)
	tree, err := left.Parse(expression)
	if err != nil {
		return nil
	}
	compiled, err := regexp.Compile(`^(?:` + expression + `)$`)
	if err != nil {
		return nil
	}
	p := &pattern{Regexp: compiled, steps: maxPatternSteps - int(left)}
	for _, example := range examplesOf(tree) {
		relative := strings.TrimPrefix(example, "/")
		path := "/" + relative
		p.examples = append(p.examples, path)
		if strings.HasSuffix(path, "/") {
			p.directories = append(p.directories, path)
		}
		if p.MatchString("/" + filler + path) {
			p.endings = append(p.endings, relative)
		}
	}
	return p
}

// examplesOf returns some short strings that an expression is likely to match.
func examplesOf(re *syntax.Regexp) (out []string) {
	switch re.Op {
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase != 0 {
			return []string{strings.ToLower(string(re.Rune))}
		}
		return []string{string(re.Rune)}
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return []string{filler}
	case syntax.OpCharClass:
		return examplesOfClass(re.Rune)
	case syntax.OpCapture, syntax.OpPlus:
		return examplesOf(re.Sub[0])
	case syntax.OpStar, syntax.OpQuest:
		out = append([]string{""}, examplesOf(re.Sub[0])...)
	case syntax.OpRepeat:
		for _, example := range examplesOf(re.Sub[0]) {
			out = append(out, strings.Repeat(example, max(re.Min, 1)))
		}
	case syntax.OpAlternate:
		for _, sub := range re.Sub {
			out = append(out, examplesOf(sub)...)
		}
	case syntax.OpConcat:
		out = []string{""}
		for _, sub := range re.Sub {
			out = joinExamples(out, examplesOf(sub))
		}
	default: // anchors and the empty string
		return []string{""}
	}
	return out[:min(len(out), maxExamples)]
}

// examplesOfClass returns the last printable character of each of the first ranges. The parser also
// turns alternatives such as "v1|v3" into classes.
func examplesOfClass(ranges []rune) (out []string) {
	const maxRanges = 4
	for bounds := range slices.Chunk(ranges, 2) {
		printable := bounds[0] <= '~' && bounds[1] > ' '
		if printable && len(out) < maxRanges {
			out = append(out, string(min(bounds[1], '~')))
		}
	}
	return out
}

// joinExamples keeps every head if it cannot keep all combinations.
func joinExamples(heads, tails []string) (out []string) {
	for _, tail := range tails {
		for _, head := range heads {
			if len(out) == maxExamples {
				return out
			}
			out = append(out, head+tail)
		}
	}
	return out
}
