//go:build full

package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestCopiedBootstrap: the folder of `ecpctl bootstrap --out` works where it was copied to, and a new certificate is taken
// there without a restart.
func TestCopiedBootstrap(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "")
	authorities := c.certify()
	c.start()
	c.ecpctl(0, fleetYAML(t, freePorts(t, 1)[0], startUpstream(t, "up")), "apply", "-f", "-", "--fleet", "edge")
	copied := t.TempDir()
	// issue makes a folder, copies some of its files, and leaves nothing where it was made.
	issue := func(names ...string) {
		t.Helper()
		made := filepath.Join(t.TempDir(), "edge-0")
		c.ecpctl(0, "", "bootstrap", "edge-0", "--fleet", "edge", "--pki", authorities, "--out", made)
		for _, name := range names {
			text, err := os.ReadFile(filepath.Join(made, name))
			if err != nil {
				t.Fatal(err)
			}
			next := filepath.Join(copied, name+".new")
			if err := os.WriteFile(next, text, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Rename(next, filepath.Join(copied, name)); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.RemoveAll(made); err != nil {
			t.Fatal(err)
		}
	}
	issue("portable.yaml", "certificate.yaml", "authority.yaml")
	text, err := os.ReadFile(filepath.Join(copied, "portable.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: text, Dir: copied}) // its working directory
	if err != nil {
		t.Fatal(err)
	}
	stopEnvoy(t, envoy, "edge-0")
	testkit.Eventually(t, "the proxy is configured", func() error { return c.synced("edge-0", 1) })
	shown := admin(t, envoy, "/certs")
	issue("certificate.yaml")
	testkit.Until(t, "Envoy has the new certificate", func() bool { return admin(t, envoy, "/certs") != shown })
}
