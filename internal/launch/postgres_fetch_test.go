package launch

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// An idle connection keeps goroutines alive, which fails the leak check of whichever test suite
// happens to download Postgres first.
func TestDownloadLeavesNoConnectionOpen(t *testing.T) {
	var closed atomic.Bool
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNotFound)
	}))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) { closed.Store(state == http.StateClosed) }
	server.Start()
	defer server.Close()
	defer func(original http.RoundTripper) { http.DefaultTransport = original }(http.DefaultTransport)
	http.DefaultTransport = &http.Transport{DialTLSContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", server.Listener.Addr().String())
	}}

	if _, err := unpackPostgres(t.Context(), t.TempDir()); err == nil {
		t.Fatal("the download succeeded although the server has nothing")
	}
	testkit.Until(t, "the connection is closed", closed.Load)
}
