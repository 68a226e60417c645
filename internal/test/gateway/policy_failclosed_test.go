//go:build full

package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// sitesGateway has a shared chain for plain HTTP, one for a wildcard, and two for one hostname each.
const sitesGateway = `
--- Gateway edge
listeners:
- {name: http, port: 80, protocol: HTTP}
- {name: wild, port: 443, protocol: HTTPS, hostname: "*.wild.test", tls: {certificateRefs: [{name: site}]}}
- {name: one, port: 443, protocol: HTTPS, hostname: one.test, tls: {certificateRefs: [{name: site}]}}
- {name: two, port: 443, protocol: HTTPS, hostname: two.test, tls: {certificateRefs: [{name: site}]}}
--- HTTPRoute public
rules: [{to: a}]
`

// vaultRoute returns a route from /vault to the Service vault, with a random way to keep strangers out.
// member is a request's credentials, or nil if nobody is admitted. For OIDC, a member must sign in.
func vaultRoute(random *rand.Rand) (documents string, member *call) {
	var filters, metadata, spec, raw string
	switch random.IntN(12) {
	case 0:
		spec, member = "basicAuth: {users: {name: vault-users}}", &call{header: basicLogin("ann", "one")}
	case 1:
		spec = "apiKeyAuth: {credentialRefs: [{name: vault-keys}], extractFrom: [{headers: [X-Key]}]}"
		member = &call{header: headers{"X-Key: key"}}
	case 2:
		spec, member = "authorization: {rules: [{action: Allow, principal: {clientCIDRs: [127.0.0.9/32]}}]}", &call{from: "127.0.0.9"}
	case 3:
		spec = "basicAuth: {users: {name: absent}}"
	case 4:
		spec = "authorization: {defaultAction: Allow, rules: [{action: Deny, principal: {clientCIDRs: [everyone]}}]}"
	case 5:
		metadata = "metadata: {annotations: {ecp.internal/invalid: held}}"
	case 6:
		spec = "jwt: {providers: [{name: p, remoteJWKS: {uri: http://jwks.test/keys, backendRefs: [{name: jwks, port: 80}]}}]}"
		member = &call{header: headers{"Authorization: Bearer " + signedToken(jwtKey, jwt.MapClaims{"sub": "ann"})}}
	case 7:
		spec = "extAuth: {headersToExtAuth: [X-Token], http: {backendRefs: [{name: auth, port: 80}]}}"
		member = &call{header: headers{"X-Token: ann"}}
	case 8:
		spec, member = "oidc: {"+statedProvider+"}, "+oidcClient+", redirectURL: https://one.test/vault/callback}", &call{}
	default:
		name := fmt.Sprint("deny/", random.IntN(3))
		filters = "{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: " + name + "}}"
		raw = fmt.Sprintf(`
--- raw
"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig
name: %s
typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC, rules: {}}`, name)
	}
	target := []string{"target: vault", "target: vault#main", "targetSelectors: [{kind: HTTPRoute, matchLabels: {secret: x}}]"}[random.IntN(3)]
	documents = fmt.Sprintf(`
--- HTTPRoute vault
metadata: {labels: {secret: x}}
rules: [{name: main, matches: [{path: {value: /vault}}], filters: [%s], to: vault}]`, filters)
	if raw != "" {
		return documents + raw, nil
	}
	return documents + "\n--- SecurityPolicy vault\n" + metadata + "\n" + target + "\n" + spec, member
}

// statusOn sends a request on a transport's open connection if it has one. It returns 0 for an error.
func statusOn(transport *http.Transport, url string) int {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	response, err := transport.RoundTrip(must(http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)))
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.StatusCode
}

// isProbe reports whether a request is a probe. One can follow any failed request, and bypasses access rules.
func isProbe(r *http.Request) bool { return r.UserAgent() == "ecp-probe" }

// TestAccessControlFailsClosed adds, changes and removes a protected route at random, while strangers
// request it. The route never exists without its protection, so none of them may ever arrive.
func TestAccessControlFailsClosed(t *testing.T) {
	rounds := short.Tiers{Full: 1, Soak: 30}
	for seed := range rounds.Seeds(t) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { checkFailsClosed(t, seed) })
	}
}

func checkFailsClosed(t *testing.T, seed uint64) {
	f := newFleet(t, fmt.Sprint("fail-closed-", seed), nil)
	// Idle connections reach the guard only while their filter chain drains, so the drain must outlast
	// a change on a busy machine.
	const drainSeconds = 10
	// Each Envoy has a new ID, because three restarts of a fleet's only proxy cause a rollback.
	starts := 0
	start := func() {
		starts++
		config := must(bootstrap.Envoy(bootstrap.Options{Proxy: fmt.Sprint(f.name, "-", starts), Fleet: f.name, XDS: cluster.XDS()}))
		f.envoy = must(startProxy(t.Context(), f.name, launch.EnvoyOptions{Dir: t.TempDir(), DrainSeconds: drainSeconds, Bootstrap: config}))
		t.Cleanup(f.envoy.Kill)
	}
	start()
	var intruders, attempts atomic.Int64
	f.serve(t, "vault", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Member") == "" && !isProbe(r) {
			intruders.Add(1)
		}
		w.WriteHeader(http.StatusAccepted)
	}))
	serveJWKS(t, f)
	f.serve(t, "auth", http.HandlerFunc(httpAuthorizer))
	f.serve(t, "tokens", http.HandlerFunc(tokenEndpoint))
	putSecrets := func() {
		putClientSecret(t)
		putKeyed(t, "vault-users", ".htpasswd", htpasswdLine("ann", "one"))
		putKeyed(t, "vault-keys", "app", "key")
	}
	putSecrets()
	replace := func(documents string) wire.ChangeSet {
		return f.replacement(scenario{kubernetes: true, documents: sitesGateway + services("a", "vault", "jwks", "auth", "tokens") + documents})
	}
	f.change(t, replace(""))

	origins := []call{{url: "http://x.test"}, {url: "https://x.wild.test", http2: true}, {url: "https://one.test"}, {url: "https://two.test", http2: true}}
	ctx, stop := context.WithCancel(t.Context())
	var strangers sync.WaitGroup
	defer strangers.Wait()
	defer stop()
	for _, c := range origins {
		transport := f.transport(c)
		strangers.Go(func() {
			defer transport.CloseIdleConnections()
			for ; ctx.Err() == nil; time.Sleep(3 * time.Millisecond) {
				statusOn(transport, c.url+"/vault")
				attempts.Add(1)
			}
		})
	}

	random, guarded := rand.New(rand.NewPCG(seed, 0)), 0
	for i := 0; i < 40 && !t.Failed(); i++ {
		if i%3 == 0 { // exact hostnames lose their filters
			f.change(t, replace(""))
		}
		// These connections stay idle during the change, so Envoy cannot close them while it drains.
		var idle []*http.Transport
		for _, c := range origins {
			idle = append(idle, f.transport(c))
			statusOn(idle[len(idle)-1], c.url+"/")
		}
		for range random.IntN(3) { // Envoy is still busy with these when the next one arrives
			documents, _ := vaultRoute(random)
			set := replace(documents)
			set.Strategy = &wire.Strategy{Preset: "now"}
			must(api.Change(t.Context(), f.name, set, client.ChangeOptions{Force: true}))
		}
		documents, member := vaultRoute(random)
		f.change(t, replace(documents))
		secretsLost, oidc := random.IntN(5) == 0, strings.Contains(documents, "oidc:")
		if secretsLost {
			for _, name := range []string{"vault-users", "vault-keys", "sso"} {
				must(api.DeleteSecret(t.Context(), name, true))
			}
		}
		if i%16 == 7 {
			f.envoy.Kill()
			start()
		}
		// Workers get a change a moment after Envoy has acknowledged it.
		testkit.Eventually(t, "the route is served", func() error {
			if r := f.send(t.Context(), call{url: "http://x.test/vault"}); r.err != nil || r.outcome == "a" {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
		for n, c := range origins {
			status := statusOn(idle[n], c.url+"/vault")
			if idle[n].CloseIdleConnections(); status == http.StatusMisdirectedRequest {
				guarded++
			} else if status != 0 && status < 400 && status != http.StatusFound {
				t.Errorf("change %d: %s answers %d on an open connection:%s", i, c.url, status, documents)
			}
		}
		if secretsLost {
			putSecrets()
		}
		if member != nil {
			if member.url = origins[random.IntN(len(origins))].url + "/vault"; oidc {
				member.url, member.header = "https://one.test/vault", f.signInAt(t, "one.test", "/vault", "x").header("")
			}
			member.header, member.want = append(member.header, "X-Member: 1"), "202"
			f.eventually(t, *member)
		}
		if n := intruders.Load(); n > 0 {
			t.Errorf("change %d: %d strangers have reached the backend:%s", i, n, documents)
		}
	}
	if t.Logf("%d requests of strangers; the guard refused %d idle connections", attempts.Load(), guarded); guarded == 0 {
		t.Error("no connection outlived its filter chain")
	}
}

func TestPolicyLeavesOtherSitesAlone(t *testing.T) {
	f := newFleet(t, "other-sites", nil)
	f.envoy = must(startProxy(t.Context(), f.name, launch.EnvoyOptions{Dir: t.TempDir()}))
	t.Cleanup(f.envoy.Kill)
	site := sitesGateway + "--- HTTPRoute one\nhostnames: [one.test, one.wild.test]\nrules: [{to: b}]"
	f.change(t, f.replacement(scenario{documents: site}))
	routes := f.generated(t, "route")
	var checks []func()
	for _, url := range []string{"ws://two.test/", "wss://two.test/", "wss://two.wild.test/"} {
		f.eventually(t, call{url: url, want: "a"})
		conn, r := f.dialWebSocket(t.Context(), call{url: url})
		if r.err != nil {
			t.Fatal(r.err)
		}
		t.Cleanup(func() { _ = conn.CloseNow() })
		checks = append(checks, func() {
			if err := pingPong(t.Context(), conn); err != nil {
				t.Errorf("%s: %v", url, err)
			}
		})
	}
	putKeyed(t, "one-users", ".htpasswd", htpasswdLine("ann", "one"))
	for _, step := range []struct{ policy, want string }{
		{"\n--- SecurityPolicy one\ntarget: one\nbasicAuth: {users: {name: one-users}}", "401"},
		{"\n--- SecurityPolicy one\ntarget: one\nauthorization: {}", "403"},
		{"", "b"},
	} {
		f.change(t, f.replacement(scenario{documents: site + step.policy}))
		f.eventually(t, call{url: "http://one.test/", want: step.want}, call{url: "https://one.test/", want: step.want},
			call{url: "https://one.wild.test/", want: step.want})
		if now := f.generated(t, "route"); len(routes) != 4 || now["route gateway/tcp-443/two.test"] != routes["route gateway/tcp-443/two.test"] {
			t.Errorf("the routes of the other site changed from %v to %v", routes, now)
		}
		// Envoy closes the connections of a replaced chain when it has finished draining.
		testkit.Eventually(t, "the draining ends", func() error {
			if stats := f.admin(t, "/stats?filter=listener_manager.*draining"); strings.Count(stats, ": 0") != strings.Count(stats, "\n") {
				return errors.New(stats)
			}
			return nil
		})
		for _, check := range checks {
			check()
		}
	}
}
