package explain

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
)

// mismatch returns why the request does not match, or "" if it does, apart from runtime_fraction. One
// failed condition is enough, so it returns an error only if all the conditions that it can evaluate
// hold.
func (x *exchange) mismatch(m *routev3.RouteMatch) (reason string, pathMatches bool, err error) {
	matches, err := x.matchPath(m)
	if err == nil && !matches {
		return "the path does not match " + describePath(m), false, nil
	}
	check := func(why string, failed error) {
		if failed == nil {
			reason = cmp.Or(reason, why)
		}
		err = cmp.Or(err, failed)
	}
	for _, h := range m.GetHeaders() {
		check(x.headerMismatch(h))
	}
	for _, q := range m.GetQueryParameters() {
		check(x.queryMismatch(q))
	}
	for _, c := range m.GetCookies() {
		check(x.cookieMismatch(c))
	}
	if m.GetGrpc() != nil && !x.isGRPC() {
		check("the content-type is not application/grpc", nil)
	}
	if reason != "" {
		return reason, matches, nil
	}
	return "", matches, cmp.Or(err, understood(m))
}

// routedPath returns the part of the path that routes match.
func (x *exchange) routedPath() (string, error) {
	path, _ := splitQuery(x.headers[":path"])
	if x.config.GetIgnorePathParametersInPathMatching() {
		var parameters string
		if path, parameters, _ = strings.Cut(path, ";"); strings.Contains(parameters, "/") {
			return "", errors.New("the handling of path parameters before the last segment depends on the version of Envoy")
		}
	}
	return path, nil
}

func (x *exchange) matchPath(m *routev3.RouteMatch) (bool, error) {
	path, err := x.routedPath()
	if err != nil {
		return false, err
	}
	fold := folder(m.GetCaseSensitive() != nil && !m.GetCaseSensitive().GetValue())
	switch want := m.GetPathSpecifier().(type) {
	case *routev3.RouteMatch_Prefix:
		return strings.HasPrefix(fold(path), fold(want.Prefix)), nil
	case *routev3.RouteMatch_Path:
		return fold(path) == fold(want.Path), nil
	case *routev3.RouteMatch_PathSeparatedPrefix:
		return strings.HasPrefix(fold(path)+"/", fold(want.PathSeparatedPrefix)+"/"), nil
	case *routev3.RouteMatch_SafeRegex:
		return x.matchRegex(want.SafeRegex.GetRegex(), path)
	case *routev3.RouteMatch_PathMatchPolicy:
		pattern, err := templatePattern(want.PathMatchPolicy.GetTypedConfig())
		if err != nil {
			return false, err
		}
		path, _ = splitQuery(x.headers[":path"]) // templates always see the path parameters
		return x.matchRegex(pattern, path)
	case *routev3.RouteMatch_ConnectMatcher_:
		return false, nil
	}
	return false, errors.New("explain cannot evaluate the path matcher")
}

func folder(ignoreCase bool) func(string) string {
	if ignoreCase {
		return lower
	}
	return func(s string) string { return s }
}

func describePath(m *routev3.RouteMatch) string {
	switch want := m.GetPathSpecifier().(type) {
	case *routev3.RouteMatch_Prefix:
		return "prefix " + quote(want.Prefix)
	case *routev3.RouteMatch_Path:
		return "exact " + quote(want.Path)
	case *routev3.RouteMatch_PathSeparatedPrefix:
		return "segment prefix " + quote(want.PathSeparatedPrefix)
	case *routev3.RouteMatch_SafeRegex:
		return "regex " + quote(want.SafeRegex.GetRegex())
	case *routev3.RouteMatch_PathMatchPolicy:
		template, _ := pathTemplate(want.PathMatchPolicy.GetTypedConfig()) // matchPath has reported the error
		return "template " + quote(template)
	}
	return "a CONNECT request"
}

// quote shortens and quotes a value. Backslashes stay as they are, so patterns look as written.
func quote(s string) string {
	const limit = 200
	if len(s) > limit {
		s = strings.ToValidUTF8(s[:limit], "") + "..."
	}
	return `"` + s + `"`
}

// headerMismatch returns why a header does not match, or "".
func (x *exchange) headerMismatch(m *routev3.HeaderMatcher) (string, error) {
	value, present, err := x.header(m.GetName())
	if err := cmp.Or(err, understood(m)); err != nil {
		return "", err
	}
	subject := "header " + m.GetName()
	if m.GetName() == ":method" {
		subject = "the method"
	}
	present = present || m.GetTreatMissingHeaderAsEmpty()
	text := textMatcher(m)
	switch {
	case text == nil && m.GetRangeMatch() == nil:
		_, explicit := m.GetHeaderMatchSpecifier().(*routev3.HeaderMatcher_PresentMatch)
		want := (!explicit || m.GetPresentMatch()) != m.GetInvertMatch()
		if !want && m.GetTreatMissingHeaderAsEmpty() {
			return subject + " always counts as present (treat_missing_header_as_empty)", nil
		}
		return presenceMismatch(subject, present, want), nil
	case !present:
		return subject + " is missing", nil
	case text != nil:
		return x.valueMismatch(subject, value, text, m.GetInvertMatch())
	}
	n, err := strconv.ParseInt(value, 10, 64)
	start, end := m.GetRangeMatch().GetStart(), m.GetRangeMatch().GetEnd()
	inRange := err == nil && start <= n && n < end
	return verdict(subject, value, fmt.Sprintf("range [%d, %d)", start, end), inRange, m.GetInvertMatch()), nil
}

// textMatcher returns the equivalent of a header matcher, or nil if it tests a range or presence.
//
//nolint:staticcheck // Envoy still reads the deprecated fields
func textMatcher(m *routev3.HeaderMatcher) *matcherv3.StringMatcher {
	text := &matcherv3.StringMatcher{}
	switch want := m.GetHeaderMatchSpecifier().(type) {
	case *routev3.HeaderMatcher_ExactMatch:
		text.MatchPattern = &matcherv3.StringMatcher_Exact{Exact: want.ExactMatch}
		if want.ExactMatch == "" { // matches any value
			text.MatchPattern = &matcherv3.StringMatcher_Prefix{}
		}
	case *routev3.HeaderMatcher_PrefixMatch:
		text.MatchPattern = &matcherv3.StringMatcher_Prefix{Prefix: want.PrefixMatch}
	case *routev3.HeaderMatcher_SuffixMatch:
		text.MatchPattern = &matcherv3.StringMatcher_Suffix{Suffix: want.SuffixMatch}
	case *routev3.HeaderMatcher_ContainsMatch:
		text.MatchPattern = &matcherv3.StringMatcher_Contains{Contains: want.ContainsMatch}
	case *routev3.HeaderMatcher_SafeRegexMatch:
		text.MatchPattern = &matcherv3.StringMatcher_SafeRegex{SafeRegex: want.SafeRegexMatch}
	default:
		return m.GetStringMatch()
	}
	return text
}

// queryMismatch returns why a query parameter does not match, or "". Envoy compares the first value,
// without decoding it.
func (x *exchange) queryMismatch(m *routev3.QueryParameterMatcher) (string, error) {
	if err := understood(m); err != nil {
		return "", err
	}
	_, query, _ := strings.Cut(x.headers[":path"], "?")
	value, present := "", false
	for pair := range strings.SplitSeq(query, "&") {
		if name, v, _ := strings.Cut(pair, "="); name == m.GetName() {
			value, present = v, true
			break
		}
	}
	subject := "query parameter " + m.GetName()
	if m.GetStringMatch() != nil && present {
		return x.valueMismatch(subject, value, m.GetStringMatch(), false)
	}
	_, explicit := m.GetQueryParameterMatchSpecifier().(*routev3.QueryParameterMatcher_PresentMatch)
	return presenceMismatch(subject, present, !explicit || m.GetPresentMatch()), nil
}

// cookieMismatch returns why a cookie does not match, or "".
func (x *exchange) cookieMismatch(m *routev3.CookieMatcher) (string, error) {
	cookies, _, err := x.header("cookie")
	if err := cmp.Or(err, understood(m)); err != nil {
		return "", err
	}
	subject := "cookie " + m.GetName()
	for pair := range strings.SplitSeq(cookies, ";") {
		if name, value, ok := strings.Cut(strings.TrimLeft(pair, " "), "="); ok && name == m.GetName() {
			if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
				value = value[1 : len(value)-1]
			}
			return x.valueMismatch(subject, value, m.GetStringMatch(), m.GetInvertMatch())
		}
	}
	return presenceMismatch(subject, false, !m.GetInvertMatch()), nil
}

func presenceMismatch(subject string, present, want bool) string {
	switch {
	case present == want:
		return ""
	case want:
		return subject + " is missing"
	}
	return subject + " must be absent"
}

func (e *evaluation) valueMismatch(subject, value string, m *matcherv3.StringMatcher, invert bool) (string, error) {
	matches, description, err := e.matchString(m, value)
	return verdict(subject, value, description, matches, invert), err
}

func verdict(subject, value, matcher string, matches, invert bool) string {
	switch {
	case matches != invert:
		return ""
	case invert:
		return fmt.Sprintf("%s is %s, but must not match %s", subject, quote(value), matcher)
	}
	return fmt.Sprintf("%s is %s, which does not match %s", subject, quote(value), matcher)
}

// matchString evaluates and describes a string matcher.
func (e *evaluation) matchString(m *matcherv3.StringMatcher, value string) (matches bool, description string, err error) {
	if err := understood(m); err != nil {
		return false, "", err
	}
	fold := folder(m.GetIgnoreCase())
	switch want := m.GetMatchPattern().(type) {
	case *matcherv3.StringMatcher_Prefix:
		matches = strings.HasPrefix(fold(value), fold(want.Prefix))
	case *matcherv3.StringMatcher_Suffix:
		matches = strings.HasSuffix(fold(value), fold(want.Suffix))
	case *matcherv3.StringMatcher_Contains:
		matches = strings.Contains(fold(value), fold(want.Contains))
	case *matcherv3.StringMatcher_SafeRegex:
		matches, err = e.matchRegex(want.SafeRegex.GetRegex(), value)
	default:
		matches = fold(value) == fold(m.GetExact())
	}
	return matches, describeString(m), err
}
