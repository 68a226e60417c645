//go:build full

package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	// proxies is the name of the objects that the controller creates for the Gateway "public".
	proxies    = "public-ecp"
	controller = release + "-gateway-controller"
)

// TestQuickStart follows docs/kubernetes/quickstart.md from an empty cluster to HTTPS, and then operates the
// Gateway under load.
func TestQuickStart(t *testing.T) {
	t.Parallel()
	crds := policyCRDs(t)
	if g := openGuide(t); g != nil {
		g.quickStart(crds)
	}
}

// policyCRDs returns the directory of Envoy Gateway's CRDs, which it may have to download.
func policyCRDs(t *testing.T) string {
	paths, err := local.Make(t.Context(), "policy-crds")
	if err != nil {
		t.Fatal(err)
	}
	return paths[0]
}

func (g *guide) quickStart(policyCRDs string) {
	t := g.t
	if n := strings.Count(strings.ReplaceAll(g.commands("Serve HTTPS"), "\\\n", ""), "\n"); n != 5 {
		t.Errorf("the guide needs %d commands to serve HTTPS, want 5", n)
	}
	must(t, "kubectl", "create", "namespace", plain)
	must(t, "kubectl", "label", "namespace", plain, "default", "pod-security.kubernetes.io/enforce=restricted")
	g.follow("Quick start")
	g.follow("Serve HTTPS")
	g.follow("Send a request", greeting)
	must(t, "kubectl", "rollout", "status", "deployment", proxies, "--timeout=3m")
	for _, pod := range g.proxyPods() {
		g.wantHello(pod, ":80/")
	}
	address := g.shell(`printf $ADDRESS`)

	stop := sendRequests(t, "https://"+address, g.trustHello())
	old := g.scaleAndRestart()
	current := g.proxyPods()
	g.addGateway()
	g.follow("Use ecpctl", "default.public", helloHost)
	g.checkTelemetry(address)
	g.checkToken()
	g.checkMetrics()
	g.upgrade()
	g.addListener(address)
	g.replaceCertificate()
	g.waitUntilDeleted(old)
	stop()

	deployment := get[appsv1.Deployment](t, "/apis/apps/v1/namespaces/default/deployments/"+proxies)
	same := func(a, b startedPod) bool { return a.UID == b.UID }
	if now := g.proxyPods(); *deployment.Spec.Replicas != 5 || len(now) != 5 || !maps.EqualFunc(now, current, same) {
		t.Errorf("the Deployment asks for %d pods and has %v, want the five pods %v",
			*deployment.Spec.Replicas, slices.Sorted(maps.Keys(now)), slices.Sorted(maps.Keys(current)))
	}

	g.installCRDs(filepath.Join(policyCRDs, "gateway.envoyproxy.io_securitypolicies.yaml"))
	g.follow("Protect a route")
	g.wantResponse("403", "--header", "Host: "+helloHost, "http://"+address)
	g.checkPermissions()

	g.follow("Uninstall")
	testkit.Eventually(t, "the Gateways' objects are deleted", func() error {
		const kinds = "services,deployments,poddisruptionbudgets,serviceaccounts,secrets"
		left := must(t, "kubectl", "get", kinds, "--all-namespaces", "-o", "name")
		if strings.Contains(left, "/public-") || strings.Contains(left, "/shop-") {
			return fmt.Errorf("these remain:\n%s", left)
		}
		return nil
	})
}

// trustHello returns a configuration that accepts only the certificate that the reader has created.
func (g *guide) trustHello() *tls.Config {
	roots := x509.NewCertPool()
	if text, err := os.ReadFile(filepath.Join(g.dir, "hello.pem")); err != nil || !roots.AppendCertsFromPEM(text) {
		g.t.Fatalf("cannot read hello.pem: %v", err)
	}
	return &tls.Config{RootCAs: roots, ServerName: helloHost}
}

// proxyPods returns the Gateway's pods that are not terminating, by name.
func (g *guide) proxyPods() map[string]startedPod {
	found := map[string]startedPod{}
	current := pods(g.t, "default")
	for _, pod := range g.Pods(proxies + "-") {
		if now, ok := current[pod.Name]; ok && now.DeletionTimestamp == nil {
			found[pod.Name] = pod
		}
	}
	return found
}

// scaleAndRestart replaces the proxies, and scales them to five. It returns the previous pods, which
// may still be draining.
func (g *guide) scaleAndRestart() []startedPod {
	old := g.Pods(proxies + "-")
	g.follow("Scale and restart")
	if n := len(g.proxyPods()); n != 3 {
		g.t.Errorf("the restart left %d pods, want 3", n)
	}
	must(g.t, "kubectl", "scale", "deployment", proxies, "--replicas=5")
	// On a saturated machine, removing an endpoint can take longer than the application's preStop sleep.
	if short.Soaking() {
		old = append(old, g.Pods("hello-")...)
		must(g.t, "kubectl", "rollout", "restart", "deployment", "hello")
	}
	must(g.t, "kubectl", "rollout", "status", "deployment", proxies, "hello", "--timeout=3m")
	return old
}

// addGateway checks that a Gateway in another namespace gets proxies that serve its listener.
func (g *guide) addGateway() {
	g.follow("Add a Gateway")
	// The server warns if a pod violates the standard, and a warning fails the test.
	must(g.t, "kubectl", "label", "namespace", "shop", "pod-security.kubernetes.io/enforce=restricted")
	address := must(g.t, "kubectl", "-n", "shop", "get", "gateway", "shop", "-o", "jsonpath={.status.addresses[0].value}")
	g.wantResponse("404", "http://"+address)
}

// checkTelemetry checks that the proxies report their traffic and their failed requests, over mTLS.
func (g *guide) checkTelemetry(address string) {
	for words, want := range map[string]string{
		"sites -o json": `"requests": [1-9]`, "top": `gateway/default/hello/80/http`, "logs": `404 .*/missing`,
		"proxies list -o json": `"certificate_expiry"`,
	} {
		testkit.Eventually(g.t, "ecpctl "+words, func() error {
			g.wantResponse("404", "http://"+address+"/missing")
			if out := g.shell("ecpctl " + words + " --fleet default.public"); !regexp.MustCompile(want).MatchString(out) {
				return fmt.Errorf("the output does not match %s:\n%s", want, out)
			}
			return nil
		})
	}
}

// checkToken checks that the controller's token is valid only for its tenant.
func (g *guide) checkToken() {
	token := filepath.Join(g.Pods(controller + "-")[0].Volume("token"), "token")
	if out := g.shell("ECP_TOKEN=$(cat " + token + ") ecpctl get tenants -o json"); strings.Count(out, `"name"`) != 1 || !strings.Contains(out, `"kubernetes"`) {
		g.t.Errorf("the controller can see these tenants:\n%s", out)
	}
}

// checkMetrics checks that the controller has the series of the sample that the alerts are tested with.
func (g *guide) checkMetrics() {
	sample, err := os.ReadFile("../monitoring/testdata/samples/controller.prom")
	if err != nil {
		g.t.Fatal(err)
	}
	curl := []string{"curl", "--fail", "--silent", "--show-error"}
	if g.onRealNode() { // the network policy admits only Prometheus
		curl = append([]string{"kubectl"}, g.startScraper().exec(curl...)...)
	}
	testkit.Eventually(g.t, "the controller's metrics", func() error {
		var metrics strings.Builder
		for _, pod := range g.Pods(controller + "-") {
			out, err := try(g.t, curl[0], append(curl[1:], "http://"+pod.IP+":8081/metrics")...)
			if err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			metrics.WriteString(out)
		}
		for line := range strings.Lines(string(sample)) {
			if series, _, _ := strings.Cut(line, " "); series != "#" && !strings.Contains(metrics.String(), "\n"+series+" ") {
				return fmt.Errorf("there is no series %s", series)
			}
		}
		return nil
	})
}

// upgrade gives the controller another image. In make soak, Helm upgrades the nodes too.
func (g *guide) upgrade() {
	old := g.Pods(controller + "-")
	if short.Soaking() {
		g.shell("helm -n " + plain + " upgrade " + release + " deploy/helm/envoy-control --reuse-values --set image.tag=v9 --wait")
	} else {
		must(g.t, "kubectl", "-n", plain, "set", "image", "deployment/"+controller, "*=envoy-control-plane:v9")
	}
	g.waitUntilDeleted(old)
}

// addListener adds a listener and a route for it, which the load balancer must serve too.
func (g *guide) addListener(address string) {
	must(g.t, "kubectl", "patch", "gateway", "public", "--type=json", "--patch",
		`[{"op": "add", "path": "/spec/listeners/-", "value": {"name": "extra", "protocol": "HTTP", "port": 8080}}]`)
	g.addRoute("first")
	g.wantResponse(greeting+"200", "http://"+address+":8080/first")
}

// addRoute checks that a new route reaches every proxy.
func (g *guide) addRoute(name string) {
	g.createRoute(name, "extra")
	for _, pod := range g.proxyPods() {
		g.wantResponse(greeting+"200", "http://"+pod.IP+":8080/"+name)
	}
}

// createRoute routes the path /NAME of a listener to the application.
func (g *guide) createRoute(name, listener string) {
	g.shell(fmt.Sprintf(`kubectl create -f - <<EOF
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: %[1]s}
spec:
  parentRefs: [{name: public, sectionName: %[2]s}]
  rules: [{matches: [{path: {value: /%[1]s}}], backendRefs: [{name: hello, port: 80}]}]
EOF`, name, listener))
}

// replaceCertificate checks that the running proxies load a new certificate. With the old one revoked,
// a new route can reach them only if the nodes accept the new one.
func (g *guide) replaceCertificate() {
	before := map[startedPod]string{}
	for _, pod := range g.proxyPods() {
		before[pod] = g.serialNumbers(pod)
	}
	g.follow("Revoke the proxies' certificate")
	for pod, serials := range before {
		testkit.Until(g.t, pod.Name+" loads the new certificate", func() bool { return g.serialNumbers(pod) != serials })
	}
	g.addRoute("second")
}
