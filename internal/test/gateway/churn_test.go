//go:build full

package gateway

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestRouteChurn changes the routes that are in use hundreds of times. Backends come and go, so
// clusters are created and removed too, including the one that the WebSockets were routed to.
func TestRouteChurn(t *testing.T) {
	t.Parallel() // only with tests that have their own Envoy
	f := newFleet(t, "edge", edge)
	f.change(t, f.replacement(scenario{documents: webGateway + "--- HTTPRoute app\nrules: [{to: a}]"}))
	listeners := f.generated(t, "listener")

	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	repeat := func(name string, try func() error) {
		clients.Go(func() {
			for done := false; !done; time.Sleep(5 * time.Millisecond) {
				done = ctx.Err() != nil
				if err := try(); err != nil {
					t.Errorf("%s: %v", name, err)
					return
				}
			}
		})
	}
	for _, url := range []string{"ws://x.test/", "wss://x.test/"} {
		conn, r := f.dialWebSocket(t.Context(), call{url: url})
		if r.err != nil {
			t.Fatal(r.err)
		}
		t.Cleanup(func() { _ = conn.CloseNow() })
		repeat(url, func() error { return pingPong(t.Context(), conn) })
	}
	for _, c := range []call{{url: "http://x.test/"}, {url: "https://x.test/", http2: true}} {
		transport := f.transport(c)
		t.Cleanup(transport.CloseIdleConnections)
		repeat(c.url, func() error {
			// Go does not repeat a POST on a new connection, which would hide a failure.
			response, err := transport.RoundTrip(must(http.NewRequest(http.MethodPost, c.url, http.NoBody)))
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusOK {
				return fmt.Errorf("status %s", response.Status)
			}
			return nil
		})
	}

	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	for i := 0; i < 300 && !t.Failed(); i++ {
		set := f.update(randomRoutes(random, i))
		// Half of the changes arrive while Envoy is still busy with the previous one.
		if random.IntN(2) == 0 {
			f.change(t, set)
			continue
		}
		set.Strategy = &wire.Strategy{Preset: "now"}
		if _, err := api.Change(t.Context(), f.name, set, client.ChangeOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	f.change(t, f.update("--- HTTPRoute app\nrules: [{to: c}]"))
	f.check(t, call{url: "http://x.test/", want: "c"})
	if !maps.Equal(listeners, f.generated(t, "listener")) {
		t.Error("route changes changed a listener")
	}
}

func randomRoutes(random *rand.Rand, i int) string {
	backend := func() string { return []string{"a", "b", "c", "static"}[random.IntN(4)] }
	filter := []string{
		fmt.Sprintf("{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Change, value: n%d}]}}", i),
		`{type: CORS, cors: {allowOrigins: ["*"]}}`,
		"{type: RequestMirror, requestMirror: {percent: 10, backendRef: {name: " + backend() + ", port: 80}}}",
	}[random.IntN(3)]
	return fmt.Sprintf(`
--- Service static
metadata: {annotations: {ecp.internal/addresses: "127.0.0.1:<port of %s>"}}
--- HTTPRoute app
rules: [{filters: [%s], backendRefs: [{name: %s, port: 80}, {name: %s, port: 80, weight: %d}]}]
--- GRPCRoute other
hostnames: [host-%d.test]
rules: [{to: %s}]`, []string{"a", "b"}[random.IntN(2)], filter, backend(), backend(), random.IntN(2), i, backend())
}
