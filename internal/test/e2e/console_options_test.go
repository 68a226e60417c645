//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestConsoleSiteOptions gives a site a password and limits in the browser, changes its paths and
// its login, and adds a redirect.
func TestConsoleSiteOptions(t *testing.T) {
	t.Parallel()
	c, port := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t)), freePorts(t, 1)[0]
	b := openConsole(t, c.nodes[0].URL())
	fill := func(fields ...string) {
		t.Helper()
		for _, field := range fields {
			name, text, _ := strings.Cut(field, " ")
			b.paste("[name="+name+"]", text)
		}
	}
	b.press("Add site")
	b.choose("none")
	b.unfold("Access", "Traffic", "Listener")
	b.choose("users")
	backend := launch.Loopback(startUpstream(t, "wiki"))
	fill("host wiki.example.com", "targets 127.0.0.1:1, "+backend, "http_port "+strconv.Itoa(port), "bind 127.0.0.1")
	b.invalid("basic_auth_user", "must not be empty")
	fill("basic_auth_user ann", "allow 127.0.0.0/8", "rate_limit often")
	b.invalid("rate_limit", "100/s")
	fill("rate_limit 5000/h", "health_check /", "max_body 1MB")
	b.does("tick the boxes", `document.querySelectorAll("[name=sticky], [name=compress]").forEach((box) => box.click()), ""`)
	b.press("Show YAML")
	b.sees("added document SecurityPolicy/default/wiki.example.com", "Brotli", "ecp-sticky")
	b.accessible()
	b.fitsPhone()
	b.press("Apply")
	b.sees("cannot be shown again")
	b.accessible()
	password, err := b.eval(`document.querySelector("[aria-label='New passwords'] code").innerText`)
	if err != nil {
		t.Fatal(err)
	}
	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge", MetricsInterval: time.Second})
	for password, want := range map[string]int{password: http.StatusOK, "wrong": http.StatusUnauthorized} {
		testkit.Eventually(t, "a request with a password", func() error {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+launch.Loopback(port), http.NoBody)
			req.Host = "wiki.example.com"
			req.SetBasicAuth("ann", password)
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				return err
			}
			if _ = resp.Body.Close(); resp.StatusCode != want {
				return fmt.Errorf("got %s, want %d", resp.Status, want)
			}
			return nil
		})
	}
	b.press("Done")
	b.shows(".settings", "^Users ann Allowed client addresses 127.0.0.0/8 Rate limit 5000/h Upload limit 1MB Health check / .* Compression on$")
	b.shows(".properties", "1 of 2 unhealthy")
	b.lacks("SecurityPolicy/")
	b.press("Edit site")
	b.does("show the stored options", `(() => {
		const shown = ["basic_auth_user", "allow", "rate_limit", "health_check", "max_body"].map((n) => document.querySelector("[name=" + n + "]")?.value);
		return shown.join(" ") === "ann 127.0.0.0/8 5000/h / 1MB" ? "" : "got " + shown;
	})()`)
	b.lacks(password)
	fill("basic_auth_user ann, bob")
	b.shows("[aria-label=Preview]", "^(?!.*No differences).*Users would be added: bob")
	fill("allow 127.0.0.0/16, 10.0.0.0/8")
	b.sees("allow list changed (adds 10.0.0.0/8, 127.0.0.0/16 and removes 127.0.0.0/8)")
	b.picture("console-site-access")
	fill("basic_auth_user ann", "allow 127.0.0.0/8")

	b.unfold("Paths")
	fill("path api")
	b.invalid("path", "")
	fill("path /api="+backend+",127.0.0.1:1\n/docs="+backend, "public /hooks\n/status")
	for _, name := range []string{"hide_credentials", "sticky", "sticky_target"} {
		b.tick(name)
	}
	b.sees("added document SecurityPolicy/default/wiki.example.com-public")
	b.picture("console-site-options")
	b.press("Apply")
	b.shows(".settings", `/api=\S+,\S+ /docs=.* from the backend on Public paths /hooks, /status .* / Sticky sessions by address on`)
	b.accessible()
	b.fitsPhone()
	b.picture("console-site-settings")

	b.press("Edit site")
	fill("path  ", "public  ")
	b.choose("oidc")
	const issuer = "https://localhost:1"
	fill("oidc_issuer "+issuer, "oidc_client_id wiki", "authorization_endpoint "+issuer+"/authorize", "token_endpoint "+issuer+"/token",
		"jwks_uri "+issuer+"/keys")
	b.invalid("oidc_client_secret", "must not be empty")
	fill("oidc_client_secret hunter2")
	b.invalid("oidc_allow", "could sign in")
	fill("oidc_allow *")
	b.press("Show YAML")
	fill("oidc_allow groups=ops")
	b.shows("[aria-label=Preview]", "- groups")
	b.tick("no_groups_scope")
	b.shows("[aria-label=Preview]", "^(?!.*- groups).*expose-claim-0")
	fill("oidc_allow email=ann@example.com")
	b.sees("expose-claim-0")
	b.press("Apply")
	b.shows(".settings", "^Single sign-on "+issuer+" Client ID wiki Allowed accounts email=ann@example.com Allowed client")
	documents := c.ecpctl(0, "", "get", "documents", "--fleet", "edge", "-o", "yaml")
	if strings.Contains(documents, "basicAuth") || strings.Contains(documents, "hunter2") || !strings.Contains(documents, issuer+"/keys") {
		t.Errorf("the documents are\n%s", documents)
	}

	b.press("Sites")
	b.press("Add site")
	b.choose("none")
	b.choose("redirect")
	fill("host www.example.com", "redirect https://example.com")
	b.press("Apply")
	b.shows(".settings", "^Redirect to https://example.com$")
	b.press("Edit site")
	b.choose("targets")
	fill("targets " + backend)
	b.press("Apply")
	b.shows(".properties", backend)
	b.lacks("Redirect to")
}

// unfold opens sections of the site form.
func (b *browser) unfold(titles ...string) {
	b.t.Helper()
	for _, title := range titles {
		b.does("unfold "+title, fmt.Sprintf(`(() => {
			const found = [...document.querySelectorAll(".fold > summary b")].find((e) => e.innerText === %q);
			if (found && !found.closest("details").open) found.click();
			return found ? "" : "not in " + document.body.innerText;
		})()`, title))
	}
}
