package api_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// BenchmarkProblems measures the list of problems on a leader, whose periodic check of the sites also runs.
func BenchmarkProblems(b *testing.B) {
	for _, size := range []struct{ sites, proxies int }{{1, 1}, {5000, 2}, {10, 10_000}} {
		b.Run(fmt.Sprintf("%d sites, %d proxies", size.sites, size.proxies), func(b *testing.B) {
			l := newLedger()
			server := serverWithSites(b, l, size.sites)
			for i := range uint64(size.proxies) {
				l.apply(&fsmpb.Command{By: "xds", Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
					Node: "n1", NodeStart: 1, Batch: i + 1, Reports: []*fsmpb.ProxyReport{{
						Tenant: "default", Id: fmt.Sprint("p", i), Stream: i + 1,
						Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge", Peer: "10.0.0.1:1"}},
					}},
				}}})
			}
			leading, resign := context.WithCancel(b.Context())
			var watch sync.WaitGroup
			watch.Go(func() { server.WatchSites(leading) })
			defer watch.Wait()
			defer resign()
			list := func() {
				w := httptest.NewRecorder()
				server.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost"+problemsPath, nil))
				if !strings.Contains(w.Body.String(), fmt.Sprintf(`"proxies":%d,"sites":%d`, size.proxies, size.sites)) {
					b.Fatal(w.Body)
				}
			}
			list() // fills the caches
			for b.Loop() {
				list()
			}
		})
	}
}
