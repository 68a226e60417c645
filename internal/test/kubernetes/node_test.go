//go:build full

package kubernetes

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/vishvananda/netns"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/org/envoy-control-plane/internal/test/internal/emulator"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// realNode is set in the environment by internal/test/node/run.sh.
const realNode = "ECP_REAL_NODE"

// TestRealNode runs its cases one after another on the node of internal/test/node. Each also works alone.
func TestRealNode(t *testing.T) {
	if os.Getenv(realNode) == "" {
		t.Skip("runs in make node-test")
	}
	connectToNode(t)
	shared := newGuide(t)
	for _, tag := range []string{"0.1.0", "v9"} {
		loadImage(t, "envoy-control-plane:"+tag, tools.Binaries)
	}
	loadImage(t, shell(t, `printf $(grep -o 'envoyproxy/envoy:.*' deploy/examples/kubernetes/quickstart.yaml)`), tools.Envoy)
	loadImage(t, "probe:test", "")
	for _, c := range []struct {
		name string
		run  func(*guide)
	}{
		{"policies", (*guide).enforcePolicies},
		{"guide", (*guide).quickStartAndClear},
		{"upgrade", (*guide).upgradeFromRelease},
		{"low-ports", (*guide).rejectLowPorts},
		{"old-envoy", (*guide).rejectOldEnvoy},
		{"suspended-envoy", (*guide).suspendEnvoy},
		{"restart", (*guide).restartProxies},
		{"pass-through", (*guide).passThrough},
		{"ingress", (*guide).migrateIngresses},
		{"scale", (*guide).scaleNodes},
		{"taints", (*guide).upgradeOnTaintedNode},
		{"rendered-chart", (*guide).applyRenderedChart},
		{"lost-quorum", (*guide).recoverQuorum},
		{"deleted-crd", (*guide).deleteGatewayAndCRD},
	} {
		passed := t.Run(c.name, func(t *testing.T) {
			g := *shared
			g.t = t
			defer g.describeFailure()
			c.run(&g)
		})
		if !passed {
			return // the cluster's state is unknown
		}
	}
}

func (g *guide) onRealNode() bool { return g.Cluster == nil }

// connectToNode uses the address and the certificate of internal/test/node/cluster.sh.
func connectToNode(t *testing.T) {
	const cert, key = "/run/node/cert.pem", "/run/node/key.pem"
	client, err := rest.HTTPClientFor(&rest.Config{TLSClientConfig: rest.TLSClientConfig{CAFile: cert, CertFile: cert, KeyFile: key}})
	if err != nil {
		t.Fatal(err)
	}
	server = &api{&emulator.ControlPlane{
		Kubernetes: &local.Kubernetes{URL: "https://192.0.2.2:6443", Client: client},
		Environment: []string{
			"PATH=" + tools.Binaries + ":" + os.Getenv("PATH"),
			"HOME=" + t.TempDir(), "XDG_CACHE_HOME=", "XDG_CONFIG_HOME=", "XDG_DATA_HOME=",
		},
	}}
	silenceCurl(t)
}

// dialFromNode connects from the node's network namespace. Like `kubectl port-forward`, such connections
// are exempt from network policies.
func dialFromNode(network, address string) (conn net.Conn, err error) {
	ns, err := netns.GetFromPath("/run/netns/node")
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the thread ends with the goroutine
		if err = netns.Set(ns); err == nil {
			conn, err = net.Dial(network, address)
		}
	}()
	<-done
	return conn, err
}

func loadImage(t *testing.T, name, source string) {
	must(t, "internal/test/node/image.sh", name, source)
}

func (g *guide) quickStartAndClear() {
	g.quickStart(policyCRDs(g.t))
	g.shell("kubectl delete secret/hello securitypolicy/hello httproute/first httproute/second\n" +
		"kubectl delete namespace shop " + plain + " --timeout=5m")
}

// portForward runs a `kubectl port-forward` command for port 8080 until stop is called.
func (g *guide) portForward(line string) (stop func()) {
	ctx, cancel := context.WithCancel(g.t.Context())
	cmd := command(ctx, "bash", "-c", "exec "+strings.TrimSuffix(line, "&"))
	if err := cmd.Start(); err != nil {
		g.t.Fatal(err)
	}
	testkit.Eventually(g.t, line, func() error {
		_, err := try(g.t, "bash", "-c", ": </dev/tcp/127.0.0.1/8080")
		return err
	})
	return func() {
		cancel()
		_ = cmd.Wait() // it was killed
	}
}

func (g *guide) describeFailure() {
	if g.t.Failed() {
		g.t.Log(shell(g.t, "kubectl get pods -A -o wide; kubectl events -A --types Warning | tail -n 30"))
	}
}

func realPods(t *testing.T, prefix string) (found []startedPod) {
	for _, pod := range get[corev1.PodList](t, "/api/v1/pods").Items {
		if strings.HasPrefix(pod.Name, prefix) && pod.Status.PodIP != "" {
			found = append(found, startedPod{&pod, realContainers{t, &pod}, pod.Status.PodIP})
		}
	}
	return found
}

type realContainers struct {
	t   *testing.T
	pod *corev1.Pod
}

func (c realContainers) Log() string {
	return must(c.t, "kubectl", "-n", c.pod.Namespace, "logs", c.pod.Name, "--all-containers")
}

func (c realContainers) Volume(name string) string {
	return filepath.Join("/var/lib/kubelet/pods", string(c.pod.UID), "volumes/kubernetes.io~empty-dir", name)
}

func (c realContainers) bash(t *testing.T, script string) string {
	return must(t, "kubectl", "-n", c.pod.Namespace, "exec", c.pod.Name, "--", "bash", "-c", script)
}
