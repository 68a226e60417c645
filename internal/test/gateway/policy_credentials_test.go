//go:build full

package gateway

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/internal/envoy/credentials"
)

// putKeyed stores a secret with pairs of keys and values.
func putKeyed(t *testing.T, name string, pairs ...string) {
	t.Helper()
	values := map[string][]byte{}
	for i := 0; i < len(pairs); i += 2 {
		values[pairs[i]] = []byte(pairs[i+1])
	}
	if _, err := api.PutSecret(t.Context(), name, credentials.Secret(name, values)); err != nil {
		t.Fatal(err)
	}
}

func htpasswdLine(user, password string) string {
	return user + ":" + must(credentials.NewUser(user, password)).Hash + "\r\n"
}

func basicLogin(user, password string, more ...string) headers {
	return append(more, "Authorization: Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
}

func (policies) BasicAuth() []scenario {
	return []scenario{{
		name: "passwords",
		setup: func(t *testing.T, _ *fleet) {
			putKeyed(t, "wiki-users", ".htpasswd", "\ufeff# staff\r\n"+htpasswdLine("ann", "one")+htpasswdLine("bob", "two"))
			putKeyed(t, "team/blog-users", ".htpasswd", htpasswdLine("cid", "three"))
			putKeyed(t, "no-users", "client", "key")
		},
		documents: httpGateway +
			routeWith("SecurityPolicy", "wiki", "basicAuth: {users: {name: wiki-users}, forwardUsernameHeader: X-User}") +
			routeWith("SecurityPolicy", "blog", `basicAuth: {users: {group: "", kind: Secret, namespace: team, name: blog-users}}`) +
			routeWith("SecurityPolicy", "open", "") + `
--- ReferenceGrant team/users
from: [{group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: default}]
to: [{group: "", kind: Secret, name: blog-users}]`,
		calls: []call{
			{url: "http://wiki.test/", want: "401"},
			{url: "ws://wiki.test/", want: "401"},
			{url: "http://wiki.test/", header: basicLogin("ann", "two"), want: "401"},
			{url: "http://wiki.test/", header: basicLogin("cid", "three"), want: "401"},
			{url: "http://wiki.test/", header: basicLogin("ann", "one", "X-User: root"), want: "a", sawHeader: headers{"X-User: ann"}},
			{url: "ws://wiki.test/", header: basicLogin("bob", "two"), want: "a"},
			{url: "http://blog.test/", header: basicLogin("cid", "three"), want: "a"},
			{url: "http://open.test/", want: "a"},
		},
		refused: []refusal{
			{routeWith("SecurityPolicy", "x", "basicAuth: {users: {name: absent}}"), "--from-file .htpasswd=FILE"},
			{routeWith("SecurityPolicy", "x", "basicAuth: {users: {name: no-users}}"), "has no key .htpasswd"},
			{routeWith("SecurityPolicy", "x", "basicAuth: {users: {name: other, namespace: team}}"), "ReferenceGrant"},
			{routeWith("SecurityPolicy", "x", "basicAuth: {users: {name: team/blog-users}}"), "team/blog-users"},
		},
		then: func(t *testing.T, f *fleet) {
			putKeyed(t, "wiki-users", ".htpasswd", htpasswdLine("ann", "new"))
			f.eventually(t, call{url: "http://wiki.test/", header: basicLogin("ann", "new"), want: "a"},
				call{url: "http://wiki.test/", header: basicLogin("ann", "one"), want: "401"})
			if _, err := api.DeleteSecret(t.Context(), "wiki-users", true); err != nil {
				t.Fatal(err)
			}
			f.eventually(t, call{url: "http://wiki.test/", header: basicLogin("ann", "new"), want: "401"})
			// An unrelated change keeps the policy, so that it works again as soon as the secret is back.
			changed := f.change(t, f.update(routeWith("SecurityPolicy", "more", "")))
			if notices := fmt.Sprint(changed.Notices); !strings.Contains(notices, "admit nobody") {
				t.Errorf("notices: %s", notices)
			}
			putKeyed(t, "wiki-users", ".htpasswd", htpasswdLine("ann", "back"))
			f.eventually(t, call{url: "http://wiki.test/", header: basicLogin("ann", "back"), want: "a"})
		},
	}, {
		name: "missing secret", kubernetes: true,
		documents: httpGateway + routeWith("SecurityPolicy", "wiki", "basicAuth: {users: {name: absent}}"),
		calls:     []call{{url: "http://wiki.test/", want: "500"}},
	}}
}

func (policies) APIKeyAuth() []scenario {
	return []scenario{{
		name: "keys",
		setup: func(t *testing.T, _ *fleet) {
			putKeyed(t, "keys", "app", "k1\n", "copy", "k1", "lines", "x\ny", "client-id", "public")
			putKeyed(t, "team/keys", "cron", "k2", "again", "k1")
		},
		documents: httpGateway + routeWith("SecurityPolicy", "api", `apiKeyAuth:
  credentialRefs: [{name: keys}, {group: "", kind: Secret, namespace: team, name: keys}]
  extractFrom: [{headers: [X-Key, Authorization]}, {params: [key]}, {cookies: [key]}]
  forwardClientIDHeader: X-Client
  sanitize: true`) +
			routeWith("SecurityPolicy", "plain", "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{headers: [X-Key]}]}") + `
--- ReferenceGrant team/keys
from: [{group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: default}]
to: [{group: "", kind: Secret}]`,
		calls: []call{
			{url: "http://api.test/", want: "401"},
			{url: "http://api.test/", header: headers{"X-Key: public"}, want: "401"},
			{url: "http://api.test/", header: headers{"X-Key: k1", "X-Client: root"}, want: "a", sawHeader: headers{"X-Client: app", "X-Key"}},
			{url: "http://api.test/", header: headers{"Authorization: Bearer k2"}, want: "a", sawHeader: headers{"X-Client: cron"}},
			{url: "http://api.test/?key=k2&a=b", want: "a", saw: seen{URI: "/?a=b"}},
			{url: "http://api.test/", header: headers{"Cookie: key=k2"}, want: "a"},
			{url: "http://plain.test/", header: headers{"X-Key: k1"}, want: "a", sawHeader: headers{"X-Key: k1"}},
			{url: "http://plain.test/", header: headers{"X-Key: k2"}, want: "401"},
		},
		refused: []refusal{
			{routeWith("SecurityPolicy", "x", "apiKeyAuth: {credentialRefs: [{name: absent}], extractFrom: [{params: [k]}]}"), "credentialRefs[0]"},
		},
		then: func(t *testing.T, f *fleet) {
			before := f.change(t, f.update(httpGateway)).Revision
			putKeyed(t, "keys", "new", "k3", "client-id", "public")
			f.eventually(t, call{url: "http://plain.test/", header: headers{"X-Key: k3"}, want: "a"},
				call{url: "http://plain.test/", header: headers{"X-Key: k1"}, want: "401"})
			if changed := f.change(t, f.update(httpGateway)); changed.Revision != before {
				t.Errorf("a new API client changed the revision: %+v", changed)
			}
		},
	}}
}

const jwtKey = "a symmetric key that only these tests use"

// serveJWKS starts the Service "jwks", which has the key of [signedToken].
func serveJWKS(t *testing.T, f *fleet) {
	f.serve(t, "jwks", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"keys": [{"kty": "oct", "alg": "HS256", "k": %q}]}`, base64.RawURLEncoding.EncodeToString([]byte(jwtKey)))
	}))
}

func signedToken(key string, claims jwt.MapClaims) string {
	return must(jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(key)))
}

func bearer(claims jwt.MapClaims) headers {
	return headers{"Authorization: Bearer " + signedToken(jwtKey, claims)}
}

func (policies) JWT() []scenario {
	claims := jwt.MapClaims{"iss": "https://one.test", "aud": "shop", "sub": "ann", "org": map[string]any{"id": "7"}}
	good, forged := signedToken(jwtKey, claims), signedToken("another key", claims)
	withJWKS := func(fields string) string {
		return routeWith("SecurityPolicy", "x", "jwt: {providers: [{name: p, remoteJWKS: {"+fields+"}}]}")
	}
	return []scenario{{
		name: "tokens", setup: serveJWKS,
		documents: httpGateway + routeWith("SecurityPolicy", "api", `jwt:
  providers:
  - name: one
    issuer: https://one.test
    audiences: [shop]
    claimToHeaders: [{claim: sub, header: X-Sub}, {claim: org.id, header: X-Org}]
    remoteJWKS:
      uri: http://jwks.test/keys
      cacheDuration: 1h
      backendRefs: [{group: "", kind: Service, namespace: default, name: jwks, port: 80}]
  - name: two
    issuer: https://two.test
    remoteJWKS: {uri: "http://127.0.0.1:<port of jwks>/keys"}`) +
			routeWith("SecurityPolicy", "optional", `jwt:
  optional: true
  providers:
  - name: one
    claimToHeaders: [{claim: sub, header: X-Sub}]
    remoteJWKS: {uri: "http://jwks.test/keys", backendRefs: [{name: jwks, port: 80}]}
    extractFrom: {headers: [{name: X-Token, valuePrefix: "T "}], cookies: [id], params: [token]}`) +
			routeWith("SecurityPolicy", "down", `jwt: {providers: [{name: p, remoteJWKS: {uri: "http://jwks.test/", backendRefs: [{name: b, port: 80}]}}]}`),
		warnings: []string{"providers[1].remoteJWKS"},
		await: []call{
			{url: "http://api.test/", header: bearer(claims), want: "a"},
			{url: "http://api.test/", header: bearer(jwt.MapClaims{"iss": "https://two.test"}), want: "a"},
		},
		calls: []call{
			{url: "http://api.test/", want: "401"},
			{url: "ws://api.test/", want: "401"},
			{url: "http://api.test/", header: headers{"Authorization: Bearer " + forged}, want: "401"},
			{url: "http://api.test/", header: bearer(jwt.MapClaims{"iss": "https://three.test"}), want: "401"},
			{url: "http://api.test/", header: bearer(jwt.MapClaims{"iss": "https://one.test", "aud": "blog"}), want: "403"},
			{url: "http://api.test/", header: bearer(jwt.MapClaims{"iss": "https://two.test", "exp": time.Now().Add(-time.Hour).Unix()}), want: "401"},
			{
				url: "http://api.test/", header: append(bearer(claims), "X-Sub: root"), want: "a",
				sawHeader: headers{"X-Sub: ann", "X-Org: 7", "Authorization: Bearer " + good},
			},
			{url: "http://optional.test/", header: headers{"X-Sub: root"}, want: "a", sawHeader: headers{"X-Sub"}},
			{url: "http://optional.test/", header: headers{"X-Token: T " + forged}, want: "401"},
			{url: "http://optional.test/", header: headers{"X-Token: T " + good}, want: "a", sawHeader: headers{"X-Sub: ann"}},
			{url: "http://optional.test/", header: headers{"Cookie: id=" + good}, want: "a", sawHeader: headers{"X-Sub: ann"}},
			{url: "http://optional.test/?token=" + good, want: "a", sawHeader: headers{"X-Sub: ann"}},
			{url: "http://down.test/", header: bearer(claims), want: "401"},
		},
		refused: []refusal{
			{withJWKS(`uri: "https://a.test/a b"`), "remoteJWKS.uri"},
			{withJWKS(`uri: "https://a.test:99999/", backendRefs: [{name: jwks, port: 80}]`), "remoteJWKS.uri"},
			{withJWKS(`uri: "https://a.test/", cacheDuration: 0s`), "cacheDuration"},
		},
	}}
}
