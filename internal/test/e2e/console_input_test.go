//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// declines runs a script that leaves the page, and refuses the browser's question about that.
func (b *browser) declines(script string) {
	b.t.Helper()
	before := b.questions.Load()
	b.stays.Store(true)
	defer b.stays.Store(false)
	b.does("try to leave", fmt.Sprintf(`setTimeout(() => { %s }), ""`, script))
	testkit.Until(b.t, "the page asks", func() bool { return b.questions.Load() > before })
}

// drag presses the mouse button at one point, and releases it at another.
func (b *browser) drag(fromX, fromY, toX, toY float64) {
	b.t.Helper()
	for _, event := range []input.DispatchMouseEventParams{
		{Type: input.DispatchMouseEventTypeMousePressed, X: fromX, Y: fromY},
		{Type: input.DispatchMouseEventTypeMouseReleased, X: toX, Y: toY},
	} {
		event.Button, event.ClickCount = input.MouseButtonLeft, 1
		if _, err := chromedp.Call(b.ctx, input.DispatchMouseEvent, event); err != nil {
			b.t.Fatal(err)
		}
	}
}

func (p *editedSite) keepDialogOpen() {
	const besideX, besideY = 20, 400
	p.goTo("sites/edge/" + shopHost)
	p.press("Start maintenance")
	p.hasValue("[name=maintenance]", "Down for maintenance")
	p.does("cancel the file picker",
		`document.querySelector("dialog [type=file]").dispatchEvent(new Event("cancel", {bubbles: true})), ""`)
	x, y := p.centreOf(`document.querySelector("dialog form > p")`)
	p.drag(x, y, besideX, besideY)
	p.shows("dialog[open]", "Start the maintenance")
	p.drag(besideX, besideY, besideX, besideY)
	p.lacks("Start the maintenance")

	p.press("Start maintenance")
	p.shows("dialog[open]", "Start the maintenance")
	p.paste("[name=maintenance]", "Back soon")
	p.drag(besideX, besideY, besideX, besideY)
	p.declines("history.back()")
	p.declines(`document.querySelector("dialog[open]").dispatchEvent(new Event("cancel", {cancelable: true}))`)
	p.declines(`const link = document.querySelector("dialog form").appendChild(document.createElement("a"));
		link.href = "#/default/services";
		link.click()`)
	p.hasValue("dialog[open] [name=maintenance]", "^Back soon$")
	p.press("Cancel")
}

func (p *editedSite) keepUnsavedEdits() {
	p.press("Edit site")
	p.paste("[name=basic_auth_user]", "ann, bob")
	p.keys(kb.End) // a browser asks before a reload only after real input
	for _, leave := range []string{`document.querySelector(".brand").click()`, "history.back()", "location.reload()"} {
		p.declines(leave)
		p.does("keep the address", `location.hash.endsWith("/edit") ? "" : location.hash`)
		p.hasValue("[name=basic_auth_user]", "^ann, bob$")
	}
}

// loseResponse applies the edit of keepUnsavedEdits.
func (p *editedSite) loseResponse() {
	p.intercept("lose the first response to Apply", `async (url, init) => {
		const response = await real(url, init);
		if (!isWrite(url, init)) return response;
		restore();
		throw new TypeError("the connection was reset");
	}`)
	asked := p.questions.Load()
	p.press("Apply")
	p.focusIsOn("^The new passwords were lost$")
	p.sees("the passwords for bob did not arrive")
	p.accessible()
	p.picture("console-passwords-lost")
	p.press("Done")
	p.sees("Edit site")
	p.responds(http.StatusUnauthorized)
	if p.questions.Load() != asked {
		p.t.Error("the page asked before leaving a form that was saved")
	}
}

// correctRejectedSite adds a site on a port that another program has taken.
func (p *editedSite) correctRejectedSite() {
	p.awaitStable()
	p.goTo("new-site")
	p.paste("[name=host]", fmt.Sprint(":", startUpstream(p.t, "another program")))
	p.paste("[name=targets]", p.backend)
	p.press("Apply")
	p.sees("Your change to fleet edge was rolled back", "Envoy rejected its rollout", "Address already in use")
	p.accessible()
	p.picture("console-rejected-site")

	p.t.Log("A later write does not displace the outcome.")
	p.goTo("sites/edge/" + shopHost + "/edit")
	p.paste("[name=idle_timeout]", "5h")
	p.press("Apply")
	p.shows(".settings", "Idle timeout 5h")
	p.press("Edit my input")
	p.hasValue("[name=targets]", p.backend)
	p.paste("[name=host]", fmt.Sprint(":", freePorts(p.t, 1)[0]))
	p.press("Apply")
	p.shows(".readiness", "^live$")
	p.lacks("was rolled back")
}

// TestConsoleSessions follows one tab through an expired token and other users.
func TestConsoleSessions(t *testing.T) {
	t.Parallel()
	p := openAccess(t)
	p.replaceTokenDuringEdit()
	p.changeRole()
	p.useOtherTenant()
}

func (p *accessPage) replaceTokenDuringEdit() {
	p.switchTo(p.asAdmin("token", "create", "--subject", "brief", "--role", "operator"))
	p.visit(p.cluster.nodes[0].URL() + "/#/default/fleets/edge/change")
	p.paste("textarea", fmt.Sprintf(namedCluster, "unsaved"))
	p.sees("added cluster unsaved")
	p.asAdmin("token", "revoke", "brief")
	p.paste("textarea", fmt.Sprintf(namedCluster, "kept"))
	p.sees("your unsaved changes are kept")
	p.picture("console-token-expired")
	p.paste(".expired input", p.admin)
	p.press("Sign in")
	p.sees("added cluster kept", "Sign out ann")
	p.press("Apply")
	p.sees("revision 1")
}
