package e2e

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// kubernetesDirectory is a copy of testdata/k8s that uses free ports.
type kubernetesDirectory struct {
	t    *testing.T
	dir  string
	port int
}

func newKubernetesDirectory(t *testing.T) *kubernetesDirectory {
	t.Helper()
	k := &kubernetesDirectory{t: t, dir: t.TempDir(), port: freePorts(t, 1)[0]}
	if err := os.CopyFS(k.dir, os.DirFS("testdata/k8s")); err != nil {
		t.Fatal(err)
	}
	k.replace("infra/gateways.yaml", "10180", strconv.Itoa(k.port))
	k.replace("shop/app.yaml", "10080", strconv.Itoa(startUpstream(t, "web")))
	return k
}

// replace replaces the first occurrence of a text in a file.
func (k *kubernetesDirectory) replace(file, from, to string) {
	k.t.Helper()
	path := filepath.Join(k.dir, file)
	text := strings.Replace(readText(k.t, path), from, to, 1)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		k.t.Fatal(err)
	}
}

// args returns the command line for apply or diff.
func (k *kubernetesDirectory) args(command string, more ...string) []string {
	return append([]string{command, "-R", "-f", k.dir, "--fleet", "edge", "--gateway", "infra/public"}, more...)
}

// serves waits until a path is answered with a status.
func (k *kubernetesDirectory) serves(path string, want int) {
	k.t.Helper()
	testkit.Eventually(k.t, fmt.Sprintf("%s answers %d", path, want), func() error {
		if status, body, err := request(k.port, path); err != nil || status != want {
			return fmt.Errorf("%d %s: %w", status, body, err)
		}
		return nil
	})
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func outputHas(t *testing.T, output string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			t.Errorf("the output has no %q:\n%s", text, output)
		}
	}
}

// TestKubernetesDirectory takes a directory that was written for a cluster through apply, diff,
// prune and rollback.
func TestKubernetesDirectory(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t))
	k, tlsPort := newKubernetesDirectory(t), freePorts(t, 1)[0]
	cert, key := certificate(t, "shop")
	k.replace("infra/gateways.yaml", "  listeners:\n", fmt.Sprintf(
		"  listeners:\n    - {name: https, protocol: HTTPS, port: %d, tls: {certificateRefs: [{name: shop}]}}\n", tlsPort))
	k.replace("infra/gateways.yaml", "---\n", fmt.Sprintf("---\n{apiVersion: v1, kind: Secret, type: kubernetes.io/tls,\n"+
		"metadata: {name: shop, namespace: infra}, data: {tls.crt: %s}, stringData: {tls.key: %q}}\n---\n",
		base64.StdEncoding.EncodeToString([]byte(readText(t, cert))), readText(t, key)))

	outputHas(t, c.ecpctl(1, "", "apply", "-R", "-f", "testdata/k8s", "--fleet", "edge"), "use --gateway")
	outputHas(t, c.ecpctl(0, "", k.args("apply", "--strict")...), "secret infra/shop put", "HTTPRoute/shop/cart", "Deployment (1)")
	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge"})
	k.serves("/cart", http.StatusOK)
	k.serves("/catalog", http.StatusOK)
	k.serves("/admin", http.StatusNotFound)
	testkit.Eventually(t, "the listener has its certificate", func() error { return shows(tlsPort, "shop") })
	c.ecpctl(0, "", k.args("diff", "--prune", "--exit-code")...)

	k.replace("shop/routes.yaml", "parentRefs: [{name: public", "parentRefs: [{name: private")
	c.ecpctl(0, "", k.args("diff", "--exit-code")...)
	outputHas(t, c.ecpctl(5, "", k.args("diff", "--prune", "--exit-code")...), "removed document HTTPRoute/shop/catalog")
	c.ecpctl(0, "", k.args("apply", "--prune", "--wait")...)
	k.serves("/catalog", http.StatusNotFound)
	k.serves("/cart", http.StatusOK)

	outputHas(t, c.ecpctl(0, "", "rollback", "--fleet", "edge", "--to", "1", "--wait"), "HTTPRoute/shop/catalog")
	k.serves("/catalog", http.StatusOK)
}
