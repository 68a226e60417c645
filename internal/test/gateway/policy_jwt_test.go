//go:build full

package gateway

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func (policies) KeyServerOutage() []scenario {
	var down atomic.Bool
	var served, failed atomic.Int32
	policy := func(name string) string {
		return routeWith("SecurityPolicy", name, "jwt: {providers: [{name: p, remoteJWKS: "+
			"{uri: http://id.test/<fleet>/"+name+", cacheDuration: 1ms, backendRefs: [{name: keys, port: 80}]}}]}")
	}
	return []scenario{{
		name: "cached keys", thenOnOldest: true, documents: httpGateway + policy("api") + policy("silent"),
		setup: func(t *testing.T, f *fleet) {
			f.placeholders = append(f.placeholders, "<fleet>", f.name)
			f.serve(t, "keys", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.URL.Path != "/"+f.name+"/api": // another fleet may still fetch keys too
					<-r.Context().Done()
				case down.Load():
					failed.Add(1)
					w.WriteHeader(http.StatusServiceUnavailable)
				default:
					served.Add(1)
					fmt.Fprintf(w, `{"keys": [{"kty": "oct", "alg": "HS256", "k": %q}]}`, base64.RawURLEncoding.EncodeToString([]byte(jwtKey)))
				}
			}))
		},
		calls: []call{{url: "http://silent.test/", want: "401"}},
		then: func(t *testing.T, f *fleet) {
			f.configured(t, "ecds_filters", `"fast_listener": true`, `"cache_duration": "1s"`)
			testkit.Until(t, "Envoy fetches the keys", func() bool { return served.Load() > 0 })
			down.Store(true)
			testkit.Until(t, "the keys are due, and cannot be fetched", func() bool { return failed.Load() > 0 })
			f.change(t, f.update(routeWith("SecurityPolicy", "open", "")))
			f.check(t, call{url: "http://api.test/", header: bearer(nil), want: "a"},
				call{url: "http://api.test/", header: headers{"Authorization: Bearer " + signedToken("another key", nil)}, want: "401"})
		},
	}}
}

func (policies) Accounts() []scenario {
	const settings = "\nmetadata: {annotations: {ecp.internal/settings: '{\"accounts\": {\"provider\": \"p\"}}'}}"
	const marked = `jwt: {providers: [{name: p, remoteJWKS: {uri: http://id.test/, backendRefs: [{name: jwks, port: 80}]}}]}
authorization:
  rules:
  - {action: Allow, principal: {jwt: {provider: ecp.internal/settings, claims: [{name: email, values: [Kim@a.test, "@corp.test"]}]}}}
  - {action: Allow, principal: {jwt: {provider: ecp.internal/settings, claims: [{name: org.staff, values: ["true", "7", "@x"]}]}}}
  - action: Allow
    principal: {jwt: {provider: ecp.internal/settings, claims: [{name: "https://corp.test/roles", valueType: StringArray, values: [admin]}]}}`
	var calls []call
	for text, want := range map[string][2]string{ // with the setting, and without
		`{"email": "Kim@a.test"}`:                               {"a", "a"},
		`{"email": "kim@A.test", "email_verified": true}`:       {"a", "403"},
		`{"email": "\u212aim@a.test"}`:                          {"403", "403"},
		`{"email": "Kim@a.test", "email_verified": false}`:      {"403", "a"},
		`{"email": "ann@corp.test", "email_verified": "false"}`: {"403", "403"},
		`{"email": "ann@CORP.test"}`:                            {"a", "403"},
		`{"email": "ann@sub.corp.test"}`:                        {"403", "403"},
		`{"email": "ann@corp.test.b.test"}`:                     {"403", "403"},
		`{"email": "a@other.test@corp.test"}`:                   {"403", "403"},
		`{"email": "é@other.test\n@corp.test"}`:                 {"403", "403"},
		`{"email": "é@corp.test"}`:                              {"a", "403"},
		`{"email": "xKim@a.test"}`:                              {"403", "403"},
		`{"org": {"staff": true}, "email_verified": false}`:     {"a", "403"},
		`{"org": {"staff": "true"}}`:                            {"a", "a"},
		`{"org": {"staff": false}}`:                             {"403", "403"},
		`{"org": {"staff": 7}}`:                                 {"a", "403"},
		`{"org": {"staff": "a@x"}}`:                             {"403", "403"},
		`{"https://corp.test/roles": ["user", "admin"]}`:        {"a", "403"},
		`{"https://corp.test/roles": ["Admin"]}`:                {"403", "403"},
		`{}`:                                                    {"403", "403"},
	} {
		var claims jwt.MapClaims
		if err := json.Unmarshal([]byte(text), &claims); err != nil {
			panic(err)
		}
		h := append(bearer(claims), "X-Case: "+text)
		calls = append(calls, call{url: "http://new.test/", header: h, want: want[0]}, call{url: "http://old.test/", header: h, want: want[1]})
	}
	kim := bearer(jwt.MapClaims{"email": "Kim@a.test"})
	return []scenario{{
		name: "claims", setup: serveJWKS, calls: calls,
		documents: httpGateway + routeWith("SecurityPolicy", "new", marked+settings) +
			routeWith("SecurityPolicy", "old", strings.ReplaceAll(marked, "ecp.internal/settings", "p")),
		await: []call{{url: "http://new.test/", header: kim, want: "a"}, {url: "http://old.test/", header: kim, want: "a"}},
		refused: []refusal{
			{routeWith("SecurityPolicy", "x", marked), `no provider named "ecp.internal/settings"`},
			{routeWith("SecurityPolicy", "x", strings.Replace(marked, "name: p,", "name: q,", 1)+settings), `no provider named "p"`},
			{routeWith("SecurityPolicy", "x", strings.Replace(marked, "Allow", "Deny", 1)+settings), "rules[0].action"},
		},
	}}
}
