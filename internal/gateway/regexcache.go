package gateway

import (
	"cmp"

	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/org/envoy-control-plane/internal/gateway/spelling"
)

// regexCache carries the work on users' patterns from one translation to the next, so that a change
// pays only for its own.
type regexCache struct {
	checked    memo[checkedRegex]
	unanchored memo[string]
	scopes     memo[spelling.Scope]
	// dotSegments has the results of [checkRewrite].
	dotSegments memo[*matcherv3.RegexMatcher]
}

// checkedRegex is a valid pattern.
type checkedRegex struct {
	matcher  *matcherv3.RegexMatcher
	onlyUTF8 bool
	groups   int
}

// begin starts a translation, and forgets the patterns that the previous one has not used.
func (c *regexCache) begin() {
	c.checked.begin()
	c.unanchored.begin()
	c.scopes.begin()
	c.dotSegments.begin()
}

// memo holds the results of a pure function for the current and the previous translation.
type memo[T any] struct {
	current, previous map[string]*outcome[T]
}

type outcome[T any] struct {
	value T
	err   error
}

func (m *memo[T]) begin() {
	m.previous, m.current = m.current, nil
}

func (m *memo[T]) get(pattern string, compute func(string) (T, error)) (T, error) {
	o := cmp.Or(m.current[pattern], m.previous[pattern])
	if o == nil {
		o = &outcome[T]{}
		o.value, o.err = compute(pattern)
	}
	if m.current == nil {
		m.current = make(map[string]*outcome[T], len(m.previous))
	}
	m.current[pattern] = o
	return o.value, o.err
}
