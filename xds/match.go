package xds

import (
	"fmt"
	"slices"
	"strings"

	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/regexcost"
)

// Bounds of matchers, because they are evaluated for each proxy.
const (
	maxMatchers     = 1000
	maxMatcherDepth = 8
	maxPattern      = 1 << 10
	// maxRegexSteps is the cost of all patterns in a request, in the unit of package regexcost.
	maxRegexSteps = 300_000
)

// predicate decides whether a proxy matches.
type predicate func(*fsmpb.Proxy) bool

// compile returns a predicate that is true if at least one matcher is, or if there are none. The
// error says which matcher cannot be evaluated.
func compile(ms []*matcherv3.NodeMatcher) (predicate, error) {
	if len(ms) > maxMatchers {
		return nil, fmt.Errorf("node_matchers: too many matchers: got %d, but the limit is %d", len(ms), maxMatchers)
	}
	budget := new(regexcost.Budget(maxRegexSteps))
	var options []predicate
	for i, m := range ms {
		p, err := compileNode(budget, m)
		if err != nil {
			return nil, fmt.Errorf("node_matchers[%d].%w", i, err)
		}
		options = append(options, p)
	}
	return func(row *fsmpb.Proxy) bool {
		return len(options) == 0 || slices.ContainsFunc(options, func(p predicate) bool { return p(row) })
	}, nil
}

// compileNode returns a predicate that is true if all parts of the matcher are.
func compileNode(budget *regexcost.Budget, m *matcherv3.NodeMatcher) (predicate, error) {
	id := func(string) bool { return true }
	var err error
	if m.GetNodeId() != nil {
		if id, err = compileText(budget, m.NodeId); err != nil {
			return nil, fmt.Errorf("node_id: %w", err)
		}
	}
	var all []predicate
	for i, sm := range m.GetNodeMetadatas() {
		p, err := compileMetadata(budget, sm)
		if err != nil {
			return nil, fmt.Errorf("node_metadatas[%d]: %w", i, err)
		}
		all = append(all, p)
	}
	return func(row *fsmpb.Proxy) bool {
		return id(row.Id) && !slices.ContainsFunc(all, func(p predicate) bool { return !p(row) })
	}, nil
}

// metadatum is a value of a node's metadata: a string, or the object with all labels.
type metadatum struct {
	text          string
	there, isText bool
}

// compileMetadata compiles a matcher for a node's metadata. The state has only the tenant and the
// labels. A matcher for anything else is an error, because it would match nothing, and nobody would notice.
func compileMetadata(budget *regexcost.Budget, m *matcherv3.StructMatcher) (predicate, error) {
	var path []string
	for _, s := range m.GetPath() {
		path = append(path, s.GetKey())
	}
	if len(path) == 0 || path[0] != "tenant" && path[0] != "labels" {
		return nil, fmt.Errorf("cannot match on %.80q: only the tenant and labels fields of node.metadata are stored", strings.Join(path, "."))
	}
	value, err := compileValue(budget, m.GetValue(), 0)
	if err != nil {
		return nil, err
	}
	return func(row *fsmpb.Proxy) bool { return value(metadataOf(row, path)) }, nil
}

func metadataOf(row *fsmpb.Proxy, path []string) metadatum {
	switch {
	case len(path) == 1 && path[0] == "tenant":
		return metadatum{row.Tenant, true, true}
	case len(path) == 1:
		return metadatum{there: len(row.Labels) > 0}
	case len(path) == 2 && path[0] == "labels":
		text, ok := row.Labels[path[1]]
		return metadatum{text, ok, ok}
	}
	return metadatum{}
}

// compileValue compiles a matcher for a value. The state has no numbers, booleans, lists or nulls,
// so matchers for those are never true.
func compileValue(budget *regexcost.Budget, m *matcherv3.ValueMatcher, depth int) (func(metadatum) bool, error) {
	if depth > maxMatcherDepth {
		return nil, fmt.Errorf("value: must not be nested more than %d levels deep", maxMatcherDepth)
	}
	switch m := m.GetMatchPattern().(type) {
	case *matcherv3.ValueMatcher_StringMatch:
		text, err := compileText(budget, m.StringMatch)
		return func(v metadatum) bool { return v.isText && text(v.text) }, err
	case *matcherv3.ValueMatcher_PresentMatch:
		return func(v metadatum) bool { return v.there == m.PresentMatch }, nil
	case *matcherv3.ValueMatcher_OrMatch:
		var options []func(metadatum) bool
		for _, one := range m.OrMatch.GetValueMatchers() {
			f, err := compileValue(budget, one, depth+1)
			if err != nil {
				return nil, err
			}
			options = append(options, f)
		}
		return func(v metadatum) bool {
			return slices.ContainsFunc(options, func(f func(metadatum) bool) bool { return f(v) })
		}, nil
	case *matcherv3.ValueMatcher_NullMatch_, *matcherv3.ValueMatcher_DoubleMatch,
		*matcherv3.ValueMatcher_BoolMatch, *matcherv3.ValueMatcher_ListMatch:
		return func(metadatum) bool { return false }, nil
	}
	return nil, fmt.Errorf("value: unsupported matcher type %T", m.GetMatchPattern())
}

func compileText(budget *regexcost.Budget, m *matcherv3.StringMatcher) (func(string) bool, error) {
	fold := func(s string) string { return s }
	if m.GetIgnoreCase() {
		fold = strings.ToLower
	}
	against := func(pattern string, f func(s, pattern string) bool) (func(string) bool, error) {
		pattern = fold(pattern)
		return func(s string) bool { return f(fold(s), pattern) }, nil
	}
	switch p := m.GetMatchPattern().(type) {
	case *matcherv3.StringMatcher_Exact:
		return against(p.Exact, func(s, pattern string) bool { return s == pattern })
	case *matcherv3.StringMatcher_Prefix:
		return against(p.Prefix, strings.HasPrefix)
	case *matcherv3.StringMatcher_Suffix:
		return against(p.Suffix, strings.HasSuffix)
	case *matcherv3.StringMatcher_Contains:
		return against(p.Contains, strings.Contains)
	case *matcherv3.StringMatcher_SafeRegex:
		if len(p.SafeRegex.GetRegex()) > maxPattern {
			return nil, fmt.Errorf("safe_regex: must not be longer than %d bytes", maxPattern)
		}
		re, err := budget.Compile("^(?:" + p.SafeRegex.GetRegex() + ")$")
		if err != nil {
			return nil, fmt.Errorf("safe_regex: %w", err)
		}
		return re.MatchString, nil
	}
	return nil, fmt.Errorf("unsupported matcher type %T", m.GetMatchPattern())
}
