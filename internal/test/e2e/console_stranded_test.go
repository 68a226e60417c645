//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"strings"
)

// pressByKey activates a button with the keyboard, once it is enabled.
func (b *browser) pressByKey(text string) {
	b.t.Helper()
	b.does("focus "+text, fmt.Sprintf(`(() => {
		const found = [...document.querySelectorAll("button:enabled")].find((e) => e.innerText.trim() === %q);
		found?.focus();
		return found === document.activeElement ? "" : "not in " + document.body.innerText;
	})()`, text))
	b.keys(" ")
}

// webEndpoints has the one endpoint of the service web.
const webEndpoints = `{"@type": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment, cluster_name: web,
  endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: %d}}}}]}]}`

func (p *editedSite) editEndpoints() {
	p.cluster.ecpctl(0, "", "endpoints", "put", "web", p.backend)
	p.cluster.ecpctl(0, "", "expose", shopHost, "web", "--without", "basic-auth")
	p.responds(http.StatusOK)
	p.goTo("services/web")
	p.press("Edit endpoints")
	p.hasValue("textarea", "port_value")
	p.paste("textarea", strings.Replace(fmt.Sprintf(webEndpoints, 1), "127.0.0.1", "localhost", 1))
	p.sees("Envoy would reject these endpoints")
	p.tick("force")
	p.shows("[aria-label=Preview]", "localhost")
	p.paste("textarea", fmt.Sprintf(webEndpoints, 1))
	p.lacks("Force this change")
	p.pressByKey("Apply")
	p.sees("Nothing was saved", deadBackend)
	p.focusIsOn("^Apply$")
	p.accessible()
	p.picture("console-endpoints")
	p.paste("textarea", fmt.Sprintf(webEndpoints, 12))
	p.lacks("Apply anyway")
	p.paste("textarea", fmt.Sprintf(webEndpoints, 1))
	p.shows("[aria-label=Preview]", `port_value: 1\b`)
	p.lacks("Apply anyway")

	other := startUpstream(p.t, "other")
	p.cluster.ecpctl(0, "", "endpoints", "put", "web", "127.0.0.1:2", "--force")
	p.responds(http.StatusServiceUnavailable)
	p.paste("textarea", fmt.Sprintf(webEndpoints, other))
	p.sees("Somebody else changed these endpoints")
	p.press("Continue with mine")
	p.press("Apply")
	p.sees("Previous versions", fmt.Sprint("127.0.0.1:", other))
	p.responds(http.StatusOK)
}

// signInAs leaves the address as it is.
func (p *accessPage) signInAs(token string) {
	p.t.Helper()
	p.pressIn("body", "^ ?Sign out")
	p.paste(".login input", token)
	p.pressByKey("Sign in")
}

func (p *accessPage) changeRole() {
	p.signInAs(p.asAdmin("token", "create", "--secret-file", p.key, "--subject", "bob", "--role", "viewer"))
	p.sees("Sign out bob")
	p.press("Sites")
	p.sees("No sites yet")
	p.lacks("Add site")
	p.asAdmin("--tenant", "default", "bindings", "put", "bob", "--subject", "bob", "--role", "operator")
	p.sees("Add site")
}

func (p *accessPage) useOtherTenant() {
	p.asAdmin("create", "tenant", "acme")
	p.asAdmin("--tenant", "acme", "create", "fleet", "shop")
	p.signInAs(p.asAdmin("--tenant", "acme", "token", "create", "--subject", "eve", "--role", "viewer", "--fleet", "shop"))
	p.sees("You have no role in tenant default")
	p.accessible()
	p.picture("console-other-tenant")
	p.press("Open tenant acme")
	p.press("Events")
	p.shows(".events", "shop fleet created")
	p.does("show no error", `document.querySelector(".trouble")?.innerText ?? ""`)

	p.t.Log("The first page replaces the address without a page, so Back does not return there.")
	p.does("open the first page", `location.hash = "", ""`)
	p.hasTitle("Overview")
	p.does("go back", `history.back(), ""`)
	p.hasTitle("Events")

	p.signInAs("wrong")
	p.shows(".login .trouble", ".")
	p.focusMatches(".login *")
}
