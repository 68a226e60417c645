//go:build full

package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/pki"
	"github.com/org/envoy-control-plane/deploy/local"
	"github.com/org/envoy-control-plane/deploy/namespace"
	"github.com/org/envoy-control-plane/deploy/testkit"
)

const (
	greeting = "Hello from Kubernetes\n"
	// nodesURL stands in for "kubectl port-forward", which needs a real kubelet.
	nodesURL = "http://$(kubectl -n envoy-control get service envoy-control-api -o jsonpath='{.spec.clusterIP}'):8080"
)

// TestGatewayGuide runs the code blocks of docs/kubernetes.md. The nodes, the controller and the
// Envoys are started from their pods' specifications, so the controller has only the chart's RBAC.
func TestGatewayGuide(t *testing.T) {
	t.Parallel()
	g := openGuide(t)
	if g == nil {
		return
	}
	g.follow("Prepare the cluster")
	g.follow("Install the control plane and a Gateway")
	g.routeRequest()
	g.wantOutput("Use ecpctl", "envoy-control.public", "HTTPRoute/default/hello")
	g.checkToken()
	g.checkMetrics()

	stop := sendRequests(t)
	old := append(g.started("public-envoy-"), g.started("hello-")...)
	g.follow("Update the proxies")
	shell(t, "kubectl rollout restart deployment hello && kubectl rollout status deployment hello")
	for _, pod := range old {
		must(t, "kubectl", "-n", pod.Namespace, "wait", "--for=delete", "pod/"+pod.Name, "--timeout=3m")
	}
	stop()
	g.checkPermissions()

	g.follow("Uninstall")
	testkit.Until(t, "the Gateway's Service is deleted", func() bool {
		return must(t, "kubectl", "-n", plain, "get", "service", "public-envoy", "--ignore-not-found") == ""
	})
}

// TestGatewayGuideWithMTLS follows the guide's variant with certificates, and renews them.
func TestGatewayGuideWithMTLS(t *testing.T) {
	t.Parallel()
	g := openGuide(t)
	if g == nil {
		return
	}
	g.follow("Prepare the cluster")
	g.installCertManager()
	g.follow("Enable mTLS")
	g.routeRequest()

	for _, pod := range g.started("public-envoy-") {
		before := pod.serialNumbers(t)
		if err := pod.createVolumes(t.Context()); err != nil {
			t.Fatal(err)
		}
		testkit.Until(t, pod.Name+" loads its renewed certificate", func() bool { return pod.serialNumbers(t) != before })
	}
}

// guide is a reader of docs/kubernetes.md, with an empty Kubernetes cluster that runs pods.
type guide struct {
	*podRuntime

	t    *testing.T
	text string
}

// openGuide runs the test again in its own namespaces, where TestMain starts another Kubernetes
// cluster. It returns nil outside of them.
func openGuide(t *testing.T) *guide {
	bin, binErr := local.Binaries(t.Context())
	envoy, envoyErr := local.FindEnvoy()
	if !namespace.Enter(t, func() error { return errors.Join(binErr, envoyErr) }, "ECP_BUILT=1", isolated+"=1") {
		return nil
	}
	text, textErr := os.ReadFile("../../../docs/kubernetes.md")
	network, networkErr := newNetwork()
	if err := errors.Join(binErr, envoyErr, textErr, networkErr); err != nil {
		t.Fatal(err)
	}
	g := &guide{t: t, text: string(text), podRuntime: &podRuntime{
		network: network, dir: scratchMount(t), authorities: t.TempDir(), pods: map[types.UID]*sandbox{},
		programs: map[string]string{
			"/envoy": envoy, "/ecpctl": filepath.Join(bin, "ecpctl"), "/envoy-control-plane": filepath.Join(bin, "envoy-control-plane"),
		},
		fail: func(err error) {
			if t.Context().Err() == nil {
				t.Error(err)
			}
		},
	}}
	tools.environment[0] += ":" + bin // PATH
	node.mu.Lock()
	node.runtime = g.podRuntime
	node.mu.Unlock()
	go func() { g.fail(network.run(t.Context())) }()
	t.Cleanup(g.printLogs)
	return g
}

// scratchMount returns a directory in which the test can mount others. It is never deleted
// recursively, which would follow those mounts.
func scratchMount(t *testing.T) string {
	dir, err := os.MkdirTemp("", "ecp-pods-") //nolint:usetesting // see above
	if err == nil {
		err = unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=0755")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(unix.Unmount(dir, unix.MNT_DETACH), os.Remove(dir)); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func (g *guide) checkPermissions() {
	for _, pod := range g.started(release + "-gateway-controller-") {
		if denied := regexp.MustCompile(`.*is forbidden: User.*`).FindString(pod.log()); denied != "" {
			g.t.Errorf("the controller lacks a permission: %s", denied)
		}
	}
}

func (g *guide) printLogs() {
	if g.t.Failed() {
		for _, pod := range g.started("") {
			g.t.Logf("%s:\n%s", pod.Name, pod.logTail())
		}
	}
}

// follow runs the first code block under a heading, and returns its output.
func (g *guide) follow(heading string) string {
	g.t.Helper()
	_, section, _ := strings.Cut(g.text, "# "+heading+"\n")
	parts := strings.SplitN(section, "```\n", 3)
	if len(parts) != 3 {
		g.t.Fatalf("the guide has no commands under %q", heading)
	}
	commands := regexp.MustCompile(`https://\S+/standard-install.yaml`).ReplaceAllLiteralString(parts[1], tools.gatewayAPI)
	commands = regexp.MustCompile(`kubectl .* port-forward .*`).ReplaceAllLiteralString(commands, "export ECP_SERVER="+nodesURL)
	start := time.Now()
	out := shell(g.t, commands)
	g.t.Logf("%s, in %s:\n%s", heading, time.Since(start).Round(time.Second), out)
	return out
}

func (g *guide) wantOutput(heading string, want ...string) {
	g.t.Helper()
	out := g.follow(heading)
	for _, text := range want {
		if !strings.Contains(out, text) {
			g.t.Fatalf("the commands under %q did not print %q", heading, text)
		}
	}
}

// routeRequest gets a response from one proxy, and then waits until all of them serve the route.
func (g *guide) routeRequest() {
	g.wantOutput("Route a request", greeting)
	must(g.t, "kubectl", "-n", plain, "rollout", "status", "deployment", "public-envoy", "--timeout=3m")
	must(g.t, "kubectl", "wait", "httproute/hello", "--timeout=3m", `--for=jsonpath={.status.parents[0].conditions[?(@.type=="Accepted")].status}=True`)
}

// checkToken checks that the controller's token is valid only for its tenant.
func (g *guide) checkToken() {
	t := g.t
	token, err := os.ReadFile(filepath.Join(g.started(release + "-gateway-controller-")[0].volume("token"), "token"))
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.New(client.Options{Servers: []string{shell(t, "printf %s "+nodesURL)}, Token: strings.TrimSpace(string(token))})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	tenants, err := client.Collect(c.Tenants(t.Context()))
	if err != nil || len(tenants) != 1 || tenants[0].Name != "kubernetes" {
		t.Errorf("the controller can see the tenants %v: %v", tenants, err)
	}
}

// checkMetrics checks that the controller has the series of the sample that the alerts are tested with.
func (g *guide) checkMetrics() {
	sample, err := os.ReadFile("../../monitoring/samples/controller.prom")
	if err != nil {
		g.t.Fatal(err)
	}
	var metrics strings.Builder
	for _, pod := range g.started(release + "-gateway-controller-") {
		metrics.WriteString(must(g.t, "curl", "--silent", "--fail", "http://"+pod.ip+":8081/metrics"))
	}
	for line := range strings.Lines(string(sample)) {
		if series, _, _ := strings.Cut(line, " "); series != "#" && !strings.Contains(metrics.String(), "\n"+series+" ") {
			g.t.Errorf("the controller has no series %s", series)
		}
	}
}

// installCertManager registers cert-manager's kinds, without schemas, and creates the Secrets of the
// CAs in deploy/cert-manager.
func (g *guide) installCertManager() {
	t := g.t
	for _, k := range []struct{ group, version, kind, plural, scope string }{
		{"cert-manager.io", "v1", "Issuer", "issuers", "Namespaced"},
		{"cert-manager.io", "v1", "Certificate", "certificates", "Namespaced"},
		{"policy.cert-manager.io", "v1alpha1", "CertificateRequestPolicy", "certificaterequestpolicies", "Cluster"},
	} {
		definition := fmt.Sprintf(`{"metadata": {"name": "%[4]s.%[1]s"}, "spec": {"group": %[1]q, "scope": %[5]q,
			"names": {"kind": %[3]q, "plural": %[4]q}, "versions": [{"name": %[2]q, "served": true, "storage": true,
			"schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}`,
			k.group, k.version, k.kind, k.plural, k.scope)
		const path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
		if err := server.do(t.Context(), request{method: http.MethodPost, path: path, body: json.RawMessage(definition)}, nil); err != nil {
			t.Fatal(err)
		}
	}
	must(t, "kubectl", "wait", "--for=condition=Established", "crd", "--all", "--timeout=3m")
	if err := pki.Init(g.authorities, pki.DefaultTrustDomain); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{pki.Nodes, pki.Proxies} {
		must(t, "kubectl", "-n", plain, "create", "secret", "generic", release+"-"+name, "--from-file=ca.crt="+filepath.Join(g.authorities, name+".crt"))
	}
}

// serialNumbers returns those of the certificates that the pod's Envoy has loaded.
func (s *sandbox) serialNumbers(t *testing.T) string {
	var out []byte
	if err := s.host.Do(func() (err error) {
		out, err = command(t.Context(), "curl", "--silent", "--fail", "http://127.0.0.1:9901/certs").Output()
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return strings.Join(regexp.MustCompile(`"serial_number": "\w+"`).FindAllString(string(out), -1), " ")
}

// sendRequests sends requests to the Gateway's load balancer, over new and over reused connections,
// until stop is called. They are POSTs, which Go's client does not retry.
func sendRequests(t *testing.T) (stop func()) {
	service := get[corev1.Service](t, "/api/v1/namespaces/"+plain+"/services/public-envoy")
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var sent atomic.Int64
	for _, reuse := range []bool{false, true, true, true} {
		c := &http.Client{Transport: &http.Transport{DisableKeepAlives: !reuse}}
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				if err := greet(ctx, c, service.Status.LoadBalancer.Ingress[0].IP); err != nil && ctx.Err() == nil {
					t.Errorf("request %d (connection reuse: %t): %v", sent.Load(), reuse, err)
					return
				}
				sent.Add(1)
			}
		})
	}
	stop = sync.OnceFunc(func() {
		cancel()
		clients.Wait()
		t.Logf("sent %d requests", sent.Load())
	})
	t.Cleanup(stop)
	return stop
}

func greet(ctx context.Context, c *http.Client, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address, http.NoBody)
	if err != nil {
		return err
	}
	req.Host = "hello.example.com"
	res, err := c.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if body, err := io.ReadAll(res.Body); err != nil || string(body) != greeting {
		return errors.Join(fmt.Errorf("%s: %s", res.Status, body), err)
	}
	return nil
}
