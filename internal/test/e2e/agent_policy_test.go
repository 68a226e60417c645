//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestRestartKeepsAccessRules restarts a machine, with and without its node, while a rollout protects
// a route that the stable revision leaves open.
func TestRestartKeepsAccessRules(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	const route = `
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: wiki, labels: {access: %s}}
spec:
  parentRefs: [{name: empty}]
  rules: [{backendRefs: [{group: ecp.internal, kind: Cluster, name: shop}]}]`
	m.apply(emptyGateway(9876) + fmt.Sprintf(route, "open") + `
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: staff}
spec:
  targetSelectors: [{kind: HTTPRoute, matchLabels: {access: staff}}]
  authorization: {defaultAction: Deny}`)
	status := func() int {
		response, err := shopClient(false, false).Get("http://127.0.0.1:9876/")
		if err != nil {
			return 0
		}
		response.Body.Close()
		return response.StatusCode
	}
	stable := m.join(m.newest).Facts.Cache.Revision
	testkit.Until(t, "the route is open", func() bool { return status() == http.StatusOK })

	// Only the route changes.
	noticed := func() int { return strings.Count(readText(t, m.agent.LogFile()), "Envoy has new listeners or routes") }
	before := noticed()
	m.applyUnstable(fmt.Sprintf(route, "staff"))
	testkit.Until(t, "the route is protected", func() bool { return status() == http.StatusForbidden })
	start := time.Now()
	m.await("the revision is cached", func(s shopStatus) bool { return s.Facts.Cache != nil && s.Facts.Cache.Revision > stable })
	t.Logf("the cache lacked the revision for %s", time.Since(start).Round(time.Millisecond))
	testkit.Until(t, "the agent notices the change without a periodic sync", func() bool { return noticed() > before })

	restart := func(situation string, meanwhile func()) shopEnvoy {
		m.reboot(meanwhile)
		testkit.Until(t, "the route is protected "+situation, func() bool {
			got := status()
			if got == http.StatusOK {
				t.Fatalf("a request reached the backend %s", situation)
			}
			return got == http.StatusForbidden
		})
		return m.await("Envoy is live", shopStatus.live).envoy("active")
	}
	// The stable revision would last too briefly for the requests to notice it.
	if n := restart("after a restart", func() {}).stat(t, "rds.gateway.*config_reload$"); n != 1 {
		t.Errorf("Envoy has loaded %d versions of the routes", n)
	}
	restart("after a cold start", m.node.Kill)
}
