package e2e

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/checker"
)

// openAPIChecker is shared by all tests, because loading the document is expensive.
var openAPIChecker = sync.OnceValues(func() (*checker.Checker, error) { return checker.New(context.Background()) })

// checked starts a reverse proxy for a node and returns its URL. The proxy checks every
// request and response against the OpenAPI document. If the connection to the node breaks,
// it also breaks the client's connection.
func checked(t testing.TB, node string) string {
	t.Helper()
	target, err := url.Parse(node)
	if err != nil {
		t.Fatal(err)
	}
	check, err := openAPIChecker()
	if err != nil {
		t.Fatal(err)
	}
	proxy := &httputil.ReverseProxy{
		Rewrite:      func(r *httputil.ProxyRequest) { r.SetURL(target) },
		Transport:    &http.Transport{DisableCompression: true},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	}
	server := httptest.NewServer(check.Handler(proxy, func(err error) { t.Error(err) }))
	t.Cleanup(server.Close)
	return server.URL
}
