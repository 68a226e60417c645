// Package widen replaces the regular expressions in a route's match with simple ones that match at least
// the same requests, and that every Envoy accepts. A protected route can thus refuse its requests although
// its own patterns are unusable. The package has no state, so any goroutine may call it.
package widen

import (
	"regexp"
	"strings"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// HTTP returns a widened copy of a match.
func HTTP(m *gatewayv1.HTTPRouteMatch) *gatewayv1.HTTPRouteMatch {
	m = m.DeepCopy()
	if m.Path != nil {
		replace(m.Path.Type, m.Path.Value)
	}
	for i, h := range m.Headers {
		replace(h.Type, &m.Headers[i].Value)
	}
	for i, q := range m.QueryParams {
		replace(q.Type, &m.QueryParams[i].Value)
	}
	return m
}

// GRPC returns a widened copy of a match.
func GRPC(m *gatewayv1.GRPCRouteMatch) *gatewayv1.GRPCRouteMatch {
	m = m.DeepCopy()
	if m.Method != nil {
		replace(m.Method.Type, m.Method.Service)
		replace(m.Method.Type, m.Method.Method)
	}
	for i, h := range m.Headers {
		replace(h.Type, &m.Headers[i].Value)
	}
	return m
}

func replace[Type ~string](matchType *Type, value *string) {
	if ptr.Deref(matchType, "") == "RegularExpression" && value != nil {
		*value = widen(*value)
	}
}

var (
	// start captures a pattern's flag, its literal prefix, and any text that may make the last letter optional.
	start = regexp.MustCompile(`^\^?(\(\?i\))?\^?([-/\w]{0,24})([?*+{]|\\Q|\(\?[-imsU]*\))?`)
	// quoted matches the parts of a pattern in which parentheses and bars are literal.
	quoted = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\.|\[\^?\]?(?:\[:\^?[a-z]+:\]|\\.|[^\]])*\]?`)
)

// widen keeps only the literal prefix of a pattern, which may be invalid.
func widen(pattern string) string {
	parts := start.FindStringSubmatch(pattern)
	prefix, depth := parts[2], 0
	if parts[3] != "" {
		prefix = prefix[:max(len(prefix)-1, 0)]
	}
	for _, c := range quoted.ReplaceAllString(pattern, "") {
		switch {
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == '|' && depth <= 0:
			prefix = ""
		}
	}
	// Longer patterns take precedence, so a repeated flag restores the length.
	wide := parts[1] + prefix + ".*"
	if missing := len(pattern) - len(wide); missing > 0 {
		wide = "(?" + strings.Repeat("s", max(missing-len("(?)"), 1)) + ")" + wide
	}
	return wide
}
