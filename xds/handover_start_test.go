package xds

import (
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/content"
)

// cutOffNode returns a node that is behind. Its cluster "a" has a timeout of one second.
func cutOffNode(t *testing.T) *fixture {
	f := newSocketFixture(t)
	f.server.conns.after = closeAfter
	f.replace(staticCluster(t, "a", 1))
	f.isBehind.Store(true)
	testkit.Until(t, "the handover begins", f.server.handover.active.Load)
	return f
}

// loadBalancer returns an address whose connections go to the node that choose returns.
func loadBalancer(t *testing.T, choose func() *fixture) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			if node, err := net.Dial("tcp", choose().address); err == nil {
				local.Pipe(client, node)
			} else {
				client.Close()
			}
		}
	}()
	return ln.Addr().String()
}

func TestRestartedEnvoyNeverStartsFromACutOffNode(t *testing.T) {
	t.Parallel()
	for _, route := range []string{"direct", "load balancer"} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			stale, current := cutOffNode(t), newSocketFixture(t)
			current.replace(staticCluster(t, "a", 2))
			// tried means that the present Envoy has connected to the cut-off node.
			var tried atomic.Bool
			servers := []string{loadBalancer(t, func() *fixture {
				if tried.Swap(true) && route != "direct" {
					return current
				}
				return stale
			})}
			if route == "direct" {
				servers = append(servers, current.address)
			}
			for visits := 0; visits < 3; {
				tried.Store(false)
				e := startEnvoy(t, content.Delta, servers...)
				var first string
				testkit.Until(t, "Envoy has a configuration", func() bool {
					first, _ = e.clusters()
					return first != ""
				})
				if first != "a:2s" || stale.proxy("p1") != nil {
					t.Fatalf("after %d earlier visits, the cut-off node served Envoy, which has %s", visits, first)
				}
				e.Kill()
				if !tried.Load() {
					continue
				}
				if visits++; visits == 1 {
					time.Sleep(refuseStartFor)
				}
			}
		})
	}
}

func TestEnvoyStartsIfItReachesOnlyACutOffNode(t *testing.T) {
	t.Parallel()
	stale := cutOffNode(t)
	// The other node is down. The refusals of metrics must not close the connection.
	text, err := bootstrap.Envoy(bootstrap.Options{
		Proxy: "p1", Fleet: "web", XDS: []string{stale.address, "127.0.0.1:1"}, OwnAddresses: true,
		MetricsInterval: 300 * time.Millisecond,
	})
	check(t, err)
	envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: text, Dir: t.TempDir()})
	check(t, err)
	t.Cleanup(envoy.Kill)
	(&realEnvoy{envoy, t}).wantClusters("a:1s")
}

func TestAttemptsOfAStartingProxy(t *testing.T) {
	t.Parallel()
	var unpooled []string
	for i := range maxStartConnections - 1 {
		unpooled = append(unpooled, fmt.Sprintf("30s %d wait", i))
	}
	// An attempt has the time since the previous one, its connection, and the expected result.
	for name, attempts := range map[string][]string{
		"slow retry":              {"0s a wait", "1m a serve"},
		"restarts":                {"0s a wait", "10s b wait", "3s c wait", "1m d wait"},
		"restart after admission": {"0s a wait", "2s a serve", "3s b wait"},
		"load balancer":           {"0s a wait", "200ms a close", "400ms b close", "3s c wait", "1500ms c wait", "1s c serve"},
		"several nodes":           {"0s a wait", "700ms a wait", "5s a serve"},
		"several load balancers":  {"0s a wait", "200ms b close", "400ms a close"},
		"no connection is reused": append(unpooled, "30s y serve", "10s z wait"),
	} {
		h, id, now := newHandover(nil), Identity{Proxy: "p"}, time.Now()
		h.active.Store(true)
		for i, attempt := range attempts {
			words := strings.Fields(attempt)
			gap, err := time.ParseDuration(words[0])
			check(t, err)
			now = now.Add(gap)
			h.due(nil, 0, now)
			got := "close"
			if !h.refusesStart(id, words[1], strings.HasPrefix(name, "several"), now) {
				got = "serve"
			} else if h.awaitsRetry(id, words[1]) {
				got = "wait"
			}
			if got != words[2] {
				t.Errorf("%s: attempt %d: got %s, want %s", name, i, got, words[2])
			}
		}
	}
}

func TestProxyThatStartsFromACutOffNodeSearchesAgain(t *testing.T) {
	t.Parallel()
	h, st, now := newHandover(nil), &stream{id: Identity{Proxy: "p"}}, time.Now()
	h.active.Store(true)
	for h.refuses(st.id, now) {
		now = now.Add(time.Second)
	}
	for h.refusesStart(st.id, "a", false, now) {
		now = now.Add(time.Second)
	}
	st.session.Since = now
	if len(h.due([]*stream{st}, 1, now.Add(startGrace/2))) != 0 || len(h.due([]*stream{st}, 1, now.Add(startGrace))) != 1 {
		t.Error("the proxy must be sent away when its grace period ends")
	}
}
