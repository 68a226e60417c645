//go:build full

package e2e

import (
	"fmt"
	"net/http"

	"github.com/org/envoy-control-plane/api/wire"
)

// openingPolicy replaces the policy with the login of shopHost, because it has no mergeType.
const openingPolicy = `{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: SecurityPolicy, metadata: {name: cors}, spec: {
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: ` + shopHost + `}],
  cors: {allowOrigins: ['https://%s']}}}`

// forceOpening needs a site with a login, and leaves it as it was.
func (p *editedSite) forceOpening() {
	const refusal = "[aria-label=Refusal]"
	const reason = "would open a site as a side effect. Keep its access control.*" + shopHost + " / loses its password login"
	p.goTo("fleets/edge/change")
	p.paste("textarea", fmt.Sprintf(openingPolicy, "one.test"))
	p.shows(refusal, reason)
	p.tick("force")
	p.sees("added document SecurityPolicy/default/cors")
	p.shows(refusal, reason+".*also overrides every other check")
	p.accessible()
	p.fitsPhone()
	p.picture("console-refusal-open")

	p.t.Log("The override ends with the next edit, and with the next revision.")
	p.paste("textarea", fmt.Sprintf(openingPolicy, "two.test"))
	p.shows(refusal+":has([name=force]:not(:checked))", reason)
	p.paste("textarea", fmt.Sprintf(openingPolicy, "one.test")) // also if that edit is undone
	p.shows(refusal+":has([name=force]:not(:checked))", reason)
	p.tick("force")
	p.sees("added document SecurityPolicy/default/cors")
	p.cluster.ecpctl(0, "", "expose", "blog.example.com", "--compress")
	p.press("Apply")
	p.sees("the preview was out of date")
	p.shows(refusal+":has([name=force]:not(:checked))", reason)
	p.responds(http.StatusUnauthorized)

	p.tick("force")
	p.press("Apply")
	p.sees("Edit configuration")
	p.responds(http.StatusOK)
	p.cluster.ecpctl(0, "", "delete", "document", "SecurityPolicy/default/cors", "--fleet", "edge")
	p.responds(http.StatusUnauthorized)
}

// passPausedRollout starts at revision 9. It aborts revision 10 from a refused form, which then writes revision 12.
func (p *rolloutPage) passPausedRollout() {
	p.change(`{"steps": [{"proxies": 1, "bake": "1h"}, {"percent": 100}]}`, "paused")
	p.cluster.ecpctl(0, "", "rollout", "pause", "--fleet", "edge")
	put(p.t, p.fleet, `{"settings": {"strategy": {"steps": [{"percent": 100}], "bake": "1ms"}}}`)
	p.press("Edit configuration")
	p.paste("textarea", fmt.Sprintf(namedCluster, "urgent"))
	p.shows("[aria-label=Refusal]", "^(?!.*(ecpctl|Force)).*past its pause.* Revision 10 by anonymous")
	p.accessible()
	p.fitsPhone()
	p.picture("console-refusal-unfinished")
	p.press("Review the rollout…")
	p.shows("dialog", "Revision 10.* Resume")
	p.accessible()
	p.picture("console-refusal-rollout")
	p.press("Abort")
	p.sees("removed cluster paused")
	p.accessible()
	p.press("Abort and roll back")
	p.sees("an operator aborted the rollout")
	p.press("Close")
	p.sees("added cluster urgent")
	p.press("Apply")
	p.wantRollout(12, 1, wire.RolloutHealthy)
}

// showUnfinishedUndos starts at revision 12, and ends at revision 15.
func (p *rolloutPage) showUnfinishedUndos() {
	put(p.t, p.fleet, `{"settings": {"strategy": {"steps": [{"proxies": 1, "approval": true}, {"percent": 100}], "bake": "1ms"}}}`)
	p.cluster.ecpctl(0, "", "revert", "12", "--fleet", "edge", "--wait=false")
	p.press("History")
	p.shows("tbody tr:nth-child(2)", "^12 .*Reverting being undone by revision 13")
	p.picture("console-history-reverting")

	p.t.Log("A refusal ends with the rollout that has caused it.")
	p.does("open the editor", `location.hash = "#/default/fleets/edge/change", ""`)
	p.paste("textarea", fmt.Sprintf(namedCluster, "later"))
	p.choose("now")
	p.shows("[aria-label=Refusal]", "Revision 13 by anonymous")
	p.cluster.ecpctl(0, "", "rollout", "abort", "--fleet", "edge")
	p.sees("added cluster later")

	p.t.Log("A retry expects the revision that its preview has compared.")
	status, body, err := send(http.MethodPost, p.fleet+"/rollout/retry?revision=13&expect_revision=13", "")
	if status != http.StatusConflict {
		p.t.Errorf("a retry for an earlier revision got %d %s: %v", status, body, err)
	}
	p.intercept("record the retry", `(url, init) => (url.includes("/retry") && (window.retried = url), real(url, init))`)
	p.does("open the fleet", `location.hash = "#/default/fleets/edge", ""`)
	p.press("Retry")
	p.press("Roll out again")
	p.wantRollout(15, 1, wire.RolloutPaused)
	p.does("expect revision 14", `retried.includes("expect_revision=14") ? "" : retried`)
	p.press("History")
	p.shows("tbody tr:nth-child(3)", "^13 .*Aborted retried by a later revision")
	p.picture("console-history-retried")
	p.cluster.ecpctl(0, "", "rollout", "promote", "--full", "--fleet", "edge")
	p.wantRollout(15, 2, wire.RolloutHealthy)
	p.shows("tbody tr:nth-child(4)", "^12 .*Rolled back undone by revision 15")
	p.does("open the fleet", `location.hash = "#/default/fleets/edge", ""`)
}
