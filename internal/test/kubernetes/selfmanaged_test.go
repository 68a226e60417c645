//go:build full

package kubernetes

import (
	"path/filepath"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestSelfManagedProxies follows docs/kubernetes/managed-proxies.md, and updates the proxies under load.
func TestSelfManagedProxies(t *testing.T) {
	short.Soak(t)
	g := openGuide(t)
	if g == nil {
		return
	}
	g.follow("Prepare the cluster")
	g.follow("Install the control plane and a Gateway")
	g.routeRequest()

	stop := sendRequests(t, g.shell(`printf http://$ADDRESS`), nil)
	old := g.Pods("public-envoy-")
	g.follow("Update the proxies")
	g.waitUntilDeleted(old)
	stop()
	g.checkPermissions()

	g.follow("Remove the example")
	must(t, "kubectl", "-n", plain, "wait", "--for=delete", "service/public-envoy", "--timeout=3m")
}

// TestSelfManagedProxiesWithCertManager follows the variant with cert-manager, and renews the
// proxies' certificates.
func TestSelfManagedProxiesWithCertManager(t *testing.T) {
	t.Parallel()
	g := openGuide(t)
	if g == nil {
		return
	}
	g.follow("Prepare the cluster")
	g.installCertManager()
	g.follow("Enable mTLS")
	g.routeRequest()

	for _, pod := range g.Pods("public-envoy-") {
		before := g.serialNumbers(pod)
		if err := g.Pod(pod.Namespace, pod.Name).RenewCSIVolumes(); err != nil {
			t.Fatal(err)
		}
		testkit.Until(t, pod.Name+" loads its renewed certificate", func() bool { return g.serialNumbers(pod) != before })
	}
	g.checkPermissions()
}

// TestSelfManagedProxiesBecomeManaged follows the variant with generated keys, and then hands the
// proxies over to the controller under load.
func TestSelfManagedProxiesBecomeManaged(t *testing.T) {
	short.Soak(t)
	g := openGuide(t)
	if g == nil {
		return
	}
	g.installCRDs(filepath.Join(tools.GatewayAPI, "standard"))
	g.follow("mTLS without cert-manager")
	g.routeRequest()

	stop := sendRequests(t, g.shell(`printf http://$ADDRESS`), nil)
	old := g.Pods("public-envoy-")
	g.follow("Move to managed proxies")
	g.waitUntilDeleted(old)
	stop()
	g.checkPermissions()
}

// routeRequest gets a response from one proxy, and then waits until all of them serve the route.
func (g *guide) routeRequest() {
	g.follow("Route a request", greeting)
	must(g.t, "kubectl", "-n", plain, "rollout", "status", "deployment", "public-envoy", "--timeout=3m")
	for _, pod := range g.Pods("public-envoy-") {
		g.wantHello(pod, ":8080/")
	}
}
