package api_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

// BenchmarkWriteWithoutNewBackend measures what a request for a probe adds to a write that needs
// none: a new timeout for one of many sites. The mode off is the baseline.
func BenchmarkWriteWithoutNewBackend(b *testing.B) {
	for _, sites := range []int{10, 1000} {
		l := newLedger()
		server, err := api.New(api.Config{}, api.Deps{
			Log: slog.New(slog.DiscardHandler), Cluster: newNode(l), Resources: resource.New(), Probes: &portBackends{},
		})
		if err != nil {
			b.Fatal(err)
		}
		allFindings := false
		post := func(b *testing.B, path, body string) {
			req := httptest.NewRequestWithContext(b.Context(), http.MethodPost, "http://localhost"+path, strings.NewReader(body))
			req.Header.Set("Content-Type", wire.MediaJSON)
			req.Header.Set(wire.HeaderReview, fmt.Sprint(allFindings))
			w := httptest.NewRecorder()
			if server.Handler().ServeHTTP(w, req); w.Code > http.StatusCreated {
				b.Fatal(w.Body)
			}
		}
		objects := []string{gatewayWith(plainListener)}
		for i := range sites {
			objects = append(objects, httpRoute(fmt.Sprint("r", i), toWeb))
		}
		post(b, applyPath+"edge", withDocuments("", objects...))
		connected := &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge"}}
		l.apply(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
			Node: "n1", NodeStart: 1, Batch: 1,
			Reports: []*fsmpb.ProxyReport{{Tenant: "default", Id: "edge-1", Stream: 1, Report: connected}},
		}}})

		timeout := 0
		for _, name := range []string{wire.ProbeOff, "default", wire.ProbeReport, wire.ProbeRefuse, "report all"} {
			var mode string
			mode, allFindings = strings.CutSuffix(name, " all")
			query := "?probe=" + mode
			if mode == "default" {
				query = ""
			}
			b.Run(fmt.Sprintf("%d sites/%s", sites, name), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					timeout++
					rule := fmt.Sprintf(`{"timeouts":{"request":"%dms"},%s`, timeout, toWeb[1:])
					post(b, changePath+query, withDocuments("", httpRoute("r0", rule)))
				}
			})
		}
	}
}
