//go:build full

package gateway

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// claimPolicy returns a route for NAME.test whose policy has rules for the JWT provider expose.
func claimPolicy(name, metadata string, rules ...string) string {
	return routeWith("SecurityPolicy", name, "metadata: {"+metadata+`}
jwt: {providers: [{name: expose, remoteJWKS: {uri: http://id.test/, backendRefs: [{name: jwks, port: 80}]}}]}
authorization: {rules: [`+strings.Join(rules, ", ")+"]}")
}

// claimRule returns a rule that admits the tokens with one claim.
func claimRule(name, provider, claim, value string) string {
	return fmt.Sprintf("{name: %s, action: Allow, principal: {jwt: {provider: %s, claims: [{name: %s, values: [%q]}]}}}",
		name, provider, claim, value)
}

// signedIn returns a request to NAME.test with a token that has some claims in JSON.
func signedIn(name, claims, want string) call {
	var decoded jwt.MapClaims
	if err := json.Unmarshal([]byte(claims), &decoded); err != nil {
		panic(err)
	}
	return call{url: "http://" + name + ".test/", header: append(bearer(decoded), "X-Case: "+claims), want: want}
}

const accountSettings = `annotations: {ecp.internal/settings: '{"accounts": {"provider": "expose"}}'}`

func (policies) VerifiedAddresses() []scenario {
	var calls []call
	for _, mark := range []string{`false`, `"False"`, `"TRUE"`, `""`, `0`, `1`, `null`, `[]`, `[true]`, `{}`} {
		calls = append(calls, signedIn("app", `{"email": "ann@corp.test", "email_verified": `+mark+`}`, "403"))
	}
	return []scenario{{
		name: "only true verifies an address", setup: serveJWKS, calls: calls,
		documents: httpGateway + claimPolicy("app", accountSettings, claimRule("ann", "ecp.internal/settings", "email", "ann@corp.test")),
		await: []call{
			signedIn("app", `{"email": "ann@corp.test"}`, "a"),
			signedIn("app", `{"email": "ann@corp.test", "email_verified": true}`, "a"),
			signedIn("app", `{"email": "ann@corp.test", "email_verified": "true"}`, "a"),
		},
		then: func(t *testing.T, f *fleet) {
			listed := must(api.Sites(t.Context(), client.SitesQuery{Fleet: f.name, Host: "app.test"})).Items[0]
			if got := strings.Join(listed.Protection, " "); got != "jwt" {
				t.Errorf("a site with rules only for claims has the protection %q, want jwt", got)
			}
		},
	}}
}

func (policies) ExposeVerified() []scenario {
	return []scenario{{
		name: "email_verified is a further condition", setup: serveJWKS, then: testExposeVerified,
		documents: httpGateway + "\nallowedListeners: {namespaces: {from: Same}}\n",
	}}
}

// testExposeVerified copies the rules of a site to a policy that takes bearer tokens, to avoid a sign-in.
func testExposeVerified(t *testing.T, f *fleet) {
	const issuer = "https://127.0.0.1:1"
	copyRules := func(items ...string) {
		patch := wire.SitePatch{
			SiteSpec: wire.SiteSpec{
				Service: "a", TLS: &wire.SiteTLS{Mode: "none"}, Gateway: "default/edge",
				OIDCIssuer: issuer, OIDCClientID: "app", OIDCAllow: items,
			},
			SiteChangeOptions: wire.SiteChangeOptions{Strategy: &wire.Strategy{Preset: "now"}},
			OIDCClientSecret:  "secret",
			OIDCProviders: map[string]wire.OIDCProvider{
				issuer: {AuthorizationEndpoint: issuer + "/auth", TokenEndpoint: issuer + "/token", JWKSURI: issuer + "/keys"},
			},
		}
		if _, err := api.PatchSite(t.Context(), f.name, "sso.test", patch, client.SiteOptions{}); err != nil {
			t.Fatal(err)
		}
		var policy struct {
			Spec struct {
				Authorization struct{ Rules []json.RawMessage }
			}
		}
		stored := must(api.GetDocument(t.Context(), f.name, "SecurityPolicy/default/sso.test", 0))
		if err := json.Unmarshal(stored, &policy); err != nil {
			t.Fatal(err)
		}
		var rules []string
		for _, r := range policy.Spec.Authorization.Rules {
			rules = append(rules, string(must(json.Marshal(r))))
		}
		f.change(t, f.update(claimPolicy("app", accountSettings, rules...)))
	}
	defer f.siteEditor(t, "sso.test")("--delete")

	const stranger = `{"email": "eve@other.test", "email_verified": true}`
	copyRules("email_verified=true")
	f.eventually(t, signedIn("app", stranger, "a"))
	f.check(t, signedIn("app", `{"email": "eve@other.test"}`, "403"), signedIn("app", `{"email_verified": [true]}`, "403"))

	copyRules("email=ann@corp.test", "email_verified=true")
	f.eventually(t, signedIn("app", `{"email": "ann@corp.test", "email_verified": true}`, "a"))
	f.check(t, signedIn("app", stranger, "403"), signedIn("app", `{"email": "ann@corp.test"}`, "403"))
}
