//go:build full

package gateway

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Sessions checks that a session does not outlive the reason for which it was granted.
func (policies) Sessions() []scenario {
	return []scenario{{
		name: "TLS resumption", thenOnOldest: true,
		documents: caBundles + `
--- Gateway edge
tls:
  frontend:
    default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}
    perPort: [{port: 444, tls: {}}]
listeners:
- {name: mutual, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
- {name: open, port: 444, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
--- HTTPRoute app
rules: [{to: a}]`,
		await: []call{{url: "https://shop.test/", cert: "client", want: "a"}, {url: "https://shop.test:444/", want: "a"}},
		then: func(t *testing.T, f *fleet) {
			for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
				if f.resumes("https://shop.test/", version) || !f.resumes("https://shop.test:444/", version) {
					t.Errorf("%s: only the listener without client certificates must resume sessions", tls.VersionName(version))
				}
			}
			f.configured(t, "dynamic_listeners", `"disable_stateful_session_resumption": true`) // Go's client has no session IDs
		},
	}, {
		name: "change of issuer", newEnvoy: true, documents: webGateway, setup: serveTokens, then: checkChangeOfIssuer,
	}}
}

func serveTokens(t *testing.T, f *fleet) {
	putClientSecret(t)
	f.serve(t, "tokens", http.HandlerFunc(tokenEndpoint))
}

// resumes reports whether a second connection resumes the TLS session of the first.
func (f *fleet) resumes(url string, version uint16) (resumed bool) {
	transport := f.transport(call{url: url, cert: "client"})
	transport.DisableKeepAlives = true
	transport.TLSClientConfig.MaxVersion, transport.TLSClientConfig.ClientSessionCache = version, tls.NewLRUClientSessionCache(1)
	for range 2 {
		response, err := transport.RoundTrip(must(http.NewRequest(http.MethodGet, url, nil)))
		if err != nil {
			panic(err)
		}
		resumed = response.TLS.DidResume
		response.Body.Close()
	}
	return resumed
}

func checkChangeOfIssuer(t *testing.T, f *fleet) {
	await := func(issuer string) (s session) {
		testkit.Eventually(t, "the issuer is "+issuer, func() error {
			if s = f.signIn(t, "moved.test", "x"); s.authorize.Host != issuer {
				return fmt.Errorf("it is %s", s.authorize.Host)
			}
			return nil
		})
		return s
	}
	use := func(issuer, more string) *wire.Changed {
		return f.change(t, f.update(oidcRoute("moved", strings.ReplaceAll(statedProvider, "id.test", issuer)+"}, "+oidcClient+more)))
	}
	visit := func(s session, want string) call {
		return call{url: "https://moved.test/", header: s.header(""), want: want}
	}
	original := use("first.test", "")
	first := await("first.test")
	use("first.test", ", scopes: [email]")
	f.eventually(t, visit(first, "a"))

	if notices := fmt.Sprint(use("second.test", "").Notices); !strings.Contains(notices, "gateway/oidc/edge/default/moved/") {
		t.Errorf("no notice names the new key: %s", notices)
	}
	second := await("second.test")
	f.check(t, visit(first, "302"), visit(second, "a"))
	use("second.test", ", scopes: [email]")
	f.eventually(t, visit(second, "a"))
	if again := f.change(t, wire.ChangeSet{Retranslate: true}); len(again.Changed) > 0 {
		t.Errorf("a retranslation changes %v", again.Changed)
	}

	rollback := wire.Rollback{To: original.Revision, Strategy: &wire.Strategy{Preset: "now"}}
	f.awaitRevision(t, must(api.Rollback(t.Context(), f.name, rollback, client.ChangeOptions{})).Revision)
	await("first.test")
	f.check(t, visit(first, "a"), visit(second, "302"))

	f.change(t, wire.ChangeSet{DeleteDocuments: []string{"SecurityPolicy/default/moved"}})
	use("third.test", "")
	f.check(t, visit(await("third.test"), "a"), visit(first, "302"), visit(second, "302"))
}
