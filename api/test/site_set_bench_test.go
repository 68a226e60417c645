package api_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

// manySites returns a set whose first site has another rate limit for each version.
func manySites(n, version int) string {
	entries := make([]string, n)
	for i := range entries {
		entries[i] = plainEntry(fmt.Sprintf("site-%d.test", i), `"header":["X-Frame-Options: DENY"],"path":["/api=10.0.0.6:80"]`,
			fmt.Sprintf(`"rate_limit":"%d/s"`, 1+version*max(0, 1-i)))
	}
	return setOf(entries...)
}

// BenchmarkSiteSet compares a file of 1,000 sites with one of 100: for a new fleet, for no change, and for
// a change of one line. The node runs in the process, without Raft.
func BenchmarkSiteSet(b *testing.B) {
	steps := []struct {
		name    string
		version int
	}{{"new", 0}, {"same", 0}, {"line", 1}}
	took := map[string]time.Duration{}
	for b.Loop() {
		for _, n := range []int{100, 1000} {
			server, err := api.New(api.Config{}, api.Deps{
				Log: slog.New(slog.DiscardHandler), Cluster: newNode(newLedger()), Resources: resource.New(),
			})
			if err != nil {
				b.Fatal(err)
			}
			for _, step := range steps {
				body := strings.NewReader(manySites(n, step.version))
				req := httptest.NewRequest(http.MethodPut, "http://localhost"+siteSetPath+"?create=true&probe=refuse", body)
				req.Header.Set("Content-Type", wire.MediaJSON)
				w, began := httptest.NewRecorder(), time.Now()
				server.Handler().ServeHTTP(w, req)
				took[fmt.Sprint(step.name, n)] += time.Since(began)
				if w.Code != http.StatusOK {
					b.Fatal(w.Body)
				}
			}
		}
	}
	for _, step := range steps {
		small, large := took[step.name+"100"], took[step.name+"1000"]
		b.ReportMetric(large.Seconds()/float64(b.N), "s/"+step.name+"-1000")
		b.ReportMetric(float64(large)/float64(small), "ratio-"+step.name)
	}
}

// BenchmarkSitePreview previews a file of new HTTPS sites with five options each, as ecpctl asks for it.
func BenchmarkSitePreview(b *testing.B) {
	const entry = `{"host":"site-%d.example.com","targets":["10.0.0.5:80"],"header":["X-Frame-Options: DENY"],
		"path":["/api=10.0.0.6:80"],"rate_limit":"10/s","allow":["10.0.0.0/8"],"compress":true}`
	for _, n := range []int{100, 1000} {
		entries := make([]string, n)
		for i := range entries {
			entries[i] = fmt.Sprintf(entry, i)
		}
		b.Run(fmt.Sprint(n, "-sites"), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				previewSites(b, setOf(entries...))
			}
			b.ReportMetric(float64(b.Elapsed().Milliseconds())/float64(b.N*n), "ms/site")
		})
	}
}

// previewSites uses a new node, whose caches are empty.
func previewSites(b *testing.B, set string) {
	b.Helper()
	server, err := api.New(api.Config{RequestLimit: time.Hour}, api.Deps{
		Log: slog.New(slog.DiscardHandler), Cluster: newNode(newLedger()), Resources: resource.New(),
		Secrets: openSealer{}, Directories: []string{"https://ca.example/acme"},
	})
	if err != nil {
		b.Fatal(err)
	}
	req := httptest.NewRequest(http.MethodPut, "http://localhost"+siteSetPath+"?create=true&dry_run=true", strings.NewReader(set))
	req.Header.Set("Content-Type", wire.MediaJSON)
	for i := 0; i < len(withReview); i += 2 {
		req.Header.Set(withReview[i], withReview[i+1])
	}
	w := httptest.NewRecorder()
	server.Handler().ServeHTTP(w, req)
	if w.Code != http.StatusOK {
		b.Fatal(w.Body)
	}
}
