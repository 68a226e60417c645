//go:build full

package e2e

import (
	"crypto/x509"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Another program takes one site's port while the only proxy is down.
func TestABusyPortBlocksNoOtherSite(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t))
	ports, upstream := freePorts(t, 3), launch.Loopback(startUpstream(t, "blue"))
	cert, key := certificate(t, "sites", func(x *x509.Certificate) { x.DNSNames = []string{"*.sites.test"} })
	c.ecpctl(0, "", "secrets", "put", "sites", "--cert", cert, "--key", key)
	expose := func(host string, flags ...string) {
		t.Helper()
		c.ecpctl(0, "", append([]string{
			"expose", host, upstream, "--secret", "sites", "--fleet", "edge", "--bind", "127.0.0.1",
			"--http-port", strconv.Itoa(ports[0]), "--https-port", strconv.Itoa(ports[1]), "--wait=false",
		}, flags...)...)
	}
	expose("a.sites.test")
	busy := ":" + strconv.Itoa(ports[2])
	c.ecpctl(0, "", "expose", busy, upstream, "--fleet", "edge", "--bind", "127.0.0.1")
	options := bootstrap.Options{Proxy: "edge-1", Fleet: "edge"}
	envoy := c.startEnvoy(options)
	c.proven("edge")
	if err := envoy.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	defer occupy(t, launch.Loopback(ports[2])).Close()
	c.startEnvoy(options)
	isRejected := func() bool { return strings.Contains(c.ecpctl(0, "", "proxies", "--fleet", "edge"), "rejected") }
	testkit.Until(t, "the rejection", isRejected)

	expose("c.sites.test", "--wait")
	testkit.Eventually(t, "the new site", func() error { return visitHTTPS(ports[1], "c.sites.test", "blue") })
	expose("a.sites.test", "--allow", "192.0.2.0/24", "--wait")
	testkit.Until(t, "the allow list", func() bool {
		err := visitHTTPS(ports[1], "a.sites.test", "blue")
		return err != nil && strings.Contains(err.Error(), "403 Forbidden")
	})
	if !isRejected() {
		t.Error("the changes hide the rejection")
	}
	c.ecpctl(4, "", "expose", busy, upstream, "--fleet", "edge", "--bind", "127.0.0.1", "--wait")
	c.ecpctl(0, "", "expose", busy, "--delete", "--fleet", "edge", "--wait")
	testkit.Until(t, "the recovery", func() bool { return !isRejected() })
}
