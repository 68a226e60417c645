package conformance

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/org/envoy-control-plane/cmd/pki"
	"github.com/org/envoy-control-plane/deploy/bootstrap"
	"github.com/org/envoy-control-plane/deploy/local"
	"github.com/org/envoy-control-plane/deploy/testkit"
)

const (
	tenant = "kubernetes"
	// fleetAnnotation marks the Service that the controller creates for a Gateway.
	fleetAnnotation = "ecp.internal/fleet"
	// validity is the lifetime of tokens and proxy certificates.
	validity = 24 * time.Hour
)

// nodes is a cluster that requires tokens from API clients and certificates from proxies.
type nodes struct {
	urls, xds []string
	// pki is the directory of the CAs. tokenFile holds the controller's token.
	pki, tokenFile string
}

// startNodes starts three nodes, and creates the controller's tenant and token.
func startNodes(t *testing.T) *nodes {
	dir := filepath.Join(paths.Run, "nodes")
	n := &nodes{pki: filepath.Join(dir, "pki"), tokenFile: filepath.Join(dir, "controller-token")}
	require.NoError(t, pki.Init(n.pki, "ecp.internal"))
	key := func(name string) string {
		return writeFile(t, filepath.Join(dir, name), base64.StdEncoding.EncodeToString([]byte(rand.Text() + rand.Text())[:32]))
	}
	jwtSecret := key("jwt-secret")
	args := []string{
		"--pki-dir", n.pki, "--peer-tls", "only", "--xds-tls", "only", "--jwt-secret-file", jwtSecret,
		"--gossip-key-file", key("gossip-key"), "--secrets-key-file", key("secrets-key"),
	}
	address := func(port int) string { return net.JoinHostPort(hostAddress, strconv.Itoa(port)) }
	ports := []local.Ports{local.PortsAt(100), local.PortsAt(200), local.PortsAt(300)}
	var join []string
	for _, p := range ports {
		join = append(join, address(p.Gossip))
		n.urls, n.xds = append(n.urls, "https://"+address(p.HTTP)), append(n.xds, address(p.XDS))
	}
	for i, p := range ports {
		id := "node-" + strconv.Itoa(i)
		_, err := local.StartNode(local.NodeOptions{
			Bin: filepath.Join(paths.Binaries, "envoy-control-plane"), ID: id, Dir: filepath.Join(dir, id),
			Host: hostAddress, Ports: p, Join: join, Expect: len(ports), Args: args,
		})
		require.NoError(t, err)
	}

	adminToken := filepath.Join(dir, "admin-token")
	ecpctl := func(args ...string) {
		testkit.Eventually(t, "ecpctl", func() error {
			_, err := output(t.Context(), filepath.Join(paths.Binaries, "ecpctl"), append(args, n.clientFlags()...)...)
			return err
		})
	}
	ecpctl("token", "create", "--secret-file", jwtSecret, "--subject", "admin", "--role", "admin", "--to", adminToken)
	ecpctl("create", "tenant", tenant, "--token-file", adminToken)
	ecpctl("token", "create", "--tenant", tenant, "--subject", "controller", "--role", "operator",
		"--ttl", validity.String(), "--to", n.tokenFile, "--token-file", adminToken)
	return n
}

// clientFlags tells ecpctl and the controller how to reach the nodes.
func (n *nodes) clientFlags() []string {
	return []string{"--server", strings.Join(n.urls, ","), "--ca", filepath.Join(n.pki, "nodes.crt")}
}

// startController starts the shipped controller with the chart's ServiceAccount and permissions.
func startController(t *testing.T, k *kube, n *nodes) *local.Process {
	dir := filepath.Join(paths.Run, "controller")
	const ns, account, health = "envoy-control", "envoy-control-gateway-controller", "127.0.0.1:8081"
	rbac, err := output(t.Context(), paths.Helm, "template", "envoy-control", "deploy/helm/envoy-control", "--namespace", ns,
		"--kube-version", "1.34", "--set", "gatewayController.enabled=true", "--show-only", "templates/gateway-controller-rbac.yaml")
	require.NoError(t, err)
	kubectl(t, "create", "namespace", ns)
	kubectl(t, "create", "--filename", writeFile(t, filepath.Join(dir, "rbac.yaml"), rbac))
	token := kubectl(t, "create", "token", account, "--namespace", ns, "--duration", validity.String())

	process, err := local.StartProgram(t.Context(), local.ProgramOptions{
		Path: filepath.Join(paths.Binaries, "envoy-control-plane"), Dir: dir, Ready: local.Answers("http://" + health + "/readyz"),
		Args: append([]string{
			"gateway-controller", "--tenant", tenant, "--token-file", n.tokenFile,
			"--kubeconfig", writeFile(t, filepath.Join(dir, "kubeconfig"), k.server.Config(token)),
			"--lease", ns + "/" + account, "--health-address", health, "--log-level", "debug",
		}, n.clientFlags()...),
	})
	require.NoError(t, err)
	return process
}

// deployProxies does what the controller leaves to its users: it creates an Envoy pod for each
// Gateway's Service. The pod gets the Service's labels and annotations, which include those of the
// Gateway's spec.infrastructure, and is deleted with the Service.
func deployProxies(t *testing.T, k *kube, n *nodes) {
	deployed := map[string]bool{}
	reconcile(t, k, "services", func(ctx context.Context, _ string, service *corev1.Service) error {
		if service == nil || service.Annotations[fleetAnnotation] == "" || deployed[string(service.UID)] {
			return nil
		}
		fleet, proxy := service.Annotations[fleetAnnotation], service.Name+"-"+string(service.UID[:8])
		material, err := pki.ForProxy(n.pki, tenant, fleet, proxy, validity)
		if err != nil {
			return err
		}
		options := bootstrap.Options{Proxy: proxy, Tenant: tenant, Fleet: fleet, XDS: n.xds}
		file, err := bootstrap.Write(filepath.Join(paths.Run, "bootstraps", proxy), options, *material)
		if err != nil {
			return err
		}
		_, err = k.CoreV1().Pods(service.Namespace).Create(ctx, &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{
				Name: proxy, Labels: service.Labels, Annotations: service.Annotations,
				OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Service", Name: service.Name, UID: service.UID}},
			},
			Spec: corev1.PodSpec{Containers: []corev1.Container{{
				Name: "envoy", Image: "envoyproxy/envoy",
				Args: []string{"--config-path", file, "--concurrency", "1", "--disable-hot-restart"},
			}}},
		}, metav1.CreateOptions{})
		deployed[string(service.UID)] = err == nil
		return client.IgnoreAlreadyExists(err)
	})
}
