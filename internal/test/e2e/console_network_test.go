//go:build full

package e2e

import "fmt"

// intercept passes the page's requests to a function of the URL and the options, until that calls restore.
func (b *browser) intercept(what, handler string) {
	b.t.Helper()
	b.does(what, fmt.Sprintf(`(() => {
		const real = fetch, restore = () => { window.fetch = real; };
		const isWrite = (url, init) => /^(PATCH|PUT)$/.test(init.method) && !url.includes("dry_run");
		window.fetch = (url, init) => (%s)(url, init);
		return "";
	})()`, handler))
}

// loseResponses lets writes reach the node, but loses their responses until endLoss.
func (b *browser) loseResponses() {
	b.t.Helper()
	b.intercept("lose every response to a write", `async (url, init) => {
		const response = await real(url, init);
		if (!isWrite(url, init)) return response;
		// The next timer is the pause before the next attempt.
		const { setTimeout: slow } = window;
		window.setTimeout = (f, ms) => { window.setTimeout = slow; return slow(f, ms === 1000 ? 0 : ms); };
		window.endLoss = restore;
		throw new TypeError("the connection was reset");
	}`)
}

func (b *browser) endLoss() {
	b.t.Helper()
	b.does("end the loss", `endLoss() ?? ""`)
}

// failSiteRead fails the next read of a site.
func (p *editedSite) failSiteRead() {
	p.intercept("fail one read", `async (url, init) => {
		if (init.method || !url.includes("/sites/")) return real(url, init);
		restore();
		throw new TypeError("the connection was reset");
	}`)
}

// loseAllResponses also fails the reads around the dry run and the write.
func (p *editedSite) loseAllResponses() {
	p.goTo("sites/edge/" + shopHost + "/edit")
	p.hasValue("[name=idle_timeout]", ".")
	p.failSiteRead()
	p.paste("[name=idle_timeout]", "3h")
	p.sees("changed object")
	p.failSiteRead()
	p.press("Apply")
	p.sees("Nothing was saved: The node is not responding")
	p.lacks("may or may not")

	p.intercept("refuse Apply after its first step", `async (url, init) => {
		if (!isWrite(url, init)) return real(url, init);
		restore();
		const errors = [{path: "actions", detail: "a certificate was ordered"}];
		return Response.json({code: "revision_conflict", errors}, {status: 409});
	}`)
	p.press("Apply")
	p.shows(".apply .trouble", "^(?!Nothing).*preview was out of date.*a certificate was ordered")

	p.loseResponses()
	p.press("Apply")
	p.sees("may or may not have been saved", "possibly by your own Apply")
	p.lacks("Somebody else")
	p.picture("console-unconfirmed")
	p.endLoss()
	p.press("Use the stored version")
	p.hasValue("[name=idle_timeout]", "^3h$")
}

// leaveSlowApply fills in another form while an Apply is still waiting for its response.
func (p *editedSite) leaveSlowApply() {
	p.intercept("hold the refusal of Apply", `async (url, init) => {
		if (!isWrite(url, init)) return real(url, init);
		restore();
		await new Promise((resolve) => { window.refuse = resolve; });
		return Response.json({code: "invalid", detail: "it was refused"}, {status: 422});
	}`)
	p.paste("[name=idle_timeout]", "5h")
	p.press("Apply")
	p.does("send the write", `window.refuse ? "" : "not yet"`)
	p.goTo("new-site")
	p.hasValue("[name=host]", "^$")
	p.does("release the refusal", `refuse() ?? ""`)
	p.sees("was not confirmed", "it was refused")
	p.press("Dismiss")
	p.does("return to the form", `history.back() ?? ""`)
	p.sees("Edit " + shopHost)

	p.intercept("hold the response to Apply", `async (url, init) => {
		const response = await real(url, init);
		if (!isWrite(url, init)) return response;
		restore();
		await new Promise((resolve) => { window.release = resolve; });
		const change = {changed: [], notices: [{finding: true, detail: "it has arrived"}]};
		return Response.json({...await response.json(), change, passwords: {carl: "unseen"}});
	}`)
	p.paste("[name=idle_timeout]", "4h")
	p.press("Apply")
	p.does("send the write", `window.release ? "" : "not yet"`)
	p.goTo("new-site")
	p.paste("[name=host]", "kept.example.com")
	p.does("release the response", `release() ?? ""`)
	p.sees("it has arrived", "passwords for carl", "add them again")
	p.press("Dismiss")
	p.declines(`document.querySelector(".brand").click()`)
	p.hasValue("[name=host]", "^kept.example.com$")
}
