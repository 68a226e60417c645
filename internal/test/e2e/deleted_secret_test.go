//go:build full

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// visitHTTPS checks that a site is served by an upstream.
func visitHTTPS(port int, host, upstream string) error {
	transport := &http.Transport{
		TLSClientConfig:   &tls.Config{ServerName: host, InsecureSkipVerify: true},
		DisableKeepAlives: true,
	}
	req, _ := http.NewRequest(http.MethodGet, "https://"+launch.Loopback(port), nil)
	req.Host = host
	resp, err := (&http.Client{Transport: transport, Timeout: testkit.Patience}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); !strings.Contains(string(body), upstream) {
		return fmt.Errorf("%s: %s, %q, want %s", host, resp.Status, body, upstream)
	}
	return nil
}

// TestADeletedSecretBlocksNoOtherSite deletes the certificate of one site. Changes to other sites
// take effect on a running proxy and on a restarted one, and their rollouts finish.
func TestADeletedSecretBlocksNoOtherSite(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"delta", "sotw"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t))
			ports := freePorts(t, 2)
			upstreams := map[string]int{"blue": startUpstream(t, "blue"), "green": startUpstream(t, "green")}
			for _, name := range []string{"deleted", "kept"} {
				cert, key := certificate(t, name, func(x *x509.Certificate) { x.DNSNames = []string{"*.sites.test"} })
				c.ecpctl(0, "", "secrets", "put", name, "--cert", cert, "--key", key)
			}
			expose := func(host, upstream, secret string, flags ...string) {
				t.Helper()
				c.ecpctl(0, "", append([]string{
					"expose", host, launch.Loopback(upstreams[upstream]), "--secret", secret, "--fleet", "edge", "--bind", "127.0.0.1",
					"--http-port", strconv.Itoa(ports[0]), "--https-port", strconv.Itoa(ports[1]), "--wait=false",
				}, flags...)...)
			}
			change := func(host, upstream string, flags ...string) {
				t.Helper()
				expose(host, upstream, "kept", append(flags, "--wait")...)
				testkit.Eventually(t, host, func() error { return visitHTTPS(ports[1], host, upstream) })
			}
			expose("m.sites.test", "blue", "deleted")
			options := bootstrap.Options{Proxy: "edge-1", Fleet: "edge", SotW: protocol == "sotw"}
			envoy := c.startEnvoy(options)
			c.proven("edge")
			change("n.sites.test", "blue")

			c.ecpctl(0, "", "secrets", "delete", "deleted", "--force")
			change("a.sites.test", "blue")
			change("n.sites.test", "green")
			change("n.sites.test", "green", "--access-log", "stdout") // changes every filter chain
			if err := visitHTTPS(ports[1], "m.sites.test", "blue"); err != nil {
				t.Errorf("the running proxy has lost the certificate: %v", err)
			}

			if err := envoy.Stop(t.Context()); err != nil {
				t.Fatal(err)
			}
			expose("b.sites.test", "blue", "kept") // the proxy starts during this rollout
			c.startEnvoy(options)
			testkit.Eventually(t, "the restarted proxy", func() error { return visitHTTPS(ports[1], "b.sites.test", "blue") })
			change("c.sites.test", "blue")
			change("n.sites.test", "blue")
			if visitHTTPS(ports[1], "m.sites.test", "blue") == nil {
				t.Error("the restarted proxy serves a deleted certificate")
			}

			documents := c.ecpctl(0, "", "get", "documents", "--fleet", "edge", "-o", "json")
			if out := c.ecpctl(3, documents, "apply", "-f", "-", "--fleet", "edge", "--wait=1s"); !strings.Contains(out, "secret deleted") {
				t.Errorf("an unchanged apply does not name the secret:\n%s", out)
			}

			reports := map[string]string{"proxies": "deleted, which does not exist", "sites": "the certificate is missing"}
			for command, want := range reports {
				if out := c.ecpctl(0, "", command, "--fleet", "edge"); !strings.Contains(out, want) {
					t.Errorf("ecpctl %s does not report the secret:\n%s", command, out)
				}
			}
		})
	}
}
