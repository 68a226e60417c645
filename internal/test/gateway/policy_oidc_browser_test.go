//go:build full

package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// issueTokens is a token endpoint. The words in a code or refresh token select the response.
func issueTokens(w http.ResponseWriter, r *http.Request) {
	grant := r.FormValue("code") + r.FormValue("refresh_token")
	claims, tokens := jwt.MapClaims{}, object{"access_token": "access", "expires_in": 3600}
	for word, size := range map[string]int{"fitting": 2100, "large": 5000, "huge": 30000} {
		if strings.Contains(grant, word) {
			claims["groups"] = strings.Repeat("g", size)
		}
	}
	first, refresh, _ := strings.Cut(grant, " then ")
	if tokens["refresh_token"] = refresh; !strings.Contains(first, "anonymous") {
		tokens["id_token"] = signedToken(jwtKey, claims)
	}
	_ = json.NewEncoder(w).Encode(tokens)
}

// visitor follows redirects and stores cookies like a browser. The provider signs it in without a prompt.
type visitor struct {
	f       *fleet
	jar     http.CookieJar
	code    string
	signIns int
}

func (f *fleet) newVisitor(code string) *visitor {
	return &visitor{f: f, jar: must(cookiejar.New(nil)), code: code}
}

func (v *visitor) check(t *testing.T, c call, signIns int) {
	t.Helper()
	var r result
	for u, hops := must(url.Parse(c.url)), 0; u.Host != "" && hops < 10; hops++ {
		if query := u.Query(); u.Host == "id.test" {
			u = must(url.Parse(query.Get("redirect_uri") + "?" + url.Values{"code": {v.code}, "state": query["state"]}.Encode()))
			v.signIns++
		}
		r = v.f.send(t.Context(), call{url: u.String(), header: append(session{cookies: v.jar.Cookies(u)}.header(""), c.header...)})
		cookies := (&http.Response{Header: r.header}).Cookies()
		v.jar.SetCookies(u, slices.DeleteFunc(cookies, func(c *http.Cookie) bool { return len(c.Name+c.Value) > 4096 }))
		u = must(url.Parse(r.header.Get("Location")))
	}
	if err := c.compare(r); err != nil || v.signIns != signIns {
		t.Errorf("%s with the code %.30q: %d sign-ins, want %d: %v", c.url, v.code, v.signIns, signIns, err)
	}
}

// expire removes the cookies whose names have a prefix.
func (v *visitor) expire(page, prefix string) {
	u := must(url.Parse(page))
	for _, c := range v.jar.Cookies(u) {
		for _, domain := range []string{"", "corp.test"} {
			if strings.HasPrefix(c.Name, prefix) {
				v.jar.SetCookies(u, []*http.Cookie{{Name: c.Name, Path: "/", Domain: domain, MaxAge: -1}})
			}
		}
	}
}

// TestOIDCSessions uses the pinned Envoy, and the oldest that supports OIDC, which cannot split cookies.
func TestOIDCSessions(t *testing.T) {
	const login = statedProvider + "}, " + oidcClient + ", cookieNames: {idToken: identity}"
	const keys = "remoteJWKS: {uri: https://id.test/keys, backendRefs: [{name: jwks, port: 80}]}"
	const tokens = "jwt: {providers: [{name: id, extractFrom: {cookies: [identity]}, " + keys + "}"
	documents := webGateway + oidcRoute("wiki", login) + tokens + "]}" + oidcRoute("blog", login) +
		strings.Replace(oidcRoute("registry", login), "to: a", "to: challenger", 1) + tokens + "]}" +
		oidcRoute("checked", login) + tokens + "]}\nextAuth: {http: {backendRefs: [{name: challenger, port: 80}], path: /check}}" +
		oidcRoute("api.corp", login+", cookieDomain: corp.test, passThroughAuthHeader: true") + tokens + ", {name: api, " + keys + `}]}
--- BackendTrafficPolicy pages
target: api.corp
responseOverride: [{match: {statusCodes: [{value: 401}]}, response: {body: {inline: sorry}}}]`
	envoys := strings.Fields(output(t, "python3", "../../tools/fetch_envoy.py", "--all"))
	oldest := envoys[slices.IndexFunc(envoys, func(path string) bool { return strings.Contains(path, "1.38.3") })]
	for _, f := range []*fleet{newFleet(t, "edge", edge), startEdgeProxy(t, "whole-cookies", oldest)} {
		t.Run(f.name, func(t *testing.T) {
			splits := f.envoy == edge
			putClientSecret(t)
			serveJWKS(t, f)
			f.serve(t, "tokens", http.HandlerFunc(issueTokens))
			f.serve(t, "challenger", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("WWW-Authenticate", `Bearer realm="https://registry.test/"`)
				http.Error(w, "own challenge", http.StatusUnauthorized)
			}))
			set := f.replacement(scenario{documents: documents})
			f.change(t, f.replacement(scenario{documents: webGateway}))
			testkit.Until(t, "only an older proxy causes a notice", func() bool {
				preview := must(api.Change(t.Context(), f.name, set, client.ChangeOptions{DryRun: true}))
				return strings.Contains(fmt.Sprint(preview.Notices), "about 3 KB") != splits
			})
			f.change(t, set)
			for _, host := range []string{"wiki.test", "api.corp.test"} {
				f.eventually(t, call{url: "https://" + host + "/", header: f.signIn(t, host, "x").header(""), want: "a"})
				checkBrowserSessions(t, f, host, splits)
			}
			f.eventually(t, call{url: "https://checked.test/", want: "401", gotBody: "own challenge"})
			f.newVisitor("x").check(t, call{url: "https://registry.test/", want: "401", gotBody: "own challenge"}, 1)
			f.signIn(t, "blog.test", "anonymous") // this site needs no ID token
			f.check(t, call{url: "https://api.corp.test/", header: headers{"Authorization: Bearer forged"}, want: "401", gotBody: "sorry"})
			testkit.Eventually(t, "the log has the causes", func() error {
				text := fmt.Sprint(must(api.RequestLog(t.Context(), f.name, client.RequestLogOptions{Host: "wiki.test"})).Items)
				for _, want := range []string{"too large", "no ID token", "no session"} {
					if !strings.Contains(text, want) {
						return fmt.Errorf("%q is not in %s", want, text)
					}
				}
				return nil
			})
		})
	}
}

func checkBrowserSessions(t *testing.T, f *fleet, host string, splits bool) {
	page := call{url: "https://" + host + "/a%20b?c", header: headers{"Sec-Fetch-Mode: navigate"}, want: "a", saw: seen{URI: "/a%20b?c"}}
	f.newVisitor("fitting").check(t, page, 1)
	f.newVisitor("large then large").check(t, page, 1) // an older Envoy refreshes for each request
	f.newVisitor("anonymous").check(t, call{url: page.url, want: "502", gotBody: "no ID token"}, 1)
	code := "x then anonymous"
	if splits {
		code = "large then anonymous" + strings.Repeat("r", 4000)
		f.newVisitor("large").check(t, page, 1)
		f.newVisitor("huge").check(t, call{url: page.url, want: "503"}, 1)
	} else {
		f.newVisitor("large").check(t, call{url: page.url, want: "507", gotBody: "too large"}, 1)
	}

	for _, first := range []string{"identity", "AccessToken"} {
		v := f.newVisitor(code)
		v.check(t, page, 1)
		if v.expire(page.url, first); first != "identity" {
			v.check(t, page, 1) // this request still has the old ID token
		}
		v.check(t, page, 2)
		v.check(t, page, 2)
	}

	v := f.newVisitor("x then x")
	v.check(t, page, 1)
	for _, h := range []string{"Sec-Fetch-Mode: cors", "Sec-Fetch-Mode: no-cors", "X-Requested-With: XMLHttpRequest"} {
		f.check(t, call{url: page.url, header: headers{h}, want: "401", gotHeader: headers{"Set-Cookie"}})
		v.expire(page.url, "identity")
		v.check(t, call{url: page.url, header: headers{h}, want: "a"}, 1)
	}
	socket := "wss://" + host + "/"
	f.check(t, call{url: socket, want: "401"}, call{url: socket, header: f.signIn(t, host, "x").header(""), want: "a"})
}
