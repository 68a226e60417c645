//go:build full

package e2e

import (
	"net/http/httptest"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestConsoleApprovalProbesNewBackend stops a backend after the author's probe has passed.
func TestConsoleApprovalProbesNewBackend(t *testing.T) {
	t.Parallel()
	c, port := startCluster(t, 1, ""), freePorts(t, 1)[0]
	fleet := c.urls[0] + "/api/v1/tenants/default/fleets/edge"
	put(t, fleet, `{"settings": {"site_check": "off", "strategy": {"bake": "1ms",
		"steps": [{"proxies": 1, "approval": true}, {"percent": 100}]}}}`)
	exposeOverHTTP(c, port, "shop.example.com", launch.Loopback(startUpstream(t, "old")), "--strategy", "now")
	for _, name := range []string{"edge-1", "edge-2"} {
		c.startEnvoy(bootstrap.Options{Proxy: name, Fleet: "edge"})
	}
	testkit.Until(t, "both proxies have the site", func() bool {
		var status struct{ Proxies struct{ Synced int } }
		return get(fleet+"/status", &status) == nil && status.Proxies.Synced == 2
	})
	backend := httptest.NewServer(launch.UpstreamHandler("new"))
	defer backend.Close()
	address := backend.Listener.Addr().String()
	exposeOverHTTP(c, port, "shop.example.com", address)

	b := openConsole(t, c.nodes[0].URL()+"/#/default/fleets/edge")
	b.shows(".approval:has(button.main:enabled)", "^(?!.*(Warning|Probing)).*"+address)

	backend.Close()
	b.press("Approve")
	b.shows(".approval", "Nothing was changed, because a new backend has failed.*"+address+" refused the connection")

	b.does("leave the fleet", `location.hash = "#/default", ""`)
	b.shows(".approvals", "Revision 2 of fleet edge")
	b.intercept("hold the probe", `async (url, init) => {
		if (url.includes("probe=report")) {
			restore();
			await new Promise((resolve) => (window.releaseProbe = resolve));
		}
		return real(url, init);
	}`)
	b.press("Review")
	b.shows(".approval:has(button.main:disabled)", address+".*Probing the new backends")
	b.does("release the probe", `releaseProbe(), ""`)
	b.shows(".approval:has(button.main:enabled)", "Warning shop.example.com /: "+address+" refused the connection")
	b.accessible()
	b.picture("console-approval-probe")

	b.press("Approve") // the approver has now seen the warning
	testkit.Until(t, "the approval ends the first step", func() bool {
		var rollout struct{ Step int }
		return get(fleet+"/rollout", &rollout) == nil && rollout.Step == 2
	})
}
