//go:build full

package gateway

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// withBoth is like routeWith, with a SecurityPolicy and a BackendTrafficPolicy.
func withBoth(name, security, traffic string) string {
	return routeWith("SecurityPolicy", name, security) + fmt.Sprintf("--- %s %s\ntarget: %[2]s\n%s\n", trafficKind, name, traffic)
}

// AroundLogins checks the address rules and limits of routes that also have a login.
func (policies) AroundLogins() []scenario {
	const (
		password = "basicAuth: {users: {name: around}}\n"
		server   = "extAuth: {http: {path: /check, backendRefs: [{name: slow-auth, port: 80}]}}\n"
		authURL  = `metadata: {annotations: {ecp.internal/settings: '{"extAuth": {"url": "http://auth.test/"}}'}}` +
			"\nextAuth: {http: {backendRefs: [{" + toBackend + "ecp.internal/settings}, {name: slow-auth, port: 80}]}}\n"
		token   = "jwt: {providers: [{name: p, remoteJWKS: {uri: https://id.test/keys, backendRefs: [{name: jwks, port: 80}]}}]}\n"
		allow   = "authorization: {rules: [{action: Allow, principal: {clientCIDRs: [127.0.0.2/32]}}]}"
		chunked = "Transfer-Encoding: chunked"

		settings  = `metadata: {annotations: {ecp.internal/settings: '{"rateLimit": {"beforeLogin": true, "ipv6Prefix": 64}}'}}` + "\n"
		once      = "limit: {requests: 1, unit: Day}"
		perClient = "rateLimit: {local: {rules: [{" + once + ", clientSelectors: [{sourceCIDR: {type: Distinct, value: 0.0.0.0/0}}]}, " +
			"{" + once + ", clientSelectors: [{sourceCIDR: {type: Distinct, value: '::/0'}}]}"
	)
	right, wrong := basicLogin("ann", "one"), basicLogin("ann", "two")
	setup := func(t *testing.T, f *fleet) {
		putKeyed(t, "around", ".htpasswd", htpasswdLine("ann", "one"))
		serveJWKS(t, f)
		f.serve(t, "slow-auth", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "" {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			time.Sleep(200 * time.Millisecond) // the body arrives meanwhile
		}))
	}
	get := func(host string, client int, header headers, want string) call {
		return call{url: "http://" + host + ".test/", from: fmt.Sprint("127.0.0.", client), header: header, want: want}
	}
	post := func(host string, size int, want string, header ...string) call {
		return call{url: "http://" + host + ".test/", method: "POST", body: size, header: header, want: want, http2: true}
	}
	ipv6 := func(rest string) headers { return basicLogin("ann", "one", "X-Forwarded-For: 2001:db8:"+rest) }
	staff, guest := bearer(object{"role": "staff"}), bearer(object{"role": "guest"})
	return []scenario{{
		name: "address rules", setup: setup,
		documents: httpGateway + routeWith("SecurityPolicy", "password", password+allow) + routeWith("SecurityPolicy", "server", server+allow) +
			routeWith("SecurityPolicy", "url", authURL+allow) + routeWith("SecurityPolicy", "claims", token+`authorization:
  rules:
  - {action: Deny, principal: {clientCIDRs: [127.0.0.2/32], jwt: {provider: p, claims: [{name: role, values: [guest]}]}}}
  - {action: Allow, principal: {clientCIDRs: [127.0.0.2/31], jwt: {provider: p, claims: [{name: role, values: [staff, guest]}]}}}
  - {action: Deny, principal: {clientCIDRs: [127.0.0.0/29]}}
  - {action: Allow, principal: {jwt: {provider: p, claims: [{name: role, values: [staff]}]}}}
  - {action: Deny, principal: {clientCIDRs: [127.0.0.0/24]}}`),
		await: []call{get("password", 2, right, "a"), get("server", 2, wrong, "401"), get("claims", 2, staff, "a")},
		calls: []call{
			get("password", 2, wrong, "401"), get("password", 3, right, "403"), get("password", 3, wrong, "403"), get("password", 3, nil, "403"),
			get("server", 3, wrong, "403"), get("url", 2, wrong, "401"), get("url", 3, wrong, "403"),
			get("claims", 2, guest, "403"), get("claims", 3, guest, "a"), get("claims", 4, nil, "403"), get("claims", 4, staff, "403"),
			get("claims", 9, nil, "401"), get("claims", 9, staff, "a"), get("claims", 9, guest, "403"),
		},
	}, {
		name: "rate limits", setup: setup,
		documents: httpGateway + `metadata: {annotations: {ecp.internal/trusted-hops: "1"}}` +
			withBoth("plain", password, perClient+"]}}") + withBoth("password", password, settings+perClient+"]}}") +
			withBoth("url", authURL, settings+perClient+"]}}") +
			withBoth("mixed", password, settings+perClient+", {"+once+"}, {"+once+", clientSelectors: [{sourceCIDR: {value: 127.0.0.2/31}}]}]}}"),
		await: []call{get("password", 9, wrong, "429"), get("plain", 9, right, "429")},
		calls: []call{
			get("password", 2, wrong, "401"), get("password", 2, right, "429"), get("password", 3, right, "a"),
			get("password", 4, nil, "401"), get("password", 4, nil, "429"), // only a site's limit exempts the challenge
			get("url", 2, wrong, "401"), get("url", 2, wrong, "429"),
			get("password", 1, ipv6(":1"), "a"), get("password", 1, ipv6("0:0:8000::2"), "429"), get("password", 1, ipv6("0:1::1"), "a"),
			get("plain", 2, wrong, "401"), get("plain", 2, right, "a"), get("plain", 1, ipv6(":1"), "a"), get("plain", 1, ipv6(":2"), "a"),
			// Strangers do not use up a shared count, and nobody counts towards the rule without selectors.
			get("mixed", 2, wrong, "401"), get("mixed", 2, wrong, "429"), get("mixed", 3, right, "a"),
			get("mixed", 4, right, "a"), get("mixed", 5, right, "a"),
		},
		refused: []refusal{{withBoth("bad", password, strings.Replace(settings, "64", "129", 1)+perClient+"]}}"), "at most 128"}},
	}, {
		name: "body limit", setup: setup,
		documents: httpGateway + withBoth("small", server, "requestBuffer: {limit: 10Ki}") + withBoth("url", authURL, "requestBuffer: {limit: 10Ki}") +
			withBoth("large", server, "requestBuffer: {limit: 2M}\n"+
				"responseOverride: [{match: {statusCodes: [{value: 413}]}, response: {body: {inline: too much}}}]"),
		warnings: slices.Repeat([]string{"hold each request in memory"}, 3),
		await:    []call{post("small", 10<<10, "a", chunked)},
		calls: []call{
			post("small", 900_000, "413"), post("small", 3_000_000, "413"), post("small", 3_000_000, "413", chunked),
			post("url", 10<<10, "a"), post("url", 900_000, "413", chunked), post("url", 3_000_000, "413"),
			post("small", 20_000, "401", wrong...),
			{url: "http://small.test/", method: "POST", body: 10<<10 + 1, header: headers{chunked}, want: "413", gotBody: "Payload Too Large"},
			{url: "http://large.test/", method: "POST", body: 2_000_000, want: "a"},
			{url: "http://large.test/", method: "POST", body: 2_000_001, http2: true, want: "413", gotBody: "too much"},
			{url: "ws://small.test/", want: "a"},
		},
		then: func(t *testing.T, f *fleet) {
			f.logged(t, "small.test", wire.CauseBodyLimit, trafficKind+"/default/small")
		},
	}}
}

// RateLimitKeys checks what a client gains by varying its path or a header.
func (policies) RateLimitKeys() []scenario {
	limited := func(name, path string) string {
		return withRule("matches: [{path: "+path+"}]", routeWith(trafficKind, name, "rateLimit: {local: {rules: [{limit: {requests: 1, unit: Day}}]}}"))
	}
	user := func(value, want string) call {
		c := call{url: "https://shop.test/", header: headers{"X-User: " + value}, want: want}
		if want == "a" {
			c.sawHeader = headers{fmt.Sprintf("X-Key: %x", sha256.Sum256([]byte(value)))}
		}
		return c
	}
	return []scenario{{
		name: "paths",
		documents: httpGateway + limited("prefix", "{value: /login}") + limited("exact", "{type: Exact, value: /login}") +
			limited("regex", "{type: RegularExpression, value: /log.n}") + "--- HTTPRoute rest\nrules: [{to: b}]",
		calls: []call{
			{url: "http://prefix.test/login", want: "a"},
			{url: "http://prefix.test/login;a", want: "429"},
			{url: "http://prefix.test/login/x?y", want: "429"},
			{url: "http://prefix.test/logins;a", want: "b"},
			{url: "http://exact.test/login;a", want: "a"},
			{url: "http://exact.test/login", want: "429"},
			{url: "http://regex.test/login", want: "a"},
			{url: "http://regex.test/login;a", want: "400"},
		},
	}, {
		name: "long header values", thenOnOldest: true,
		documents: `
--- Gateway edge
listeners: [{name: https, port: 443, protocol: HTTPS, hostname: shop.test, tls: {certificateRefs: [{name: site}]}}]
--- raw
"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig
name: show-key
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
  mutations: {request_mutations: [{append: {header: {key: x-key, value: "%DYNAMIC_METADATA(ecp.digests:x-user)%"}}}, {remove: x-user}]}` +
			withRule("filters: [{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: show-key}}]", routeWith(trafficKind, "shop",
				"rateLimit: {local: {rules: [{limit: {requests: 1, unit: Day}, clientSelectors: [{headers: [{name: X-User, type: Distinct}]}]}]}}")),
		await: []call{user("ann", "429")},
		calls: []call{{url: "https://shop.test/", header: headers{"X-User: ann", "X-User: other"}, want: "429"}},
		then: func(t *testing.T, f *fleet) {
			allocated := func() int {
				var memory struct {
					Allocated int `json:"allocated,string"`
				}
				if err := json.Unmarshal([]byte(f.admin(t, "/memory")), &memory); err != nil {
					t.Fatal(err)
				}
				return memory.Allocated
			}
			const values, size = 128, 55_000
			before, long := allocated(), strings.Repeat("x", size)
			for i := range values { // every length of the digest's last block
				c := user(long+strings.Repeat("\xfe", i), "a")
				if err := c.compare(f.send(t.Context(), c)); err != nil {
					t.Errorf("value %d: %v", i, err)
				}
			}
			if grown := allocated() - before; grown > values*size {
				t.Errorf("Envoy keeps %d KiB", grown>>10)
			}
			f.check(t, user(long, "429"), user("", "a"), user("", "429"))
		},
	}}
}
