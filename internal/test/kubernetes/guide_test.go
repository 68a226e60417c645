//go:build full

package kubernetes

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/internal/test/internal/emulator"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/namespace"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// guide is a reader of the Kubernetes guides, with an empty cluster that runs pods. The nodes, the
// controller and the Envoys start from their pods' specifications, so the controller has only the
// chart's RBAC.
type guide struct {
	// Cluster is nil on the real node.
	*emulator.Cluster

	t    *testing.T
	text string
	// dir is the reader's working directory, which has a link to deploy.
	dir string
	// issuers is the directory with the CAs that stand in for cert-manager's.
	issuers string
}

// openGuide runs the test again in its own namespaces, and starts a cluster there. It returns nil
// outside of them.
func openGuide(t *testing.T) *guide {
	if !namespace.Enter(t, func() error { return nil }, "ECP_BUILT=1", isolated+"=1") {
		return nil
	}
	g := newGuide(t)
	var err error
	g.Cluster, err = emulator.Start(t.Context(), emulator.Options{
		Tools: tools, Dir: t.TempDir(), CSI: g.issue, Crashed: func(err error) { t.Error(err) }, Logf: t.Logf,
	})
	if err != nil {
		t.Fatal(err)
	}
	server = &api{g.ControlPlane}
	t.Cleanup(g.close)
	silenceCurl(t)
	return g
}

func newGuide(t *testing.T) *guide {
	g := &guide{t: t, dir: t.TempDir(), issuers: t.TempDir()}
	root, err := filepath.Abs("../../..")
	if err := errors.Join(err, os.Symlink(filepath.Join(root, "deploy"), filepath.Join(g.dir, "deploy"))); err != nil {
		t.Fatal(err)
	}
	for _, page := range []string{"quickstart.md", "controller.md", "managed-proxies.md"} {
		text, err := os.ReadFile(filepath.Join(root, "docs", "kubernetes", page))
		if err != nil {
			t.Fatal(err)
		}
		g.text += string(text)
	}
	return g
}

func silenceCurl(t *testing.T) {
	// When curl retries, it prints a warning that looks like one of the API server's.
	shell(t, "printf 'silent\\nshow-error\\n' >$HOME/.curlrc")
}

func (g *guide) close() {
	if err := g.Close(); err != nil {
		g.t.Error(err)
	}
	if g.t.Failed() {
		for _, pod := range g.Cluster.Pods("") {
			g.t.Logf("%s:\n%s", pod.Name, pod.LogTail())
		}
	}
}

// checkPermissions checks that the API server has refused no request of the controller. Call it before
// uninstalling, which removes the permissions of running pods.
func (g *guide) checkPermissions() {
	for _, pod := range g.Pods(controller + "-") {
		if denied := regexp.MustCompile(`.*is forbidden: User.*`).FindString(pod.Log()); denied != "" {
			g.t.Errorf("the controller lacks a permission: %s", denied)
		}
	}
}

// installCRDs installs the CRDs in a file or directory.
func (g *guide) installCRDs(path string) {
	must(g.t, "kubectl", "apply", "--server-side", "-f", path)
	g.waitForCRDs()
}

func (g *guide) waitForCRDs() {
	if err := server.WaitForCRDs(g.t.Context()); err != nil {
		g.t.Fatal(err)
	}
}

// commands returns the first code block under a heading.
func (g *guide) commands(heading string) string {
	g.t.Helper()
	_, section, _ := strings.Cut(g.text, "# "+heading+"\n")
	parts := strings.SplitN(section, "```\n", 3)
	if len(parts) != 3 {
		g.t.Fatalf("the guide has no commands under %q", heading)
	}
	return parts[1]
}

// follow runs the first code block under a heading, and checks that it prints each of want. Only the
// download of the CRDs is replaced, and in the emulator `kubectl port-forward`.
func (g *guide) follow(heading string, want ...string) {
	g.t.Helper()
	crds := filepath.Join(tools.GatewayAPI, "standard")
	commands := regexp.MustCompile(`https://\S+/standard-install.yaml`).ReplaceAllLiteralString(g.commands(heading), crds)
	if forward := regexp.MustCompile(`kubectl .* port-forward service/envoy-control-api 8080 .*`); forward.MatchString(commands) {
		if g.onRealNode() {
			defer g.forwardAPI(plain) // unlike kubectl, it survives a restart of the nodes
			defer g.portForward(forward.FindString(commands))()
		} else {
			g.forwardAPI(plain)
		}
		commands = forward.ReplaceAllString(commands, "")
	}
	start := time.Now()
	out := g.shell(commands)
	g.t.Logf("%s, in %s:\n%s", heading, time.Since(start).Round(time.Second), out)
	for _, text := range want {
		if !strings.Contains(out, text) {
			g.t.Fatalf("the commands under %q did not print %q", heading, text)
		}
	}
}

// shell runs commands in the reader's shell, which keeps its variables.
func (g *guide) shell(commands string) string {
	g.t.Helper()
	return shell(g.t, "cd '"+g.dir+"'; touch .variables; source .variables; set -a\n"+commands+"\nexport -p >.variables")
}

// forwardAPI makes the REST API of the release in a namespace available on localhost.
func (g *guide) forwardAPI(ns string) {
	service := get[corev1.Service](g.t, "/api/v1/namespaces/"+ns+"/services/"+release+"-api")
	listener, err := net.Listen("tcp", "127.0.0.1:8080")
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { listener.Close() })
	dial := net.Dial
	if g.onRealNode() {
		dial = dialFromNode
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			if node, err := dial("tcp", net.JoinHostPort(service.Spec.ClusterIP, "8080")); err == nil {
				local.Pipe(client, node)
			} else {
				client.Close()
			}
		}
	}()
}

// wantResponse runs curl until its output, which is the body and the status code, ends with want.
func (g *guide) wantResponse(want string, args ...string) {
	g.t.Helper()
	testkit.Eventually(g.t, "curl "+strings.Join(args, " "), func() error {
		out, err := try(g.t, "curl", append(args, "--max-time", "30", "--write-out", "%{http_code}")...)
		if err == nil && strings.HasSuffix(out, want) {
			return nil
		}
		return fmt.Errorf("got %q, want %q", out, want)
	})
}

// wantHello waits until one proxy forwards a port and path, such as ":80/", to the application.
func (g *guide) wantHello(proxy startedPod, target string) {
	g.t.Helper()
	g.wantResponse(greeting+"200", "--header", "Host: "+helloHost, "http://"+proxy.IP+target)
}

// waitUntilDeleted waits until the pods have finished their graceful termination.
func (g *guide) waitUntilDeleted(pods []startedPod) {
	for _, pod := range pods {
		must(g.t, "kubectl", "-n", pod.Namespace, "wait", "--for=delete", "pod/"+pod.Name, "--timeout=3m")
	}
}

// serialNumbers returns those of the certificates that a pod's Envoy has loaded.
func (g *guide) serialNumbers(pod startedPod) string {
	out := pod.bash(g.t, `exec 3<>/dev/tcp/127.0.0.1/9901 &&
printf 'GET /certs HTTP/1.1\r\nHost: admin\r\nConnection: close\r\n\r\n' >&3 && grep serial_number <&3`)
	return strings.Join(regexp.MustCompile(`"serial_number": "\w+"`).FindAllString(out, -1), " ")
}
