//go:build full

package gateway

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// loginDocuments has three sites: wiki.test admits the group ops, blog.test admits every account,
// and login.app.test is oauth2-proxy.
const loginDocuments = `
--- Backend provider
endpoints: [{ip: {address: 127.0.0.1, port: <port of tls-provider>}}]
tls: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}
--- Backend oauth2-proxy
endpoints: [{ip: {address: 127.0.0.1, port: <port of oauth2-proxy>}}]
--- HTTPRoute wiki
hostnames: [wiki.test]
rules: [{to: pages}]
--- SecurityPolicy wiki
target: wiki
oidc: {<client>, scopes: [email, groups], cookieNames: {idToken: identity}}
jwt:
  providers:
  - name: oidc
    issuer: <issuer>
    audiences: [ecp]
    remoteJWKS: {uri: <issuer>/jwks, backendRefs: [{` + toBackend + `provider}]}
    extractFrom: {cookies: [identity]}
    claimToHeaders: [{claim: email, header: X-Auth-Request-Email}]
authorization:
  rules: [{action: Allow, principal: {jwt: {provider: oidc, claims: [{name: groups, valueType: StringArray, values: [ops]}]}}}]
--- HTTPRoute blog
hostnames: [blog.test]
rules: [{to: pages}]
--- SecurityPolicy blog
target: blog
oidc: {<client>}
--- HTTPRoute sign-in
hostnames: [login.app.test]
rules: [{backendRefs: [{` + toBackend + `oauth2-proxy}]}]
`

// TestLoginInBrowser signs in with Chromium, a real OIDC provider and a real oauth2-proxy.
func TestLoginInBrowser(t *testing.T) {
	f := startEdgeProxy(t, "login", "")
	caFile := filepath.Join(t.TempDir(), "ca.pem")
	writeFile(t, caFile, []byte(certs["ca"].pem))
	provider := f.startProvider(t)
	issuer := provider.issuer
	authURL := f.startOAuth2Proxy(t, issuer, caFile)
	f.serve(t, "pages", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/expire" {
			http.SetCookie(w, &http.Cookie{Name: "IdToken", Path: "/", MaxAge: -1, Secure: true})
		}
		fmt.Fprintf(w, "page %s%s for <%s>", r.Host, r.URL.Path, r.Header.Get("X-Auth-Request-Email"))
	}))
	putClientSecret(t)
	f.placeholders = append(f.placeholders, "<issuer>", issuer,
		"<client>", "provider: {issuer: '"+issuer+"', backendRefs: [{"+toBackend+"provider}]}, "+oidcClient)

	// Only ecpctl contacts the provider to discover its endpoints.
	file := filepath.Join(t.TempDir(), "sites.json")
	list := object{"apiVersion": "v1", "kind": "List", "items": f.update(webGateway + "allowedListeners: {namespaces: {from: Same}}\n" + caBundles + loginDocuments).Documents}
	writeFile(t, file, encode([]object{list})[0])
	t.Setenv("SSL_CERT_FILE", caFile)
	f.ecpctl(t, "apply", "-f", file)
	f.exposeForOps(t, issuer)
	f.ecpctl(t, "expose", "app.test", "pages", "--gateway", "edge", "--secret", "site", "--auth-url", authURL,
		"--auth-signin", "https://login.app.test/oauth2/start", "--forward-auth-header", "X-Auth-Request-Email")
	signInPage := []call{{url: "https://wiki.test/", want: "302"}, {url: "https://docs.test/", want: "302"}, {url: "https://app.test/", want: "302"}}
	f.eventually(t, signInPage...)
	for _, path := range []string{"/ping", "/ready", "/robots.txt"} { // oauth2-proxy serves these to anyone
		f.check(t, call{url: "https://app.test" + path, method: "POST", want: "302"})
	}

	bob := f.openBrowser(t)
	bob.visit("https://wiki.test/", "Cancel")
	bob.choose("bob", "RBAC: access denied")
	bob.visit("https://blog.test/", "page blog.test/ for <>")
	bob.visit("https://docs.test/", "RBAC: access denied")
	bob.visit("https://app.test/a", "page app.test/a for <bob@example.com>")

	// Ann's sign-in starts on one proxy and ends on another, which is the oldest that supports OIDC.
	envoys := strings.Fields(output(t, "python3", "../../tools/fetch_envoy.py", "--all"))
	ann := f.openBrowser(t)
	ann.visit("https://wiki.test/start", "Cancel")
	f.envoy.Kill()
	f.addProxy(t, "login", envoys[slices.IndexFunc(envoys, func(path string) bool { return strings.Contains(path, "1.38.3") })])
	f.eventually(t, signInPage[:2]...)
	ann.choose("ann", "page wiki.test/start for <ann@example.com>")

	// An expired ID token is refreshed, and its claims still admit her. A new key ends the session.
	ann.visit("https://docs.test/expire", "page docs.test/expire")
	ann.visit("https://docs.test/refreshed", "page docs.test/refreshed")
	if got := provider.control("up"); strings.Contains(got, `"refreshed":0`) {
		t.Errorf("the provider counts %s", got)
	}
	signIns := provider.signIns.Load()
	replaceSessionKey(t, "gateway/oidc/login/default/docs.test")
	ann.visitUntil("docs.test", "Ann has to sign in again", func() bool { return provider.signIns.Load() > signIns })

	// Two proxies share the port, and close each connection because their health check fails. The session
	// must work on both without help from the provider.
	older := *f
	f.addProxy(t, "login-2", "")
	testkit.Until(t, "the second proxy sends a stranger to the provider", func() bool {
		f.send(t.Context(), signInPage[0])
		return f.warm(t) == nil && regexp.MustCompile(`: [1-9]`).MatchString(f.admin(t, "/stats?filter=oauth_unauthorized_rq"))
	})
	signIns, counters := provider.signIns.Load(), provider.control("up")
	for _, proxy := range []*fleet{f, &older} {
		response, err := http.Post("http://"+proxy.envoy.Admin+"/healthcheck/fail", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
	}
	for _, proxy := range []*fleet{f, &older} {
		const admitted = "/stats?filter=oauth_success"
		before := proxy.admin(t, admitted)
		ann.visitUntil("wiki.test", "the proxy admits Ann", func() bool { return proxy.admin(t, admitted) != before })
	}
	if provider.signIns.Load() != signIns || provider.control("up") != counters {
		t.Error("a proxy did not accept the session of the other")
	}

	// While the provider is down, sessions and changes continue to work, and no session is shared.
	provider.control("down")
	f.ecpctl(t, "apply", "-f", file)
	ann.visit("https://wiki.test/still", "page wiki.test/still for <ann@example.com>")
	ann.visit("https://blog.test/", "503")

	validate := exec.CommandContext(t.Context(), filepath.Join(bin, "envoy-control-plane"), "validate", "-f", file, "-f", "-")
	validate.Stdin = strings.NewReader(`{"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret", "name": "sso",
		"generic_secret": {"secrets": {"client-secret": {"inline_string": "s3cret"}}}}`)
	if out, err := validate.CombinedOutput(); err != nil || !strings.Contains(string(out), "was not contacted") {
		t.Errorf("validate: %v\n%s", err, out)
	}
}

func (f *fleet) ecpctl(t *testing.T, args ...string) {
	t.Helper()
	output(t, filepath.Join(bin, "ecpctl"), append(args, "--server", cluster.URLs()[0], "--fleet", f.name, "--wait")...)
}

// exposeForOps adds the site docs.test for the group ops. The provider has a private CA, so the site's
// policy must then be edited to reach it through a Backend.
func (f *fleet) exposeForOps(t *testing.T, issuer string) {
	secret := filepath.Join(t.TempDir(), "client-secret")
	writeFile(t, secret, []byte("s3cret\n"))
	f.ecpctl(t, "expose", "docs.test", "pages", "--gateway", "edge", "--secret", "site",
		"--oidc-issuer", issuer, "--oidc-client-id", "ecp", "--oidc-client-secret-file", secret, "--oidc-allow", "groups=ops")
	const backend = `"backendRefs":[{"group":"gateway.envoyproxy.io","kind":"Backend","name":"provider"}],`
	policy := must(api.GetDocument(t.Context(), f.name, "SecurityPolicy/default/docs.test", 0))
	policy = regexp.MustCompile(`"(provider|remoteJWKS)": ?\{`).ReplaceAll(policy, []byte("${0}"+backend))
	f.change(t, wire.ChangeSet{Documents: []json.RawMessage{policy}})
}

// addProxy starts an Envoy, which becomes the one that the fleet's methods use. path may be empty.
func (f *fleet) addProxy(t *testing.T, id, path string) {
	config := must(bootstrap.Envoy(bootstrap.Options{Proxy: id, Fleet: f.name, XDS: cluster.XDS()}))
	f.envoy = must(launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bin: path, Bootstrap: config, Dir: t.TempDir()}))
	t.Cleanup(f.envoy.Kill)
}

func writeFile(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

// provider is internal/tools/oidc/provider.js behind TLS.
type provider struct {
	issuer, direct string
	signIns        atomic.Int32
}

// control sets the provider's mode, and returns its counters.
func (p *provider) control(mode string) string {
	response, err := http.Get(p.direct + "/test?mode=" + mode)
	if err != nil {
		panic(err)
	}
	defer response.Body.Close()
	return string(must(io.ReadAll(response.Body)))
}

func (f *fleet) startProvider(t *testing.T) *provider {
	port := must(launch.FreePorts(1))[0]
	p := &provider{direct: "http://" + launch.Loopback(port)}
	p.issuer = "https://" + f.serve(t, "tls-provider", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		if r.In.URL.Path == "/auth" {
			p.signIns.Add(1)
		}
		r.SetXForwarded()
		r.Out.URL.Scheme, r.Out.URL.Host = "http", launch.Loopback(port)
	}})
	paths := must(local.Make(t.Context(), "oidc-provider"))
	args := []string{paths[1], strconv.Itoa(port)}
	for _, site := range []string{"wiki", "blog", "login.app", "docs"} {
		args = append(args, "https://"+site+".test/oauth2/callback")
	}
	t.Cleanup(must(local.StartProgram(t.Context(), local.ProgramOptions{
		Path: paths[0], Args: args, Dir: t.TempDir(), Ready: local.Answers(p.direct + "/test"),
		Env: []string{"ISSUER=" + p.issuer, "ID_TOKEN_TTL=3600", "CLIENT_SECRET=s3cret", "ALWAYS_REFRESH=1"},
	})).Kill)
	return p
}

func (f *fleet) startOAuth2Proxy(t *testing.T, issuer, caFile string) (authURL string) {
	port := must(launch.FreePorts(1))[0]
	f.placeholders = append(f.placeholders, "<port of oauth2-proxy>", strconv.Itoa(port))
	t.Cleanup(must(local.StartProgram(t.Context(), local.ProgramOptions{
		Path: must(local.Make(t.Context(), "oauth2-proxy"))[0], Dir: t.TempDir(), Ready: local.Answers("http://" + launch.Loopback(port) + "/ping"),
		Args: []string{
			"--reverse-proxy", "--set-xauthrequest", "--redirect-url=https://login.app.test/oauth2/callback",
			"--cookie-domain=app.test", "--whitelist-domain=.app.test:*",
			"--http-address=" + launch.Loopback(port), "--provider=oidc", "--oidc-issuer-url=" + issuer, "--provider-ca-file=" + caFile,
			"--client-id=ecp", "--client-secret=s3cret", "--code-challenge-method=S256", "--scope=openid email", "--email-domain=*",
			"--cookie-secret=" + strings.Repeat("k", 32),
		},
	})).Kill)
	return "http://" + launch.Loopback(port) + "/oauth2/auth"
}

// browser is a Chromium with its own cookies, for which all hosts in .test resolve to a fleet.
type browser struct {
	t   *testing.T
	ctx context.Context
}

func (f *fleet) openBrowser(t *testing.T) browser {
	ctx, cancel := chromedp.NewContext(context.Background(), chromedp.WithAllocatorOptions(
		chromedp.ExecPath(must(local.FindDebian(t.Context(), "chromium", "chromium"))), chromedp.NoSandbox,
		chromedp.StartTimeout(testkit.Patience), chromedp.IgnoreCertErrors,
		chromedp.Flag("host-resolver-rules", "MAP *.test "+f.address(443)+", MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
	))
	t.Cleanup(cancel)
	return browser{t, ctx}
}

func (b browser) visit(address, want string) {
	b.t.Helper()
	b.run(fmt.Sprintf("location.href = %q", address), want)
}

// visitUntil loads new pages of a site until a condition holds. The site must serve each of them.
func (b browser) visitUntil(host, what string, done func() bool) {
	b.t.Helper()
	testkit.Until(b.t, what, func() bool {
		page := host + "/" + rand.Text()
		b.visit("https://"+page, "page "+page)
		return done()
	})
}

// choose picks a user on the provider's sign-in page.
func (b browser) choose(user, want string) {
	b.t.Helper()
	b.run(fmt.Sprintf(`document.querySelector("a[href$=%s]").click(), ""`, user), want)
}

// run runs a script, and waits until the page shows a text. It repeats the script if the request meets
// a connection that a proxy is closing, or if the browser stays on the previous page.
func (b browser) run(script, want string) {
	b.t.Helper()
	previous, err := chromedp.Run(b.ctx, chromedp.Evaluate[string]("setTimeout(() => {"+script+`}), document.body?.innerText ?? ""`))
	if err != nil {
		b.t.Fatal(err)
	}
	began := time.Now()
	testkit.Eventually(b.t, fmt.Sprintf("the page shows %q", want), func() error {
		text, err := chromedp.Run(b.ctx, chromedp.Evaluate[string]("document.body.innerText"))
		stayed := err == nil && text == previous && !strings.Contains(text, want) && time.Since(began) > 20*time.Second
		if strings.Contains(text, "ERR_") || stayed {
			_, _ = chromedp.Run(b.ctx, chromedp.Evaluate[string]("document.body.replaceChildren(); "+script+`; ""`)) // the page is being left
			// Another repetition would cancel this navigation, so it needs time to finish too.
			began = time.Now()
		}
		if err == nil && !strings.Contains(text, want) {
			err = errors.New(text)
		}
		return err
	})
}
