package api_test

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/internal/site"
)

// exposedSites returns the URL of the list of sites of a fleet with exposed sites that have all been busy for five minutes.
func exposedSites(b *testing.B, n int) string {
	b.Helper()
	listening := httptest.NewServer(serverWithSites(b, newLedger(), n).Handler())
	b.Cleanup(listening.Close)
	return listening.URL + siteListPath
}

func serverWithSites(b *testing.B, l *ledger, n int) *api.Server {
	b.Helper()
	change := site.Change{Host: "site-0.test", Fleet: "edge", Patch: &wire.SitePatch{
		SiteSpec: wire.SiteSpec{Targets: []string{"10.0.0.5:8080"}, TLS: &wire.SiteTLS{Mode: wire.TLSNone}},
	}}
	plan, err := change.Plan(nil)
	if err != nil {
		b.Fatal(err)
	}
	var objects []string
	responses := map[string][2]float64{}
	for i := range n {
		name := fmt.Sprint("site-", i)
		for _, d := range plan.Documents {
			objects = append(objects, strings.ReplaceAll(string(d.JSON), "site-0", name))
		}
		responses[fmt.Sprintf("%s_test.route.HTTPRoute/default/%[1]s_test/0", name)] = [2]float64{100, 0}
	}
	slices.Sort(objects)
	server, err := api.New(api.Config{RequestLimit: time.Hour}, api.Deps{
		Log: slog.New(slog.DiscardHandler), Cluster: newNode(l), Resources: resource.New(), Traffic: siteTraffic(responses, nil),
	})
	if err != nil {
		b.Fatal(err)
	}
	body := strings.NewReader(withDocuments("", slices.Compact(objects)...))
	req, w := httptest.NewRequest(http.MethodPost, "http://localhost"+applyPath+"edge", body), httptest.NewRecorder()
	req.Header.Set("Content-Type", wire.MediaJSON)
	if server.Handler().ServeHTTP(w, req); w.Code != http.StatusOK {
		b.Fatal(w.Body)
	}
	return server
}

// BenchmarkSiteList compares the first page of 10 sites with that of 1,000, which has 100 items by
// default. It reports the median times of HTTP requests to a single node.
func BenchmarkSiteList(b *testing.B) {
	servers := []string{exposedSites(b, 10), exposedSites(b, 1000)}
	for _, test := range []struct {
		name  string
		limit int
		step  time.Duration // another window for each request keeps the node from reusing the order
	}{{"10 items", 10, 0}, {"100 items", 100, 0}, {"100 items in a new order", 100, time.Microsecond}} {
		b.Run(test.name, func(b *testing.B) {
			var times [2][]time.Duration
			window := 5 * time.Minute
			for b.Loop() {
				window -= test.step
				for i, server := range servers {
					began := time.Now()
					response, err := http.Get(fmt.Sprint(server, "?limit=", test.limit, "&window=", window))
					if err != nil {
						b.Fatal(err)
					}
					body, err := io.ReadAll(response.Body)
					_ = response.Body.Close()
					times[i] = append(times[i], time.Since(began))
					if err != nil || !bytes.Contains(body, []byte(`"source":"expose"`)) || !bytes.Contains(body, []byte(`"p99_ms"`)) {
						b.Fatalf("%v: %s", err, body)
					}
				}
			}
			b.ReportMetric(medianMillis(times[0]), "ms/10-sites")
			b.ReportMetric(medianMillis(times[1]), "ms/1000-sites")
			b.ReportMetric(medianMillis(times[1])/medianMillis(times[0]), "ratio")
		})
	}
}

// BenchmarkSiteReads compares each read among 4,000 sites with the same read among 400. Only the
// export and the status need every site.
func BenchmarkSiteReads(b *testing.B) {
	handlers := []http.Handler{serverWithSites(b, newLedger(), 400).Handler(), serverWithSites(b, newLedger(), 4000).Handler()}
	for _, read := range []struct{ name, path string }{
		{"site", siteSetPath + "/site-7.test"},
		{"route map of a site", fleetPath + "/routes?host=site-7.test"},
		{"search by backend", siteListPath + "?backend=site-7.test"},
		{"export", siteSetPath},
		{"status", problemsPath},
	} {
		b.Run(read.name, func(b *testing.B) {
			var times [2][]time.Duration
			for b.Loop() {
				for i, handler := range handlers {
					w := httptest.NewRecorder()
					began := time.Now()
					handler.ServeHTTP(w, httptest.NewRequestWithContext(b.Context(), http.MethodGet, "http://localhost"+read.path, nil))
					times[i] = append(times[i], time.Since(began))
					if w.Code != http.StatusOK {
						b.Fatal(w.Body)
					}
				}
			}
			b.ReportMetric(medianMillis(times[1]), "ms/4000-sites")
			b.ReportMetric(medianMillis(times[1])/medianMillis(times[0]), "ratio")
		})
	}
}

func medianMillis(all []time.Duration) float64 {
	return slices.Sorted(slices.Values(all))[len(all)/2].Seconds() * 1000
}
