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
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

// BenchmarkDocuments measures requests to a fleet with many HTTPRoutes, including Apply.
func BenchmarkDocuments(b *testing.B) {
	for _, routes := range []int{500, 5000} {
		b.Run(fmt.Sprint(routes), func(b *testing.B) {
			server, err := api.New(api.Config{}, api.Deps{
				Log: slog.New(slog.DiscardHandler), Cluster: newNode(newLedger()), Resources: resource.New(),
			})
			if err != nil {
				b.Fatal(err)
			}
			post := func(b *testing.B, path, body string) {
				req, w := httptest.NewRequest(http.MethodPost, "http://localhost"+path, strings.NewReader(body)), httptest.NewRecorder()
				req.Header.Set("Content-Type", wire.MediaJSON)
				if server.Handler().ServeHTTP(w, req); w.Code > http.StatusCreated {
					b.Fatal(w.Body)
				}
			}
			objects := []string{gatewayWith(plainListener)}
			for i := range routes {
				objects = append(objects, httpRoute(fmt.Sprint("r", i), toWeb))
			}
			directory := withDocuments("", objects...)
			post(b, applyPath+"edge", directory)
			b.Run("unchanged directory", func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					post(b, changePath, directory)
				}
			})
			b.Run("all conditions", func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					for query := ""; ; {
						w := httptest.NewRecorder()
						server.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost"+strings.TrimSuffix(changePath, "changes")+"documents"+query, nil))
						if w.Code != http.StatusOK {
							b.Fatal(w.Body)
						}
						_, next, more := strings.Cut(w.Body.String(), `],"next":"`)
						if !more {
							break
						}
						query = "?cursor=" + strings.TrimRight(next, "\"}\n")
					}
				}
			})
			n := 0
			b.Run("one route", func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					n++
					rule := fmt.Sprintf(`{"matches":[{"path":{"value":"/%d"}}],%s`, n, toWeb[1:])
					post(b, changePath, withDocuments("", httpRoute("r0", rule)))
				}
			})
		})
	}
}
