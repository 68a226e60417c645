//go:build full && linux

package platforms

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/org/envoy-control-plane/internal/envoy/systemca"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/namespace"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestProxyWithoutDebiansCAFile follows the advice in a real Envoy's rejection.
func TestProxyWithoutDebiansCAFile(t *testing.T) {
	t.Parallel()
	findEnvoy := func() error {
		_, err := launch.FindEnvoy()
		return err
	}
	if !namespace.Enter(t, findEnvoy, "ECP_BUILT=1") {
		return
	}
	check(t, unix.Mount("tmpfs", filepath.Dir(systemca.File), "tmpfs", 0, ""))
	c := startCluster(t, 1, nil)
	ecpctl := ecpctlFor(t, c.URLs()...)
	ecpctl.run(t, "create", "fleet", "edge")
	startEnvoy(t, c.Nodes[0])

	ecpctl.run(t, "expose", "a.test", "https://127.0.0.1:1", "--fleet", "edge", "--no-tls", "--http-port", strconv.Itoa(freePort(t)),
		"--wait=false")
	wait := []string{"rollout", "status", "--fleet", "edge", "--watch"}
	_, err := ecpctl.try(t, wait...)
	if err == nil {
		t.Fatal("the proxy has accepted the backend")
	}
	contains(t, err.Error(), "sudo ln -s /etc/pki/tls/certs/ca-bundle.crt "+systemca.File)

	cas := t.TempDir()
	check(t, pki.Init(cas, "ecp.internal"))
	check(t, os.Symlink(filepath.Join(cas, "nodes.crt"), systemca.File))
	testkit.Eventually(t, "the proxy accepts the backend", func() error {
		_, err := ecpctl.try(t, wait...)
		return err
	})
}
