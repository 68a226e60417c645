//go:build full

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestLocalCA serves internal names to curl, which trusts only the downloaded root, on a node that
// allows no ACME directory. A restore brings the CA back after its deletion.
func TestLocalCA(t *testing.T) {
	t.Parallel()
	ports, dir := freePorts(t, 2), t.TempDir()
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t), "--acme-directories", "")
	c.ecpctl(0, "", "issuers", "put", "home", "--local", "home.arpa,localhost")
	root, rootFile := c.ecpctl(0, "", "issuers", "get", "home", "--root"), filepath.Join(dir, "home.pem")
	if err := os.WriteFile(rootFile, []byte(root), 0o600); err != nil {
		t.Fatal(err)
	}
	backup := filepath.Join(dir, "backup")
	c.ecpctl(0, "", "backup", backup)
	c.ecpctl(0, "", "issuers", "delete", "home", "--yes")
	c.ecpctl(0, "", "issuers", "put", "home", "--local", "home.arpa,localhost") // with another root
	if err := says("destroys the local CA default/home")(c.ecpctl(0, "", "restore", backup, "--yes")); err != nil {
		t.Error(err)
	}
	if out := c.ecpctl(0, "", "restore", backup, "--dry-run"); strings.Contains(out, "destroys") {
		t.Errorf("the backup has the CA, but restore prints:\n%s", out)
	}
	if err := says("no difference")(c.ecpctl(0, "", "issuers", "put", "home", "--local", "localhost,home.arpa")); err != nil {
		t.Error(err)
	}

	backend := startSiteBackend(t).Listener.Addr().String()
	out := c.ecpctl(0, "", "expose", "nas.home.arpa", backend, "--alias", "localhost", "--alias", "nas.localhost",
		"--bind", "127.0.0.1", "--http-port", strconv.Itoa(ports[0]), "--https-port", strconv.Itoa(ports[1]))
	if !strings.Contains(out, "issuers get home --root") || strings.Contains(out, "challenge") || strings.Contains(out, "public") {
		t.Errorf("expose prints:\n%s", out)
	}
	c.startEnvoy(bootstrap.Options{Proxy: "edge-0", Fleet: "edge"})
	for _, host := range []string{"nas.home.arpa", "localhost", "nas.localhost"} {
		address := host + ":" + strconv.Itoa(ports[1])
		testkit.Eventually(t, "curl trusts "+host, func() error {
			curl := exec.Command("curl", "-q", "-fsS", "--noproxy", "*", "--cacert", rootFile, "--resolve", address+":127.0.0.1", "https://"+address)
			if out, err := curl.CombinedOutput(); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
	c.ecpctl(0, "", "certificates", "renew", "nas.home.arpa", "--wait="+testkit.Patience.String())
	if err := says("issuer")(c.ecpctl(0, "", "certificates", "expiries")); err != nil {
		t.Error(err)
	}

	console := openConsole(t, c.nodes[0].URL())
	console.press("Certificates")
	console.sees("Local CAs")
	console.does("offer the root", fmt.Sprintf(
		`decodeURIComponent(document.querySelector("a[download='home.pem']").href).endsWith(%q) ? "" : "another file"`, root))
	console.accessible()
	console.press("Sites")
	console.press("Add site")
	console.paste("[name=host]", "shop.example.com")
	console.sees("terms of service")
	console.paste("[name=host]", "wiki.home.arpa")
	console.lacks("terms of service")
}
