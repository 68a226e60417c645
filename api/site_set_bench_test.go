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
	"github.com/org/envoy-control-plane/api/resource"
	"github.com/org/envoy-control-plane/api/wire"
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
