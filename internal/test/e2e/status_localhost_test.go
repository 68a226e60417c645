//go:build full

package e2e

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestBadCertificateAtLocalhost(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 1, "")
	backend := httptest.NewTLSServer(http.NotFoundHandler())
	defer backend.Close()
	port := strconv.Itoa(freePorts(t, 1)[0])
	s.ecpctl(0, "", "expose", "localhost", strings.Replace(backend.URL, "127.0.0.1", "localhost", 1),
		"--fleet", "edge", "--no-tls", "--no-probe", "--bind", "127.0.0.1", "--http-port", port)
	s.startEnvoy(bootstrap.Options{Proxy: "edge-0", Fleet: "edge", MetricsInterval: time.Second})
	var shown string
	testkit.Eventually(t, "the site's row names the certificate", func() error {
		probe("http://localhost:" + port + "/")
		shown = s.ecpctl(0, "", "sites", "localhost")
		return says("bad certificate")(shown)
	})
	if strings.Contains(shown, "refused") {
		t.Error(shown)
	}
}
