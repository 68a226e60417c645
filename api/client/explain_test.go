package client_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

func TestExplainIsARead(t *testing.T) {
	t.Parallel()
	requests := make(chan *http.Request, 2)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- r
		w.Header().Set(wire.HeaderIndex, "7")
		_, _ = w.Write([]byte("{}"))
	}))
	defer server.Close()
	c, err := client.New(client.Options{Servers: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, want := range []string{"", "min_index=7"} {
		if _, err := c.Explain(t.Context(), "edge", wire.ExplainRequest{URL: "http://shop.test"}); err != nil {
			t.Fatal(err)
		}
		if r := <-requests; r.URL.RawQuery != want || r.Header.Get(wire.HeaderIdempotencyKey) != "" {
			t.Errorf("got query %q and headers %v, want %q and no Idempotency-Key", r.URL.RawQuery, r.Header, want)
		}
	}
}
