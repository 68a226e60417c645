//go:build full

package e2e

import (
	"crypto/x509"
	"fmt"
	"time"
)

func (p *sitesPage) open(host string) {
	p.t.Helper()
	p.does("open "+host, fmt.Sprintf(`location.hash = "#/default/sites/edge/%s", ""`, host))
	p.shows("h1", host)
}

// pressIn clicks the enabled button in an element whose text matches a pattern.
func (b *browser) pressIn(selector, pattern string) {
	b.t.Helper()
	b.does("press "+pattern, fmt.Sprintf(`(() => {
		const found = [...document.querySelectorAll(%q)].find((e) => new RegExp(%q).test(e.innerText));
		found?.click();
		return found ? "" : "not in " + document.body.innerText;
	})()`, selector+" button:enabled", pattern))
}

// revert breaks sites with each kind of change, and repairs them with the button. Nothing listens on dead.
func (p *sitesPage) revert(backend, dead string) {
	c := p.cluster
	cert, key := certificate(p.t, "blog", func(x *x509.Certificate) {
		x.DNSNames = []string{"blog.example.com"}
		x.NotAfter = time.Now().Add(-20 * time.Minute)
	})
	c.ecpctl(0, "", "secrets", "put", "blog-tls", "--cert", cert, "--key", key, "--force")
	c.ecpctl(0, "", "endpoints", "put", "web", dead, "--no-probe")
	c.ecpctl(0, "", "expose", "shop.example.com", dead, "--no-tls", "--strategy", "now")

	p.open("blog.example.com")
	p.pressIn(".incident", "^Roll back to version")
	p.shows("dialog", `Now blog.example.com, expired .* 36 days left.* ecpctl secrets rollback blog-tls`)
	p.picture("console-revert-secret")
	p.pressIn("dialog", "^Roll back to version")
	p.shows(".properties", "36 days left")

	p.open("store.example.com")
	p.pressIn(".incident", "^Roll back to version")
	p.shows("dialog", "updated endpoints web.* ecpctl endpoints rollback web")
	c.ecpctl(0, "", "endpoints", "put", "web", dead, "127.0.0.1:1")
	p.pressIn("dialog", "^Roll back to version")
	p.shows("dialog", "Nothing was changed.*updated endpoints web")
	p.picture("console-revert-endpoints")
	p.pressIn("dialog", "^Roll back to version")
	p.sees("of endpoints web is restored")
	p.shows(".properties", backend+" service web")

	p.revertRevision(backend)
	p.revertConflict(backend, dead)
}

// revertRevision keeps a change that is made during the preview.
func (p *sitesPage) revertRevision(backend string) {
	p.open("shop.example.com")
	p.shows(".incident", `Revert revision (\d+)… .*ecpctl revert \1 --fleet edge`)
	p.picture("console-revert-offer")
	p.pressIn(".incident", "^Revert revision")
	p.shows("dialog", "undoes only revision.*1 connected proxy")
	p.accessible()
	p.fitsPhone()
	p.picture("console-revert")
	p.cluster.ecpctl(0, "", "expose", "blog.example.com", "--compress", "--strategy", "now")
	p.pressIn("dialog", "^Revert revision")
	p.shows("dialog", "Nothing was changed.*undoes only revision")
	p.pressIn("dialog", "^Revert revision")
	p.sees("reverts revision")
	p.shows(".properties", backend)
	p.picture("console-reverted")
	p.open("blog.example.com")
	p.shows(".settings", "Compression on")
}

// revertConflict falls back to a rollback, because the site changes again during the preview.
func (p *sitesPage) revertConflict(backend, dead string) {
	p.cluster.ecpctl(0, "", "expose", "reports.example.com", dead, "--no-tls", "--strategy", "now")
	p.open("reports.example.com")
	p.pressIn(".incident", "^Revert revision")
	p.shows("dialog", "undoes only revision")
	p.cluster.ecpctl(0, "", "expose", "reports.example.com", "127.0.0.1:1", "--no-tls", "--strategy", "now")
	p.pressIn("dialog", "^Revert revision")
	p.sees("Preview a rollback")
	p.picture("console-revert-conflict")
	p.pressIn("dialog", "^Preview a rollback")
	p.shows("dialog", `reverts revisions \d+ to \d+.* ecpctl rollback --fleet edge`)
	p.picture("console-revert-rollback")

	// The page reads the user's roles again at the next event.
	p.does("become a viewer", `(() => {
		const real = window.realFetch = fetch;
		window.fetch = async (url, init) => {
			const response = await real(url, init);
			return url.includes("/whoami") ? Response.json({...await response.json(), grants: [{role: "viewer"}]}) : response;
		};
		return "";
	})()`)
	p.cluster.ecpctl(0, "", "endpoints", "put", "unused", backend)
	p.shows(".incident", "^(?!.*…).*An operator can revert it")
	p.does("become an operator again", `(window.fetch = realFetch, "")`)

	p.intercept("report a rejection later", `async (url, init) => {
		if (!url.includes("/status?revision=")) return real(url, init);
		await (window.rejection ??= new Promise((resolve) => { window.reject = resolve; }));
		window.endRejection = restore;
		return Response.json({outcome: "undone", undone: {cause: "rejected", reason: "the port is taken"}});
	}`)
	p.pressIn("dialog", "^Roll back to revision")
	p.sees("restores revision")
	p.shows(".properties", backend)

	p.t.Log("The rollback is followed to its outcome.")
	p.does("reject the rollback", `reject() ?? ""`)
	p.sees("Envoy rejected its rollout: the port is taken")
	p.lacks("restores revision")
	p.press("Dismiss")
	p.does("report the real outcomes", `endRejection() ?? ""`)
}

// describeRoutes checks that no generated expression is on the map, and that the details have it.
func (p *sitesPage) describeRoutes(backend string) {
	p.cluster.ecpctl(0, "", "expose", "reports.example.com", "--path", "/api="+backend, "--strip", "/api", "--respond", "/metrics=404",
		"--alias", "stats.example.com", "--strategy", "now")
	p.open("stats.example.com")
	p.shows(".graph", `^(?!.*regex).*1\. Paths with a hidden "\.\." .*Other spellings of /api.*Ambiguous spellings of /metrics`)
	p.accessible()
	p.fitsPhone()
	p.picture("console-site-routes")
	p.does("open the first route", `document.querySelector(".route .node").click(), ""`)
	p.shows("dialog", `safeguard.*%2\[Ff\]`)
	p.picture("console-site-safeguard")
	p.press("Close")
	p.cluster.ecpctl(0, "", "expose", "reports.example.com", "--without", "alias", "--strategy", "now")
}
