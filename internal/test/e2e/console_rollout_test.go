//go:build full

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// markup is part of each proxy's ID and each change, and must stay text.
const markup = "<img src=x>"

// rolloutPage is the console's page of a fleet with three Envoys.
type rolloutPage struct {
	*browser

	cluster *cluster
	fleet   string
	envoys  map[string]*launch.Envoy
}

func TestConsoleRollout(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "", "--proxy-grace", "100ms")
	p := &rolloutPage{cluster: c, fleet: c.urls[0] + "/api/v1/tenants/default/fleets/edge", envoys: map[string]*launch.Envoy{}}
	c.ecpctl(0, fleetYAML(t, freePorts(t, 1)[0], 80), "apply", "-f", "-", "--fleet", "edge")
	for i := range 3 {
		id := fmt.Sprint(markup, i)
		p.envoys[id] = c.startEnvoy(bootstrap.Options{Proxy: id, Fleet: "edge"})
	}
	p.browser = openConsole(t, c.nodes[0].URL()+"/#/default/fleets")
	p.press("edge")
	p.sees("3 synced", "Healthy")

	p.approve()
	p.showFinding()
	p.refuseUndo()
	p.promoteAndAbort()
	p.undo()
	p.passPausedRollout()
	p.showUnfinishedUndos()
	p.loseProxies()
}

// change sets the fleet's strategy, and creates a revision that adds a cluster.
func (p *rolloutPage) change(strategy, name string) {
	put(p.t, p.fleet, `{"settings": {"strategy": `+strategy+`}}`)
	cluster := `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: ` + strconv.Quote(name+markup) + `}`
	p.cluster.ecpctl(0, cluster, "apply", "-f", "-", "--fleet", "edge", "--wait=false")
}

func (p *rolloutPage) rollout() (r wire.Rollout) {
	testkit.Eventually(p.t, "the rollout", func() error { return get(p.fleet+"/rollout", &r) })
	return r
}

func (p *rolloutPage) wantRollout(to uint64, step int, state string) {
	p.t.Helper()
	testkit.Eventually(p.t, "the rollout", func() error {
		if r := p.rollout(); r.To != to || r.Step != step || r.State != state {
			return fmt.Errorf("want revision %d %s at step %d, got %+v", to, state, step, r)
		}
		return nil
	})
}

// lag stops the page's updates, as if its events were late, until the returned function is called.
func (p *rolloutPage) lag() (catchUp func()) {
	p.does("delay the updates", `(() => {
		const real = fetch, resumed = new Promise((resolve) => { window.catchUp = resolve; });
		window.isHeld = false;
		window.fetch = (url, init) => {
			if (!/rollout(\?min_index=\d+)?$/.test(url)) return real(url, init);
			window.isHeld = true;
			return resumed.then(() => real(url, init));
		};
		return "";
	})()`)
	p.does("finish the update that is in flight", `isHeld ? "" : "no update is held yet"`)
	return func() { p.does("resume the updates", `catchUp() ?? ""`) }
}

func (p *rolloutPage) wantDisabled(button string) {
	p.t.Helper()
	p.does("disable "+button, fmt.Sprintf(
		`[...document.querySelectorAll("button:disabled")].some((e) => e.innerText === %q) ? "" : document.body.innerText`, button))
}

func (p *rolloutPage) wantFocus(text string) {
	p.t.Helper()
	p.does("focus "+text, fmt.Sprintf(`document.activeElement.innerText === %q ? "" : document.activeElement.outerHTML`, text))
}

// approve takes revision 3 through two approvals, of which the second has the whole fleet.
func (p *rolloutPage) approve() {
	const strategy = `{"steps": [{"proxies": 1, "approval": true}, {"proxies": 3, "approval": true}], "bake": "1ms"}`
	p.change(strategy, "reviewed")
	p.sees("Step 1 is waiting for approval", "added cluster reviewed"+markup, "Revision 2 is on 1 proxy, and goes to all 3 proxies next.")
	p.lacks("Resume")
	p.accessible()
	p.picture("console-approval")

	catchUp := p.lag()
	p.change(strategy, "unseen")
	p.wantRollout(3, 1, wire.RolloutPaused)
	p.press("Approve")
	p.sees("Nothing was changed. Revision 3 has replaced revision 2.")
	catchUp()
	p.sees("so the changes below are different", "added cluster unseen")
	p.wantDisabled("Approve")
	p.wantRollout(3, 1, wire.RolloutPaused)
	p.picture("console-approval-superseded")
	p.press("Review revision 3")
	p.press("Approve")
	p.sees("Step 2 is waiting for approval", "Approval completes the rollout")
	p.press("Approve")
	p.wantRollout(3, 2, wire.RolloutHealthy)
}

// showFinding adds a finding to the responses about revision 3, since these proxies have no traffic.
func (p *rolloutPage) showFinding() {
	p.sees("Site check:", "unknown")
	p.does("add a finding", `(() => {
		const real = window.realFetch = fetch, findings = [{site: "shop.test", rule: "`+markup+`", result: "broken", detail: "no successes"}];
		window.fetch = async (url, init) => !/(edge|rollout)(\?.*)?$/.test(url) || /events/.test(url) ? real(url, init) :
			Response.json({...await (await real(url, init)).json(), site_finding: "broken", site_check: {result: "broken", last_good: 1, findings}});
		return "";
	})()`)
	// An idle page reloads its data only after an event, and a write that changes nothing has none.
	put(p.t, p.fleet, `{"labels": {"team": "shop"}}`)
	p.sees("Healthy, site broken", "shop.test "+markup+": no successes", "rollout undo --fleet edge --to 1")
	p.accessible()
	p.does("remove the finding", `(window.fetch = realFetch, "")`)
}

// refuseUndo does not undo revision 4, which is a rollback.
func (p *rolloutPage) refuseUndo() {
	put(p.t, p.fleet, `{"settings": {"strategy": {"steps": [{"percent": 100}], "bake": "1ms"}}}`)
	p.cluster.ecpctl(0, "", "rollback", "--fleet", "edge", "--to", "1", "--wait=false")
	p.sees("Revision 4")
	p.press("Undo")
	p.sees("has already rolled the fleet back to revision 1")
	p.wantDisabled("Roll back to revision 3")
	p.press("Cancel")
}

// promoteAndAbort aborts revision 6, which superseded 5, and takes revision 8 to all proxies.
func (p *rolloutPage) promoteAndAbort() {
	const strategy = `{"steps": [{"proxies": 1, "bake": "1h"}, {"proxies": 2, "bake": "1h"}, {"percent": 100}], "bake": "1ms"}`
	p.change(strategy, "first")
	p.press("Promote to next step")
	p.sees("Revision 5 is on 1 proxy, and goes to 2 of 3 proxies next. This skips the checks", "added cluster first")
	p.accessible()
	p.cluster.ecpctl(0, "", "rollout", "promote", "--fleet", "edge")
	p.sees("The rollout has moved to step 2. This preview is out of date")
	p.wantDisabled("Promote")
	p.press("Cancel")

	p.press("Abort")
	p.sees("This restores revision 4 and reverts revision 5.", "Revision 5 has reached 2 proxies")
	catchUp := p.lag()
	p.change(strategy, "second")
	p.press("Abort and roll back")
	p.sees("Nothing was changed. Revision 6 has replaced revision 5.")
	catchUp()
	p.wantDisabled("Abort and roll back")
	p.wantRollout(6, 1, wire.RolloutProgressing)
	p.press("Cancel")
	p.press("Promote to next step")
	p.sees("added cluster second")
	p.press("Promote")
	p.wantRollout(6, 2, wire.RolloutProgressing)
	p.lacks("to the next step?")
	p.press("Abort")
	p.sees("reverts revisions 5 to 6.", "removed cluster first", "removed cluster second")
	p.picture("console-abort")
	p.press("Abort and roll back")
	p.sees("aborted: an operator aborted the rollout", "Restored\nrevision 4", "Reverted\nrevisions 5 to 6")

	p.change(strategy, "third")
	p.press("Promote to all proxies")
	p.sees("goes to all 3 proxies next", "It skips 1 later step", "added cluster third")
	p.picture("console-promote")
	p.press("Promote")
	p.wantRollout(8, 3, wire.RolloutHealthy)
	p.wantFocus("Revision 8 (previous: 7)") // the dialog has closed
}

// undo uses only the keyboard, and restores revision 7 as revision 9.
func (p *rolloutPage) undo() {
	p.does("focus Undo", `(() => {
		const found = [...document.querySelectorAll("button")].find((e) => e.innerText === "Undo");
		return found ? found.focus() ?? "" : document.body.innerText;
	})()`)
	p.keys(" ")
	p.sees("This restores revision 7 and reverts revision 8.", "reaches 3 connected proxies", "removed cluster third")
	p.wantFocus("Cancel")
	p.accessible()
	p.keys(kb.Escape)
	p.lacks("Undo revision 8?")
	p.wantFocus("Undo")
	p.wantRollout(8, 3, wire.RolloutHealthy)

	p.keys(" ")
	p.sees("removed cluster third")
	p.keys(kb.Tab, " ")
	p.wantFocus("Revision 9 (previous: 8)")
}

// loseProxies kills each proxy that accepts revision 16.
func (p *rolloutPage) loseProxies() {
	p.change(`{"steps": [{"proxies": 1, "bake": "1h"}, {"percent": 100}], "timeout": "2s"}`, "fatal")
	testkit.Until(p.t, "the rollback", func() bool {
		var proxies struct{ Items []wire.Proxy }
		_ = get(p.cluster.urls[0]+"/api/v1/tenants/default/proxies", &proxies) // the next attempt repeats it
		for _, proxy := range proxies.Items {
			if proxy.Revision == 16 {
				p.envoys[proxy.ID].Kill()
			}
		}
		return p.rollout().State == wire.RolloutDegraded
	})
	p.sees("lost: proxies disconnected", "Lost proxies\n"+strings.Join(p.rollout().Lost, ", "), "Reverted\nrevision 16")
	p.does("keep markup as text", `document.querySelector("main img")?.outerHTML ?? ""`)
	p.accessible()
	p.picture("console-lost")
	p.press("revision 16")
	p.sees("added cluster fatal")
}
