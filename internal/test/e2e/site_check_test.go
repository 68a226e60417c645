//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const wrongRewrite = `
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: app.localhost}
spec:
  parentRefs: [{kind: ListenerSet, name: app.localhost, sectionName: http}]
  hostnames: [app.localhost]
  rules:
  - backendRefs: [{name: app.localhost, port: 80}]
    filters:
    - type: RequestHeaderModifier # as expose has written it
      requestHeaderModifier: {remove: [Forwarded, X-Forwarded-Host, X-Forwarded-Port, X-Forwarded-Prefix, X-Real-IP]}
    - {type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /typo}}}
`

// visitedSite is a fleet of real Envoys with one site, which gets steady requests.
type visitedSite struct {
	*cluster
	port    int
	backend string
}

func startVisitedSite(t testing.TB, proxies int, reports, requests time.Duration) *visitedSite {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("/{$}", func(http.ResponseWriter, *http.Request) {})
	backend := httptest.NewServer(mux)
	t.Cleanup(backend.Close)
	s := &visitedSite{startCluster(t, 3, "", "--xds-balance", "off"), freePorts(t, 1)[0], backend.Listener.Addr().String()}
	s.ecpctl(0, "", "create", "fleet", "edge")
	s.ecpctl(0, "", "expose", "app.localhost", s.backend, "--no-tls", "--bind", "127.0.0.1", "--http-port", strconv.Itoa(s.port))
	for i := range proxies {
		s.startEnvoy(bootstrap.Options{Proxy: fmt.Sprint("edge-", i), Fleet: "edge", MetricsInterval: reports})
	}
	s.proven("edge")
	s.keepVisiting(reports, requests)
	return s
}

// keepVisiting sends requests until the test ends. It returns when the site has had those of three reports.
func (s *visitedSite) keepVisiting(reports, requests time.Duration) {
	s.t.Helper()
	s.keepVisitingSite("app.localhost", reports, requests)
}

// keepVisitingSite is like keepVisiting, for a site with a wildcard in its name.
func (s *visitedSite) keepVisitingSite(name string, reports, requests time.Duration) {
	t := s.t
	t.Helper()
	var visiting sync.WaitGroup
	t.Cleanup(visiting.Wait)
	visiting.Go(func() {
		for tick := time.Tick(requests); t.Context().Err() == nil; <-tick {
			visiting.Go(func() { s.visit() })
		}
	})
	testkit.Until(t, "the site has traffic", func() bool {
		var site wire.Site
		err := get(s.urls[0]+"/api/v1/tenants/default/fleets/edge/sites/"+name, &site)
		return err == nil && site.Traffic.Requests >= 3*int64(reports/requests)
	})
}

// visit uses a new connection, so that each proxy has its share. It returns 0 without a response.
func (s *visitedSite) visit() int {
	req := httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/", s.port), http.NoBody)
	req.RequestURI, req.Host, req.Close = "", "app.localhost", true
	status, _, _ := do(req)
	return status
}

// rollsBack makes a change, transfers the leadership if asked, and returns the time until the rollback.
func (s *visitedSite) rollsBack(reason string, transfer bool, args ...string) time.Duration {
	s.t.Helper()
	s.ecpctl(0, wrongRewrite, append(args, "--wait=false", "--no-probe")...)
	if transfer {
		s.ecpctl(0, "", "cluster", "transfer")
	}
	var r wire.Rollout
	testkit.Eventually(s.t, "the rollback", func() error {
		r = wire.Rollout{}
		err := get(s.urls[0]+"/api/v1/tenants/default/fleets/edge/rollout?consistency=strong", &r)
		if err != nil || r.Cause != "traffic" || r.Restored == 0 || !strings.Contains(r.Reason, reason) {
			return fmt.Errorf("%+v: %w", r, err)
		}
		return nil
	})
	s.t.Log(r.Reason)
	testkit.Until(s.t, "the site works again", func() bool { return s.visit() == http.StatusOK })
	return r.Ended.Sub(r.Started)
}

// makeErrors makes three bad changes in a row, and returns the time until each rollback.
func (s *visitedSite) makeErrors() (port, scheme, rewrite time.Duration) {
	s.t.Helper()
	return s.rollsBack("refused the connection", true, "expose", "app.localhost", "127.0.0.1:1", "--no-tls"),
		s.rollsBack("TLS handshake", false, "expose", "app.localhost", "https://"+s.backend, "--no-tls"),
		s.rollsBack("404", false, "apply", "-f", "-", "--fleet", "edge")
}

func TestBrokenSiteRollsBack(t *testing.T) {
	t.Parallel()
	s := startVisitedSite(t, 2, 2*time.Second, 100*time.Millisecond)
	s.makeErrors()

	// This rollback would remove the allow list.
	out := s.ecpctl(3, "", "expose", "app.localhost", "127.0.0.1:1", "--no-tls", "--allow", "127.0.0.0/8", "--wait=healthy", "--no-probe")
	if !strings.Contains(out, "rollout undo --fleet edge --to 7") || s.visit() != http.StatusServiceUnavailable {
		t.Fatal(out)
	}
	s.ecpctl(0, "", "rollout", "undo", "--fleet", "edge", "--to", "7")
	testkit.Until(t, "undo repairs the site", func() bool { return s.visit() == http.StatusOK })
}

// BenchmarkSiteRollback measures the time until a rollback, at two requests a second and the default
// metrics interval. Run it with -benchtime 1x.
func BenchmarkSiteRollback(b *testing.B) {
	for _, proxies := range []int{1, 5} {
		b.Run(fmt.Sprint("proxies=", proxies), func(b *testing.B) {
			s := startVisitedSite(b, proxies, 10*time.Second, 500*time.Millisecond)
			for b.Loop() {
				port, scheme, rewrite := s.makeErrors()
				b.ReportMetric(port.Seconds(), "s/port")
				b.ReportMetric(scheme.Seconds(), "s/scheme")
				b.ReportMetric(rewrite.Seconds(), "s/rewrite")
			}
		})
	}
}
