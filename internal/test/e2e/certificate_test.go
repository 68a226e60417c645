//go:build full

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// certify makes authorities, and lets the nodes take only connections with certificates. It returns the directory of
// the authorities.
func (c *cluster) certify() string {
	c.t.Helper()
	dir := c.t.TempDir()
	c.ca("init", "--dir", dir)
	for i := range c.options {
		o := &c.options[i]
		prefix := filepath.Join(dir, o.ID)
		c.ca("issue", "--dir", dir, "--node", o.ID, "--host", "127.0.0.1", "--out", prefix)
		o.Env = append(o.Env, "PEER_TLS=only", "PEER_CERT="+prefix+".crt", "PEER_KEY="+prefix+".key", "PEER_CA="+filepath.Join(dir, "nodes.crt"),
			"XDS_TLS=only", "XDS_CLIENT_CA="+filepath.Join(dir, "proxies.crt"))
	}
	return dir
}

// ca runs `envoy-control-plane ca`.
func (c *cluster) ca(args ...string) {
	c.t.Helper()
	if out, err := exec.CommandContext(c.t.Context(), filepath.Join(bin, "envoy-control-plane"), append([]string{"ca"}, args...)...).CombinedOutput(); err != nil {
		c.t.Fatalf("ca %v: %v\n%s", args, err, out)
	}
}

// startFrom starts the Envoy whose bootstrap `ecpctl bootstrap --out` has written.
func (c *cluster) startFrom(dir string) *launch.Envoy {
	c.t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "bootstrap.yaml"))
	if err != nil {
		c.t.Fatal(err)
	}
	envoy, err := launch.StartEnvoy(c.t.Context(), launch.EnvoyOptions{Bootstrap: text, Dir: dir})
	if err != nil {
		c.t.Fatal(err)
	}
	stopEnvoy(c.t, envoy, filepath.Base(dir))
	return envoy
}

// certificateOf returns the fingerprint of the certificate with which a proxy is connected, empty if it is not.
func (c *cluster) certificateOf(proxy string) string {
	c.t.Helper()
	var row struct {
		Streams []struct{ Certificate string }
	}
	if err := get(c.urls[0]+"/api/v1/tenants/default/proxies/"+proxy, &row); err != nil {
		c.t.Fatal(err)
	}
	if len(row.Streams) == 0 {
		return ""
	}
	return row.Streams[0].Certificate
}

// admin returns what the admin interface of an Envoy answers.
func admin(t *testing.T, envoy *launch.Envoy, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+envoy.Admin+path, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	_, body, err := do(req)
	if err != nil {
		t.Fatal(err)
	}
	return body
}

// TestCertificatesUnderLoad: while two Envoys serve requests, one gets a new certificate and the other one's is revoked.
// No request fails.
func TestCertificatesUnderLoad(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "")
	authorities := c.certify()
	c.start()
	port, dir := freePorts(t, 1)[0], t.TempDir()
	fleet := fleetYAML(t, port, startUpstream(t, "up"))
	c.ecpctl(0, fleet, "apply", "-f", "-", "--fleet", "edge")
	renew := func(proxy string) {
		t.Helper()
		c.ecpctl(0, "", "bootstrap", proxy, "--fleet", "edge", "--pki", authorities, "--out", filepath.Join(dir, proxy))
	}
	envoys := map[string]*launch.Envoy{}
	for _, proxy := range []string{"edge-0", "edge-1"} {
		renew(proxy)
		envoys[proxy] = c.startFrom(filepath.Join(dir, proxy))
		testkit.Eventually(t, proxy+" is configured", func() error { return c.synced(proxy, 1) })
	}
	testkit.Eventually(t, "requests go through", func() error { return routed(port, "/", "up") })
	stopLoad := startLoad(t, port)

	// The new certificate is used when the next connection begins: here, when the node hands its proxies over.
	first, shown := c.certificateOf("edge-0"), admin(t, envoys["edge-0"], "/certs")
	renew("edge-0")
	testkit.Until(t, "Envoy has the new certificate", func() bool { return admin(t, envoys["edge-0"], "/certs") != shown })
	node := c.servedBy(t, "edge-0")
	c.ecpctl(0, "", "cluster", "drain", node)
	testkit.Until(t, "the proxy uses its new certificate", func() bool {
		now := c.certificateOf("edge-0")
		return now != "" && now != first
	})
	c.ecpctl(0, "", "cluster", "undrain", node)

	c.ecpctl(0, "", "certificates", "revoke", "--proxy", "edge-1", "-m", "stolen")
	testkit.Until(t, "the other proxy is disconnected", func() bool { return c.certificateOf("edge-1") == "" })
	c.says("has been revoked", "proxies", "edge-1")
	out := c.ecpctl(0, strings.ReplaceAll(fleet, "timeout: 15s", "timeout: 16s"), "apply", "-f", "-", "--fleet", "edge", "--wait=2m")
	if !strings.Contains(out, "1 connected proxy, all synced") {
		t.Errorf("the change reaches others than the trusted proxy:\n%s", out)
	}
	renew("edge-1")
	testkit.Eventually(t, "the other proxy is back with a new certificate", func() error { return c.synced("edge-1", 2) })

	if requests, failed := stopLoad(); len(failed) > 0 || requests == 0 {
		t.Errorf("%d of %d requests failed: %s", len(failed), requests, failed[:min(len(failed), 5)])
	}
}

// TestExpiredCertificateIsNamed: ecpctl says why a proxy is away, and the command that it names brings the proxy back.
func TestExpiredCertificateIsNamed(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, "")
	authorities := c.certify()
	c.start()
	c.ecpctl(0, fleetYAML(t, freePorts(t, 1)[0], startUpstream(t, "up")), "apply", "-f", "-", "--fleet", "edge")
	dir := filepath.Join(t.TempDir(), "edge-1")
	certify := func(valid string) {
		c.ecpctl(0, "", "bootstrap", "edge-1", "--fleet", "edge", "--pki", authorities, "--out", dir, "--valid-for", valid)
	}
	// Only a proxy that has connected is listed, and a short-lived certificate can expire before
	// Envoy has started. Another Envoy therefore registers the proxy first.
	certify("1h")
	first := c.startFrom(dir)
	testkit.Eventually(t, "the proxy is registered", func() error { return c.synced("edge-1", 1) })
	first.Kill()

	dir = filepath.Join(t.TempDir(), "edge-1")
	certify("15s")
	c.startFrom(dir)
	testkit.Eventually(t, "the proxy is refused", func() error {
		said := c.ecpctl(0, "", "proxies")
		if !strings.Contains(said, "edge-1") || !strings.Contains(said, "by node "+c.options[0].ID+": its certificate expired at ") &&
			!strings.Contains(said, "by node "+c.options[1].ID+": its certificate expired at ") {
			return errors.New(said)
		}
		return nil
	})
	c.says("ecpctl bootstrap edge-1 --fleet edge --pki pki --out edge-1", "proxies", "edge-1")
	awaitListed := func(want bool) {
		for _, url := range c.urls {
			testkit.Eventually(t, "the status agrees", func() error {
				var status wire.Status
				if err := get(url+"/api/v1/status", &status); err != nil {
					return err
				}
				if listed := strings.Contains(fmt.Sprint(status.Problems), "ProxiesRefused"); listed != want {
					return fmt.Errorf("the problems are %+v", status.Problems)
				}
				return nil
			})
		}
	}
	awaitListed(true)
	certify("1h")
	testkit.Eventually(t, "the proxy is back", func() error { return c.synced("edge-1", 1) })
	awaitListed(false)
}

// TestEnvoyChecksTheNode: Envoy connects only to nodes of its own cluster, whoever else the authority certifies.
func TestEnvoyChecksTheNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "")
	authorities := c.certify()
	c.start()
	dir := filepath.Join(t.TempDir(), "lost")
	c.ca("issue", "--dir", authorities, "--fleet", "edge", "--out", dir)
	c.ecpctl(0, "", "bootstrap", "lost", "--fleet", "edge", "--cert", dir+".crt", "--key", dir+".key",
		"--nodes-ca", filepath.Join(authorities, "nodes.crt"), "--trust-domain", "other.example", "--out", dir)
	envoy := c.startFrom(dir)
	testkit.Eventually(t, "Envoy refuses the node", func() error {
		if said := admin(t, envoy, "/stats?usedonly&filter=fail_verify_san"); !strings.Contains(said, "envoy_control_plane.ssl.fail_verify_san") {
			return errors.New("nothing is refused yet: " + said)
		}
		return nil
	})
	if _, err := c.proxy(0, "default", "lost"); err == nil {
		t.Error("the proxy has connected")
	}
}

// TestEncryptedREST: with --http-cert, ecpctl and the health command reach a node by the nodes' authority.
func TestEncryptedREST(t *testing.T) {
	c, dir, p := &cluster{t: t}, t.TempDir(), freePorts(t, 5)
	c.ca("init", "--dir", dir)
	cert, authority := filepath.Join(dir, "cp-0"), filepath.Join(dir, "nodes.crt")
	c.ca("issue", "--dir", dir, "--node", "cp-0", "--host", "127.0.0.1", "--out", cert)
	settings := []string{"HTTP_CERT=" + cert + ".crt", "HTTP_KEY=" + cert + ".key", fmt.Sprint("SERVER_PORT=", p[0])}
	node, err := launch.StartNode(launch.NodeOptions{
		Bin: filepath.Join(bin, "envoy-control-plane"), ID: "cp-0", Dir: dir, Env: settings,
		Ports: launch.Ports{HTTP: p[0], Metrics: p[1], XDS: p[2], Raft: p[3], Gossip: p[4]},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.Kill)
	run := func(program string, args ...string) error {
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, program), args...)
		cmd.Env = append(os.Environ(), settings...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", program, err, out)
		}
		return nil
	}
	server := fmt.Sprintf("https://127.0.0.1:%d", p[0])
	testkit.Eventually(t, "ecpctl reaches the node", func() error { return run("ecpctl", "--server", server, "--ca", authority, "create", "fleet", "edge") })
	if err := run("envoy-control-plane", "health", "--path", "/ready"); err != nil {
		t.Error(err)
	}
	if err := run("ecpctl", "--server", server, "cluster"); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("without the authority: %v", err)
	}
}

// TestReleasedBootstrapsWithCertificates is like TestReleasedBootstraps, for Envoys that prove who they are.
func TestReleasedBootstrapsWithCertificates(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "")
	authorities := c.certify()
	c.start()
	c.ecpctl(0, fleetYAML(t, freePorts(t, 1)[0], startUpstream(t, "up")), "apply", "-f", "-", "--fleet", "edge")
	for name, text := range releasedBootstraps(t, c.options[0].Ports.XDS, "certificate") {
		dir := filepath.Join(t.TempDir(), name)
		c.ecpctl(0, "", "bootstrap", name, "--fleet", "edge", "--pki", authorities, "--out", dir) // makes the certificate
		if err := os.WriteFile(filepath.Join(dir, "bootstrap.yaml"), []byte(strings.ReplaceAll(text, "/etc/envoy", dir)), 0o600); err != nil {
			t.Fatal(err)
		}
		c.startFrom(dir)
		testkit.Eventually(t, name+" has its configuration", func() error { return c.synced(name, 1) })
	}
}
