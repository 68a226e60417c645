package gateway

import (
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
