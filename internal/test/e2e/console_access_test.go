//go:build full

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// accessPage is the Access page of a cluster with authentication.
type accessPage struct {
	*browser

	cluster *cluster
	key     string
	// admin is a token of the cluster's admin, ann.
	admin string
}

func openAccess(t *testing.T) *accessPage {
	t.Helper()
	p := &accessPage{key: secretsKey(t)}
	p.cluster = startCluster(t, 1, "", "--jwt-secret-file", p.key)
	p.browser = openConsole(t, p.cluster.nodes[0].URL())
	p.admin = p.signIn(p.cluster, p.key, "ann", "admin")
	p.asAdmin("create", "fleet", "edge")
	p.press("Access")
	return p
}

func (p *accessPage) asAdmin(args ...string) string {
	p.t.Helper()
	return strings.TrimSpace(p.cluster.ecpctl(0, "", append([]string{"--token", p.admin}, args...)...))
}

// switchTo signs out, and opens the page with another token.
func (p *accessPage) switchTo(token string) {
	p.t.Helper()
	p.pressIn("body", "^ ?Sign out")
	p.paste(".login input", token)
	p.press("Sign in")
	p.sees("Sign out")
	p.visit(p.cluster.nodes[0].URL() + "/#/default/access")
}

// shownToken waits for a new token, and returns its value.
func (p *accessPage) shownToken() string {
	p.t.Helper()
	p.sees("it is shown only once")
	p.focusMatches(".new-token h3")
	token, err := p.eval(`document.querySelector(".new-token > code").textContent`)
	if err != nil || !strings.HasPrefix(token, "ecp_") {
		p.t.Fatalf("the page shows the token %q: %v", token, err)
	}
	return token
}

// wantNotStored checks the storage, the browser's history and all requested URLs for a token.
func (p *accessPage) wantNotStored(token string) {
	p.t.Helper()
	stored, err := chromedp.Run(p.ctx, chromedp.Evaluate[string](`(async () => JSON.stringify([
		{...localStorage}, {...sessionStorage}, document.cookie, await indexedDB.databases(), await caches.keys(),
		location.href, document.title, window.name, history.state, navigation.entries().map((e) => [e.url, e.getState()]),
		performance.getEntriesByType("resource").map((e) => e.name),
		[...document.querySelectorAll("input, textarea")].map((e) => e.value),
	]))()`, chromedp.EvalAwaitPromise))
	if err != nil || !strings.Contains(stored, p.admin) || !strings.Contains(stored, "/api/v1/tokens/") {
		p.t.Fatalf("the check misses the session's token or the request: %v\n%s", err, stored)
	}
	if strings.Contains(stored, token) {
		p.t.Errorf("the new token is in %s", stored)
	}
}

func (p *accessPage) wantGone(token string) {
	p.t.Helper()
	p.does("remove the token", fmt.Sprintf(`document.documentElement.outerHTML.includes(%q) ? "it is in the DOM" : ""`, token))
	p.wantNotStored(token)
}

func (p *accessPage) wantScopes(want string) {
	p.t.Helper()
	p.press("Create token")
	p.shows("[name=scope]", "^"+want+"$")
	p.press("Cancel")
}

func TestConsoleTokens(t *testing.T) {
	t.Parallel()
	p := openAccess(t)
	c := p.cluster
	p.sees("No tokens yet", "No role bindings yet")
	p.lacks("Authentication is off")
	p.press("Create token")
	p.focusMatches("[name=name]")
	p.paste("[name=name]", "deploy ci")
	p.press("Create")
	p.invalid("name", "letters, digits")
	p.suitsEverybody()
	p.paste("[name=name]", "ci")
	p.selectIn("role", "operator")
	p.selectIn("scope", "edge")
	p.press("Create")
	first := p.shownToken()
	p.shows(".access tbody", "^ci Operator Fleet default/edge (29|30) days left .* by ann")
	p.suitsEverybody()
	p.picture("console-access")
	c.ecpctl(0, "", "--token", first, "create", "fleet", "edge", "--label", "by=ci")
	p.does("watch the clipboard", `navigator.clipboard.writeText = async (text) => { window.copied = text; }, ""`)
	p.keys(kb.Tab, " ")
	p.sees("Copied.")
	p.does("copy the token", fmt.Sprintf(`window.copied === %q ? "" : "copied " + window.copied`, first))
	p.wantNotStored(first)
	p.keys(kb.Tab, " ")
	p.focusMatches(".access [role=status]")
	p.wantGone(first)

	// A name that is in use replaces nothing without consent.
	p.press("Create token")
	p.paste("[name=name]", "ci")
	p.selectIn("hours", "")
	p.press("Create")
	p.invalid("name", "has the operator role for fleet edge in tenant default")
	c.ecpctl(0, "", "--token", first, "whoami")
	p.tick("replace")
	p.loseResponses()
	p.press("Create")
	p.sees("The token ci may have been created, but cannot be shown", "revokes the lost one")
	p.endLoss()
	p.press("Create")
	p.invalid("name", "has the viewer role for tenant default")
	p.tick("replace")
	p.press("Create")
	second := p.shownToken()
	p.shows(".access tbody", "^ci Viewer Tenant default Never")
	c.ecpctl(1, "", "--token", first, "whoami")
	p.press("Fleets")
	p.lacks("Role bindings")
	p.does("go back", `history.back() ?? ""`)
	p.sees("Role bindings")
	p.wantGone(second)

	p.click(`[aria-label="Revoke ci"]`)
	p.sees("loses the viewer role for tenant default")
	p.lacks("your own access")
	p.accessible()
	p.press("Cancel")
	c.ecpctl(0, "", "--token", second, "whoami")
	p.click(`[aria-label="Revoke ci"]`)
	p.press("Revoke token")
	p.sees("The token ci was revoked.", "No tokens yet")
	p.focusMatches(".access [role=status]")
	c.ecpctl(1, "", "--token", second, "whoami")

	p.switchTo(p.asAdmin("token", "create", "--subject", "mine", "--role", "admin"))
	p.press("Create token")
	p.paste("[name=name]", "mine")
	p.press("Create")
	p.invalid("name", "You are signed in with the token of this name")
	p.press("Cancel")
	p.click(`[aria-label="Revoke mine"]`)
	p.sees("This is your own access")
	p.press("Revoke token")
	p.sees("unknown, revoked or expired")
}

func TestConsoleBindings(t *testing.T) {
	t.Parallel()
	p := openAccess(t)
	const name = "ops/" + markup
	p.press("Create binding")
	p.paste("[name=name]", name)
	p.selectIn("kind", "email")
	p.paste("[name=holder]", "bob")
	p.press("Create")
	p.invalid("holder", "")
	p.suitsEverybody()
	p.selectIn("kind", "subject")
	p.selectIn("role", "admin")
	p.press("Create")
	p.shows(".access tbody", "^"+name+" Admin Tenant default subject bob")
	p.focusMatches(".access [role=status]")

	p.press("Create binding")
	p.paste("[name=name]", name)
	p.paste("[name=holder]", "web")
	p.press("Create")
	p.invalid("name", "gives the admin role for tenant default to subject bob")
	p.press("Cancel")
	p.wantScopes("Tenant default Whole cluster Fleet edge")

	p.asAdmin("bindings", "put", "on-call", "--group", "on-call", "--role", "admin", "--all-tenants")
	p.press("Create binding")
	p.paste("[name=name]", "on-call")
	p.paste("[name=holder]", "web")
	p.press("Create")
	p.invalid("name", "exists for the whole cluster")
	p.press("Cancel")

	// Bob's token makes him a viewer, and the binding an admin of the tenant.
	p.switchTo(p.asAdmin("token", "create", "--secret-file", p.key, "--subject", "bob", "--role", "viewer"))
	p.sees("applies to you", "that you administer")
	p.lacks("on-call")
	p.wantScopes("Tenant default Fleet edge")
	p.pressIn(".access tbody", "Revoke")
	p.sees("This is your own access", "It is your only admin role", "takes the admin role for tenant default from subject bob")
	p.suitsEverybody()
	p.picture("console-revoke")
	p.press("Revoke binding")
	p.sees("requires the admin role")
	p.focusMatches("h1")
	p.lacks("Create token")
	p.accessible()
	if list := p.asAdmin("bindings", "list"); strings.Contains(list, "bob") || !strings.Contains(list, "on-call") {
		t.Errorf("want only the other binding, got\n%s", list)
	}
	p.visit(p.cluster.nodes[0].URL() + "/#/default/fleets/edge/strategy")
	p.sees("1 proxy of each Envoy build", "requires the operator role")
	p.lacks("Save strategy")
	p.lacks("Access")

	p.switchTo(p.asAdmin("token", "create", "--subject", "edge-admin", "--role", "admin", "--fleet", "edge"))
	p.sees("your token")
	p.wantScopes("Fleet edge")
}

func TestConsoleAccessWithoutAuthentication(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	b := openConsole(t, c.nodes[0].URL()+"/#/default/access")
	b.sees("Authentication is off", "No tokens yet")
	b.accessible()
	b.press("Create token")
	b.paste("[name=name]", "later")
	b.press("Create")
	b.sees("it is shown only once")
	b.does("leave the page", `dispatchEvent(new PageTransitionEvent("pagehide", {persisted: true})) ? "" : "cancelled"`)
	b.lacks("ecp_later")
}
