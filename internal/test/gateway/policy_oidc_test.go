//go:build full

package gateway

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// putClientSecret stores the credentials of the client "ecp" as the secret "sso".
func putClientSecret(t *testing.T) {
	t.Helper()
	putKeyed(t, "sso", "client-id", "ecp", "client-secret", "s3cret\n")
}

// tokenEndpoint names each access token after its grant. For the code "bare", it states no lifetime.
func tokenEndpoint(w http.ResponseWriter, r *http.Request) {
	id, secret, _ := r.BasicAuth()
	if id != "ecp" || secret != "s3cret" || r.FormValue("code") == "refused" || r.Form.Has("refresh_token") && r.FormValue("refresh_token") != "refresh" {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	tokens := object{"access_token": r.FormValue("grant_type"), "id_token": "id", "refresh_token": "refresh", "expires_in": 3600}
	if r.FormValue("code") == "bare" {
		delete(tokens, "expires_in")
	}
	_ = json.NewEncoder(w).Encode(tokens)
}

// session is the outcome of a sign-in.
type session struct {
	authorize *url.URL
	cookies   []*http.Cookie
}

// signIn acts as a browser and as the provider's sign-in page, which issues the given code.
func (f *fleet) signIn(t *testing.T, host, code string) session {
	t.Helper()
	return f.signInAt(t, host, "/page", code)
}

func (f *fleet) signInAt(t *testing.T, host, path, code string) (s session) {
	t.Helper()
	visit := func(address string) (*url.URL, error) {
		r := f.send(t.Context(), call{url: address, header: s.header("")})
		if r.outcome != "302" {
			return nil, fmt.Errorf("%s: %+v", address, r)
		}
		s.cookies = (&http.Response{Header: r.header}).Cookies()
		return url.Parse(r.header.Get("Location"))
	}
	testkit.Eventually(t, "a sign-in at "+host, func() (err error) {
		s = session{}
		if s.authorize, err = visit("https://" + host + path); err != nil {
			return err
		}
		query := s.authorize.Query()
		back, err := visit(query.Get("redirect_uri") + "?" + url.Values{"code": {code}, "state": {query.Get("state")}}.Encode())
		if err == nil && back.Path != path {
			err = fmt.Errorf("the callback redirects to %s", back)
		}
		return err
	})
	return s
}

// header returns the cookies whose names have a prefix.
func (s session) header(prefix string) headers {
	pairs := []string{"other=1"}
	for _, c := range s.cookies {
		if strings.HasPrefix(c.Name, prefix) && c.MaxAge >= 0 {
			pairs = append(pairs, c.Name+"="+c.Value)
		}
	}
	return headers{"Cookie: " + strings.Join(pairs, "; ")}
}

func (s session) cookie(prefix string) http.Cookie {
	if i := slices.IndexFunc(s.cookies, func(c *http.Cookie) bool { return strings.HasPrefix(c.Name, prefix) }); i >= 0 {
		return *s.cookies[i]
	}
	return http.Cookie{}
}

const (
	tokenServer    = "issuer: https://id.test, backendRefs: [{name: tokens, port: 80}]"
	statedProvider = "provider: {" + tokenServer + ", authorizationEndpoint: 'https://id.test/auth?realm=1', tokenEndpoint: https://id.test/token"
	oidcClient     = "clientID: ecp, clientSecret: {name: sso}"
)

func oidcRoute(name, spec string) string {
	return routeWith("SecurityPolicy", name, "oidc: {"+spec+"}")
}

func (policies) OIDC() []scenario {
	const basic = statedProvider + "}, " + oidcClient
	const shared = basic + ", cookieDomain: example.test"
	const jwt = "jwt: {providers: [{name: p, remoteJWKS: {uri: https://id.test/keys, backendRefs: [{name: jwks, port: 80}]}}]"
	return []scenario{{
		name: "sessions", newEnvoy: true,
		setup: func(t *testing.T, f *fleet) {
			putClientSecret(t)
			serveJWKS(t, f)
			f.serve(t, "tokens", http.HandlerFunc(tokenEndpoint))
		},
		documents: webGateway + oidcRoute("plain", basic) + oidcRoute("one.example", shared) + oidcRoute("two.example", shared) +
			oidcRoute("full", statedProvider+`, endSessionEndpoint: https://id.test/bye}, clientIDRef: {name: sso}, clientSecret: {name: sso},
  scopes: [email], redirectURL: 'https://full.test/call%20back', logoutPath: /leave, forwardAccessToken: true, defaultTokenTTL: 2h,
  defaultRefreshTokenTTL: 3h, cookieNames: {accessToken: access, idToken: identity}`) +
			oidcRoute("brief", basic+", refreshToken: false") +
			oidcRoute("api", basic+", passThroughAuthHeader: true") + jwt + `}
--- HTTPRoute narrow
hostnames: [narrow.test]
rules: [{matches: [{path: {value: /oauth}}, {path: {type: Exact, value: /}}], to: a}]
--- SecurityPolicy narrow
target: narrow
oidc: {` + basic + "}\n",
		warnings: []string{"SecurityPolicy/default/narrow: no route of this policy matches the callback /oauth2/callback"},
		await:    []call{{url: "https://api.test/", want: "302"}, {url: "https://api.test/", header: bearer(nil), want: "a", sawHeader: bearer(nil)}},
		calls: []call{
			{url: "https://api.test/", header: headers{"Authorization: Bearer forged"}, want: "401"},
			{url: "https://api.test/", header: headers{"Authorization: Basic eDp5"}, want: "302"},
		},
		refused: []refusal{
			{oidcRoute("x", "provider: {issuer: https://id.test}, "+oidcClient), "have not been discovered"},
			{oidcRoute("x", statedProvider+", endSessionEndpoint: /bye}, "+oidcClient), "provider.endSessionEndpoint"},
			{oidcRoute("x", statedProvider+"}, clientID: ecp, clientSecret: {name: site}"), "oidc.clientSecret"},
			{oidcRoute("x", basic+", redirectURL: https://x.test/"), "oidc.redirectURL"},
			{oidcRoute("x", basic+", redirectURL: 'https://x.test/%REQ(a)%'"), "oidc.redirectURL"},
			{oidcRoute("x", basic+", logoutPath: /oauth2/callback"), "oidc.logoutPath"},
			{oidcRoute("x", basic+", passThroughAuthHeader: true"), "add a jwt provider"},
			{oidcRoute("x", basic+", passThroughAuthHeader: true") + jwt + ", optional: true}", "without optional"},
		},
		then: func(t *testing.T, f *fleet) {
			checkOIDCFields(t, f)
			checkFailedSignIns(t, f)
			checkSessionKeys(t, f)
			checkRecordedProviders(t, f)
		},
	}}
}

func checkOIDCFields(t *testing.T, f *fleet) {
	plain, full, brief := f.signIn(t, "plain.test", "x"), f.signIn(t, "full.test", "bare"), f.signIn(t, "brief.test", "x")
	query := full.authorize.Query()
	logout := f.send(t.Context(), call{url: "https://full.test/leave", header: full.header("")}).header.Get("Location")
	got := fmt.Sprintln(query["realm"], query["client_id"], query["scope"], query["redirect_uri"], plain.authorize.Query()["redirect_uri"],
		full.cookie("access").MaxAge, full.cookie("identity").MaxAge, full.cookie("RefreshToken-").MaxAge,
		brief.cookie("RefreshToken-").MaxAge, strings.HasPrefix(logout, "https://id.test/bye?"))
	const want = "[1] [ecp] [openid email] [https://full.test/call%20back] [https://plain.test/oauth2/callback] 7200 7200 10800 0 true\n"
	if got != want {
		t.Errorf("got  %swant %s", got, want)
	}
	if value := full.cookie("access").Value; !strings.HasPrefix(value, "gcm.") {
		t.Errorf("the cookie %q is not encrypted with AES-GCM", value)
	}
	f.check(t,
		call{url: "https://plain.test/", header: append(plain.header(""), "Authorization: own"), want: "a", sawHeader: headers{"Authorization: own"}},
		call{url: "https://plain.test/", header: headers{"Authorization: Bearer forged"}, want: "302"},
		call{url: "https://plain.test/logout", header: plain.header(""), want: "302", gotHeader: headers{"Location: https://plain.test/"}},
		call{url: "https://full.test/", header: full.header(""), want: "a", sawHeader: headers{"Authorization: Bearer authorization_code"}},
		call{url: "https://full.test/", header: full.header("RefreshToken-"), want: "a", sawHeader: headers{"Authorization: Bearer refresh_token"}},
	)
}

// checkFailedSignIns checks that the request log explains them, and does not keep the callback's query.
func checkFailedSignIns(t *testing.T, f *fleet) {
	const callback = "https://brief.test/oauth2/callback?code=refused"
	r := f.send(t.Context(), call{url: "https://brief.test/"})
	s := session{must(url.Parse(r.header.Get("Location"))), (&http.Response{Header: r.header}).Cookies()}
	f.check(t, call{url: callback, want: "401"},
		call{url: callback + "&state=" + url.QueryEscape(s.authorize.Query().Get("state")), header: s.header(""), want: "401"})
	testkit.Eventually(t, "both are logged", func() error {
		text := ""
		for _, e := range must(api.RequestLog(t.Context(), f.name, client.RequestLogOptions{Host: "brief.test"})).Items {
			if e.Cause == wire.CauseOIDC && e.Policy == "SecurityPolicy/default/brief" && !strings.Contains(e.Details, "refused") {
				text += e.Reason + "\n"
			}
		}
		if !strings.Contains(text, "token endpoint") || !strings.Contains(text, "sign-in failed") {
			return fmt.Errorf("the reasons are %q", text)
		}
		return nil
	})
}

// checkSessionKeys checks that each policy has its own key, which outlives the policy.
func checkSessionKeys(t *testing.T, f *fleet) {
	const key = "gateway/oidc/edge/default/one.example"
	one, two := f.signIn(t, "one.example.test", "x"), f.signIn(t, "two.example.test", "x")
	suffix := func(s session) string { return strings.TrimPrefix(s.cookie("OauthHMAC").Name, "OauthHMAC") }
	renamed := headers{strings.ReplaceAll(one.header("")[0], suffix(one), suffix(two))}
	signedIn := call{url: "https://one.example.test/", header: one.header(""), want: "a"}
	if domain := one.cookie("OauthHMAC").Domain; domain != "example.test" || suffix(one) == suffix(two) {
		t.Errorf("the cookies have the domain %q, and the suffixes %s and %s", domain, suffix(one), suffix(two))
	}
	f.check(t, signedIn, call{url: "https://two.example.test/", header: renamed, want: "302"})
	if secret := must(api.GetSecret(t.Context(), key)); !slices.Equal(secret.Fleets, []string{"edge"}) {
		t.Errorf("the session key is for the fleets %q", secret.Fleets)
	}

	removed := f.change(t, wire.ChangeSet{DeleteDocuments: []string{"SecurityPolicy/default/one.example"}})
	f.eventually(t, call{url: signedIn.url, want: "a"})
	must(api.Rollback(t.Context(), f.name, wire.Rollback{To: removed.Revision - 1, Strategy: &wire.Strategy{Preset: "now"}}, client.ChangeOptions{}))
	f.eventually(t, call{url: signedIn.url, want: "302"}, signedIn)

	replaceSessionKey(t, key)
	signedIn.want = "302" // the key also encrypts the refresh token
	f.eventually(t, signedIn)
}

func replaceSessionKey(t *testing.T, name string) {
	must(api.PutSecret(t.Context(), name, fmt.Appendf(nil, `{"generic_secret": {"secret": {"inline_string": %q}}}`, rand.Text())))
}

// checkRecordedProviders checks that discovered endpoints stay until they are discovered again.
func checkRecordedProviders(t *testing.T, f *fleet) {
	const provider = "provider: {" + tokenServer + "}, " + oidcClient
	discovered := func(path string) map[string]wire.OIDCProvider {
		return map[string]wire.OIDCProvider{"https://id.test": {AuthorizationEndpoint: "https://id.test" + path, TokenEndpoint: "https://id.test/token"}}
	}
	first := f.update(oidcRoute("found", provider))
	first.OIDCProviders = discovered("/first")
	if preview := must(api.Change(t.Context(), f.name, first, client.ChangeOptions{DryRun: true})); len(preview.Warnings) > 0 || len(preview.Changed) == 0 {
		t.Errorf("the dry run gives %+v", preview)
	}
	for _, step := range []struct {
		set  wire.ChangeSet
		want string
	}{
		{first, "/first"},
		{f.update(oidcRoute("found", provider+", scopes: [email]")), "/first"},
		{wire.ChangeSet{OIDCProviders: discovered("/second")}, "/second"},
	} {
		if changed := f.change(t, step.set); len(changed.Warnings) > 0 || len(changed.Changed) == 0 {
			t.Errorf("%+v", changed)
		}
		testkit.Eventually(t, "the sign-in page is "+step.want, func() error {
			if got := f.signIn(t, "found.test", "x").authorize; got.Path != step.want {
				return fmt.Errorf("it is %s", got)
			}
			return nil
		})
	}
	_, err := api.Change(t.Context(), f.name, wire.ChangeSet{OIDCProviders: discovered("/a b")}, client.ChangeOptions{})
	if err == nil || !strings.Contains(err.Error(), "authorization_endpoint") {
		t.Errorf("an invalid endpoint gives %v", err)
	}
}

// An Envoy that is too old for OIDC rejects the policy, and the error says why.
func TestOIDCOnOldestEnvoy(t *testing.T) {
	f := startEdgeProxy(t, "oldest-oidc", oldestEnvoy(t))
	putClientSecret(t)
	f.change(t, f.update(httpGateway+routeWith("SecurityPolicy", "wiki", "authorization: {}")))
	set := f.update(oidcRoute("wiki", statedProvider+"}, "+oidcClient))
	changed := must(api.Change(t.Context(), f.name, set, client.ChangeOptions{}))
	testkit.Eventually(t, "the rollout fails", func() error {
		status, err := api.FleetStatus(t.Context(), f.name, client.StatusQuery{Revision: changed.Revision})
		if text := string(must(json.Marshal(status))); err == nil && !strings.Contains(text, "OIDC needs Envoy 1.38.3") {
			return fmt.Errorf("the status is %s", text)
		}
		return err
	})
	f.eventually(t, call{url: "http://wiki.test/", want: "403"})
}
