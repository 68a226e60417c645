package gateway

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	customresponsev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/custom_response/v3"
	oauth2v3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/oauth2/v3"
	localresponsev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/custom_response/local_response_policy/v3"
	inputsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// browserCookieBytes is the size of the largest name and value that browsers store as a cookie.
const browserCookieBytes = 4096

// backgroundRequests matches the requests that cannot show a sign-in page. Redirecting them would only
// leave cookies behind. The mode same-origin is absent because service workers forward navigations with it.
func backgroundRequests() []*routev3.HeaderMatcher {
	return []*routev3.HeaderMatcher{
		headerMatcher("sec-fetch-mode", exactString("cors")), headerMatcher("sec-fetch-mode", exactString("no-cors")),
		headerMatcher("x-requested-with", exactString("XMLHttpRequest")), headerMatcher("upgrade", exactString("websocket")),
	}
}

// handleBrokenSessions replaces the responses that would leave a browser with an unusable OIDC session. It
// admits nobody. It uses the filter for error pages, since a script would cost 100 KiB per route and worker.
func (g *generator) handleBrokenSessions(t *routeTable, rp *routePolicies) {
	if rp.filters[generated.OIDCFilter] == nil {
		return
	}
	login := &oauth2v3.OAuth2PerRoute{}
	g.err = cmp.Or(g.err, rp.filters[generated.OIDCFilter].UnmarshalTo(login))
	session, jwt := login.GetConfig().GetCredentials(), &policyapi.JWT{}
	for _, s := range rp.settings {
		jwt = cmp.Or(s.policy.securitySpec().JWT, jwt)
	}
	var cases []*matcherCase
	replace := func(status uint32, text string, headers []*corev3.HeaderValueOption, when ...*predicate) {
		cases = append(cases, &matcherCase{Predicate: andPredicate(when...), OnMatch: g.onMatch("action", &localresponsev3.LocalResponsePolicy{
			StatusCode: wrapperspb.UInt32(status), Body: inline(text + "\n"),
			ResponseHeadersToAdd: append(headers, g.lateHeaders(t.listener.clients)...),
		})})
	}
	names, cookies := session.GetCookieNames(), &matcherv3.HttpResponseHeaderMatchInput{HeaderName: "set-cookie"} // joined by commas
	sets := func(text string) *predicate { return g.inputContains(cookies, text) }
	signedIn := andPredicate(sets(names.GetOauthNonce()), sets(names.GetOauthHmac()), notPredicate(sets(names.GetOauthHmac()+"=deleted")))
	scope := ";path=/"
	if domain := session.GetCookieDomain(); domain != "" {
		scope = ";domain=" + domain + scope
	}
	// With a refresh token, the site still works: Envoy gets new tokens for each request.
	replace(http.StatusInsufficientStorage, "Sign-in failed: your tokens are too large for this proxy's cookies.", nil,
		signedIn, notPredicate(sets(names.GetRefreshToken())), g.inputPredicate(cookies, oversizedCookie(scope)))
	if id := names.GetIdToken(); requiresCookie(jwt, id) {
		replace(http.StatusBadGateway, "Sign-in failed: the provider issued no ID token.", nil,
			signedIn, notPredicate(orPredicate(sets(","+id+"="), sets(","+id+"_0="))))

		// A refresh need not return an ID token, and then only a new sign-in does.
		restart := replaceHeader("location", "%REQ(x-forwarded-proto)%://%REQ(:authority)%%REQ(:path)%")
		for _, name := range []string{names.GetOauthHmac(), names.GetRefreshToken(), names.GetRefreshToken() + "_chunks"} {
			restart = append(restart, &corev3.HeaderValueOption{Header: &corev3.HeaderValue{Key: "set-cookie", Value: name + "=;Max-Age=0" + scope}})
		}
		replace(http.StatusFound, "The session has ended.", restart, g.tokenIsMissing(jwt))
	}
	pages := &customresponsev3.CustomResponse{}
	if own := rp.filters[generated.ErrorPagesFilter]; own != nil {
		g.err = cmp.Or(g.err, own.UnmarshalTo(pages))
	}
	pages.CustomResponseMatcher = firstMatch(append(cases, pages.GetCustomResponseMatcher().GetMatcherList().GetMatchers()...)...)
	rp.filters[generated.ErrorPagesFilter] = g.pack(pages)
}

// tokenIsMissing matches the JWT filter's response to a request without a token, but no 401 from another source.
func (g *generator) tokenIsMissing(jwt *policyapi.JWT) *predicate {
	challenge := &matcherv3.HttpResponseHeaderMatchInput{HeaderName: "www-authenticate"}
	all := []*predicate{
		g.inputContains(challenge, "Bearer realm="), notPredicate(g.inputContains(challenge, ", error=")),
		g.inputContains(&inputsv3.FilterStateInput{Key: credentialsState}, policyapi.KindSecurityPolicy), // it reached that filter
	}
	present := []*matcherv3.ValueMatcher{{MatchPattern: &matcherv3.ValueMatcher_PresentMatch{PresentMatch: true}}}
	for _, p := range jwt.Providers { // it did not pass
		all = append(all, notPredicate(g.claimMatches(p.Name, nil, false, present)))
	}
	return andPredicate(all...)
}

func (g *generator) inputContains(input proto.Message, text string) *predicate {
	return g.inputPredicate(input, &xdsmatcherv3.StringMatcher{MatchPattern: &xdsmatcherv3.StringMatcher_Contains{Contains: text}})
}

// oversizedCookie matches a list with a cookie that browsers drop, and whose attributes start with scope.
// One range of characters, which has base64 but no comma, keeps the program small. RE2 repeats at most 1000 times.
func oversizedCookie(scope string) *xdsmatcherv3.StringMatcher {
	const size = browserCookieBytes + len("=") + 1
	return &xdsmatcherv3.StringMatcher{MatchPattern: &xdsmatcherv3.StringMatcher_SafeRegex{SafeRegex: &xdsmatcherv3.RegexMatcher{
		EngineType: &xdsmatcherv3.RegexMatcher_GoogleRe2{GoogleRe2: &xdsmatcherv3.RegexMatcher_GoogleRE2{}},
		Regex:      ".*," + strings.Repeat("[--z]{1000}", size/1000) + "[--z]{" + strconv.Itoa(size%1000) + ",}" + regexp.QuoteMeta(scope) + ".*",
	}}}
}

// requiresCookie reports whether a token is required, and no other cookie can have it.
func requiresCookie(jwt *policyapi.JWT, name string) bool {
	var cookies []string
	for _, p := range jwt.Providers {
		cookies = append(cookies, cmp.Or(p.ExtractFrom, &policyapi.JWTSource{}).Cookies...)
	}
	return !jwt.Optional && slices.Equal(slices.Compact(cookies), []string{name})
}
