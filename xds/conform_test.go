package xds

import (
	"context"
	"strings"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	clusterservice "github.com/envoyproxy/go-control-plane/envoy/service/cluster/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	runtimev3 "github.com/envoyproxy/go-control-plane/envoy/service/runtime/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Tests for statements of the protocol that no other test covers. CONFORMANCE.md names each of
// them.

// oneOfEach returns one resource of each type that revisions can have.
func oneOfEach(t *testing.T) []*fsmpb.Resource {
	return []*fsmpb.Resource{
		cluster(t, "c", 1), listener(t, "l", 80), route(t, "r", "c"), virtualHost(t, "r", "v", "a.com"),
		resource(t, fsm.TypeScopedRoute, "s", scoped("s", "r")), resource(t, fsm.TypeRuntime, "rt", layer("rt")),
		resource(t, fsm.TypeExtension, "x", &corev3.TypedExtensionConfig{Name: "x"}),
	}
}

func scoped(name, route string) *routev3.ScopedRouteConfiguration {
	return &routev3.ScopedRouteConfiguration{Name: name, RouteConfigurationName: route}
}

func layer(name string) *runtimev3.Runtime { return &runtimev3.Runtime{Name: name} }

// Each type has its own service, with a method for each protocol (virtual hosts: delta only). The
// aggregated service serves all types.
func TestEveryServiceAndMethod(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(oneOfEach(t)...)
		f.endpoints("c", 1)
		for _, s := range []struct{ service, method, url, name string }{
			{"cluster.v3.ClusterDiscoveryService", "Clusters", fsm.TypeCluster, "c"},
			{"endpoint.v3.EndpointDiscoveryService", "Endpoints", fsm.TypeEndpoints, "c"},
			{"listener.v3.ListenerDiscoveryService", "Listeners", fsm.TypeListener, "l"},
			{"route.v3.RouteDiscoveryService", "Routes", fsm.TypeRoute, "r"},
			{"route.v3.ScopedRoutesDiscoveryService", "ScopedRoutes", fsm.TypeScopedRoute, "s"},
			{"route.v3.VirtualHostDiscoveryService", "VirtualHosts", fsm.TypeVirtualHost, "r/v"},
			{"secret.v3.SecretDiscoveryService", "Secrets", fsm.TypeSecret, ""},
			{"runtime.v3.RuntimeDiscoveryService", "Runtime", fsm.TypeRuntime, "rt"},
			{"extension.v3.ExtensionConfigDiscoveryService", "ExtensionConfigs", fsm.TypeExtension, "x"},
		} {
			for _, p := range []string{"Stream", "Delta"} {
				only := "/envoy.service." + s.service + "/" + p + s.method
				c, url := f.connect(only), ""
				if p == "Stream" && s.url == fsm.TypeVirtualHost {
					if err := c.end(); status.Code(err) != codes.Unimplemented {
						t.Fatalf("%s: ended with %v", only, err)
					}
					continue
				}
				want := s.name
				if p == "Stream" {
					want = s.name[strings.LastIndexByte(s.name, '/')+1:] // the name in the body
				}
				ads := f.connect(map[string]string{"Stream": adsState, "Delta": adsDelta}[p])
				for _, c := range []*client{c, ads} {
					if s.name == "" { // secrets are not part of a revision
						c.subscribe(url, "nowhere")
						if c.delta {
							c.accept("secret -nowhere")
						}
					} else {
						c.subscribe(url, s.name)
						c.accept(fsm.ShortType(s.url) + " " + want)
					}
					c.close()
					url = s.url // required on an aggregated stream
				}
			}
		}
	})
}

func TestPollingIsNotServed(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		_, err := clusterservice.NewClusterDiscoveryServiceClient(f.conn).FetchClusters(context.Background(), &discoveryv3.DiscoveryRequest{Node: node("p1", "web", "")})
		if status.Code(err) != codes.Unimplemented {
			t.Fatalf("answered with %v", err)
		}
	})
}

// The examples for wildcards in the xDS documentation, in order.
func TestWildcardExamples(t *testing.T) {
	t.Parallel()
	one := func(t *testing.T) []*fsmpb.Resource { return []*fsmpb.Resource{cluster(t, "A", 1), cluster(t, "B", 1)} }
	two := func(t *testing.T) []*fsmpb.Resource { return []*fsmpb.Resource{cluster(t, "A", 2), cluster(t, "B", 2)} }
	t.Run("sotw", func(t *testing.T) {
		simulated(t, func(t *testing.T) {
			f := newFixture(t)
			f.replace(one(t)...)
			c := f.connect(adsState)
			c.subscribe(fsm.TypeCluster) // "*"
			r := c.accept("cluster A B")
			c.sendNames(r, "*", "A") // "*" and "A"
			r = c.want("cluster A B")
			c.ack(r, "*", "A")
			f.replace(two(t)...)
			r = c.want("cluster A B")
			c.ack(r, "*", "A")
			c.sendNames(r, "A") // only "A"
			r = c.want("cluster A")
			c.ack(r, "A")
			f.replace(cluster(t, "A", 2), cluster(t, "B", 3))
			c.wantNothing()
			c.sendNames(r) // nothing: this is no wildcard, because names were given before
			c.ack(c.want("cluster"))
			f.replace(one(t)...)
			c.wantNothing()
		})
	})
	t.Run("delta", func(t *testing.T) {
		simulated(t, func(t *testing.T) {
			f := newFixture(t)
			f.replace(one(t)...)
			c := f.connect(adsDelta)
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster A B")
			c.subscribe(fsm.TypeCluster, "A")
			c.accept("cluster A")
			f.replace(two(t)...)
			c.accept("cluster A B")
			c.unsubscribe(fsm.TypeCluster, "*")
			testkit.Until(t, "A alone", func() bool { return !f.typeOf(fsm.TypeCluster).Wildcard })
			f.replace(cluster(t, "A", 3), cluster(t, "B", 3))
			c.accept("cluster A")
			c.unsubscribe(fsm.TypeCluster, "A")
			testkit.Until(t, "nothing", func() bool { return f.typeOf(fsm.TypeCluster).Names == 0 })
			f.replace(one(t)...)
			c.wantNothing()
		})
	})
}

// sendNames sends a state-of-the-world request that is no ACK: it has new names, but the last
// version and nonce.
func (c *client) sendNames(r *response, names ...string) {
	c.t.Helper()
	c.send(&discoveryv3.DiscoveryRequest{TypeUrl: r.url, ResponseNonce: r.nonce, VersionInfo: r.version, ResourceNames: names})
}

// An empty list and "*" both mean everything, also in a first request.
func TestWildcardNotations(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80))
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster, "*")
		r := c.want("cluster a")
		c.ack(r, "*")
		c.subscribe(fsm.TypeListener)
		c.accept("listener l")
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1), listener(t, "l", 80), listener(t, "m", 81))
		c.ack(c.want(c.byProtocol("cluster a b", "cluster b")), "*")
		c.accept(c.byProtocol("listener l m", "listener m"))
	})
}

// In delta, a first request that only unsubscribes subscribes to nothing.
func TestUnsubscribingFirst(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		c := f.connect(adsDelta)
		c.unsubscribe(fsm.TypeCluster, "*")
		c.wantNothing()
		c.subscribe(fsm.TypeCluster, "a")
		c.accept("cluster a")
		c.unsubscribe(fsm.TypeCluster, "never", "asked for")
		c.wantNothing()
	})
}

// If a fleet has no resources of a type, the proxy is told so for types that are sent whole, and in
// delta always.
func TestTypesWithoutResources(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		c := f.connect(method)
		for _, url := range []string{fsm.TypeListener, fsm.TypeScopedRoute} {
			c.subscribe(url)
			c.accept(fsm.ShortType(url))
		}
		for _, url := range []string{fsm.TypeRoute, fsm.TypeRuntime, fsm.TypeExtension, fsm.TypeSecret} {
			c.subscribe(url, "n")
			if c.delta {
				c.accept(fsm.ShortType(url) + " -n")
			}
		}
		c.wantNothing()
		f.replace(cluster(t, "a", 1), resource(t, fsm.TypeRuntime, "n", layer("n")))
		c.accept("runtime n")
	})
}

// Types may be requested in any order. Each has its own versions and nonces.
func TestTypesAreIndependent(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80), route(t, "r", "a"))
		f.endpoints("a", 1)
		c := f.connect(method)
		c.subscribe(fsm.TypeRoute, "r")
		routes := c.want("route r")
		c.subscribe(fsm.TypeEndpoints, "a")
		endpoints := c.want("endpoints a")
		// A request with the nonce of another type is no answer.
		mixed := *endpoints
		mixed.nonce = routes.nonce
		c.nack(&mixed, "not mine", "a")
		if s := f.typeOf(fsm.TypeEndpoints); s.Acked != "" || s.RejectedDetail != "" {
			t.Fatalf("after another type's nonce: %v", s)
		}
		c.nack(routes, "no", "r")
		c.ack(endpoints)
		c.subscribe(fsm.TypeListener)
		c.accept("listener l")
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		c.accept("endpoints a")
		c.wantNothing()
		testkit.Until(t, "each as it was answered", func() bool {
			return f.typeOf(fsm.TypeRoute).RejectedDetail == "no (route r)" &&
				f.typeOf(fsm.TypeEndpoints).Acked != "" && f.typeOf(fsm.TypeListener).RejectedDetail == ""
		})
	})
}

// Only the node in the first request counts.
func TestOnlyTheFirstNodeCounts(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80))
		f.replaceIn("default", "edge", listener(t, "other", 81))
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		c.node = node("p2", "edge", "")
		c.subscribe(fsm.TypeListener)
		c.accept("listener l")
	})
}

// A request is a NACK if it has error_detail, whatever its version is.
func TestANackIsItsErrorDetail(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		f.endpoints("b", 1)
		c := f.connect(adsState)
		c.subscribe(fsm.TypeEndpoints, "a")
		c.accept("endpoints a")
		f.endpoints("a", 2)
		r := c.want("endpoints a")
		c.send(&discoveryv3.DiscoveryRequest{
			TypeUrl: fsm.TypeEndpoints, ResponseNonce: r.nonce, VersionInfo: "an older one", ResourceNames: []string{"a"},
		})
		testkit.Until(t, "accepted", func() bool { return f.typeOf(fsm.TypeEndpoints).Acked == r.version })
		// A NACK may even name the version that it rejects. The new name still counts.
		c.sendNames(r, "a", "b")
		r = c.next()
		c.version[r.url] = r.version
		c.nack(r, "b is bad", "a", "b")
		c.ack(c.want("endpoints a"), "a", "b")
		c.nack(c.next(), "b is bad", "a", "b")
		testkit.Until(t, "rejected", func() bool { return f.typeOf(fsm.TypeEndpoints).RejectedDetail == "b is bad (service b)" })
		c.wantNothing()
	})
}

// Subscriptions count even if the nonce is stale. Their resources are sent after the answer to the
// response in flight.
func TestSubscriptionsCountWithAnyNonce(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		for i, name := range []string{"a", "b", "c"} {
			f.endpoints(name, uint32(i+1))
		}
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeEndpoints, "a")
		old := c.accept("endpoints a")
		f.endpoints("a", 9)
		r := c.want("endpoints a")
		c.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: fsm.TypeEndpoints, ResponseNonce: old.nonce, ResourceNamesSubscribe: []string{"b"}})
		c.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: fsm.TypeEndpoints, ResponseNonce: "of nobody", ResourceNamesSubscribe: []string{"c"}})
		c.wantNothing()
		c.ack(r)
		c.accept("endpoints b c")
		// An ACK can also subscribe.
		f.endpoints("a", 10)
		r = c.want("endpoints a")
		c.send(&discoveryv3.DeltaDiscoveryRequest{
			TypeUrl: fsm.TypeEndpoints, ResponseNonce: r.nonce, ResourceNamesSubscribe: []string{"d"}, ResourceNamesUnsubscribe: []string{"b"},
		})
		c.accept("endpoints -d")
		c.wantNothing()
	})
}

// The newest request of a type replaces the earlier ones.
func TestNewestRequestWins(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		for _, name := range []string{"a", "b", "c"} {
			f.endpoints(name, 1)
		}
		c := f.connect(adsState)
		c.subscribe(fsm.TypeEndpoints, "a")
		r := c.want("endpoints a")
		c.sendNames(&response{url: r.url}, "a", "b")
		c.sendNames(&response{url: r.url}, "c")
		c.wantNothing()
		c.ack(r, "c")
		c.ack(c.want("endpoints c"), "c")
		f.endpoints("b", 2)
		c.wantNothing()
	})
}

// A proxy that reconnects with one more name gets that resource, although its version_info is up to
// date for the others.
func TestReconnectForOneMoreName(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		f.endpoints("b", 1)
		const endpoints = "/envoy.service.endpoint.v3.EndpointDiscoveryService/StreamEndpoints"
		c := f.connect(endpoints)
		c.subscribe(fsm.TypeEndpoints, "a")
		c.accept("endpoints a")
		again := f.connect(endpoints)
		again.version = c.version
		c.close()
		again.subscribe(fsm.TypeEndpoints, "a", "b")
		again.ack(again.want("endpoints a b"), "a", "b")
		again.wantNothing()
	})
}

// The version of a type changes if one of its resources does, and never because of other types.
func TestVersionInfo(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80))
		c := f.connect(adsState)
		c.subscribe(fsm.TypeCluster)
		one := c.accept("cluster a")
		c.subscribe(fsm.TypeListener)
		c.accept("listener l")
		f.replace(cluster(t, "a", 2), listener(t, "l", 80))
		two := c.accept("cluster a")
		c.wantNothing()
		f.replace(cluster(t, "a", 1), listener(t, "l", 80))
		if back := c.accept("cluster a"); two.version == one.version || back.version != one.version {
			t.Fatalf("versions %q %q %q", one.version, two.version, back.version)
		}
		// The version is the same on other streams.
		d := f.connect(adsState)
		d.subscribe(fsm.TypeCluster)
		if r := d.want("cluster a"); r.version != one.version {
			t.Fatalf("version %q on another stream, want %q", r.version, one.version)
		}
	})
}

// Clusters subscribed to by name, with and without a wildcard, as Envoy's on-demand filter does.
// The proxy is answered at once, also if the cluster does not exist, and when it is created or
// removed later.
func TestClustersOnDemand(t *testing.T) {
	t.Parallel()
	for name, wildcard := range map[string]bool{"alone": false, "next to a wildcard": true} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				f := newFixture(t)
				f.replace(cluster(t, "a", 1))
				c := f.connect(adsDelta)
				if wildcard {
					c.subscribe(fsm.TypeCluster, "*")
					c.accept("cluster a")
				}
				c.subscribe(fsm.TypeCluster, "late")
				c.accept("cluster -late")
				f.replace(cluster(t, "a", 1), cluster(t, "late", 1))
				c.accept("cluster late")
				c.subscribe(fsm.TypeCluster, "a") // the proxy is answered even if it has it
				c.accept("cluster a")
				f.replace(cluster(t, "a", 1))
				c.accept("cluster -late")
				c.unsubscribe(fsm.TypeCluster, "late")
				if wildcard {
					c.accept("cluster -late")
				}
				testkit.Until(t, "dropped", func() bool { return f.typeOf(fsm.TypeCluster).Names == 1 })
				f.replace(cluster(t, "a", 2), cluster(t, "late", 2))
				c.accept(map[bool]string{true: "cluster a late", false: "cluster a"}[wildcard])
				c.wantNothing()
			})
		})
	}
}

// Routes can be subscribed to one by one.
func TestRoutesOnDemand(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), route(t, "r", "a"), route(t, "s", "a"))
		c := f.connect(method)
		c.subscribe(fsm.TypeRoute, "r")
		r := c.accept("route r")
		if c.delta {
			c.subscribe(fsm.TypeRoute, "s")
		} else {
			c.sendNames(r, "r", "s")
		}
		// In the state of the world, a request that repeats a nonce gets all resources.
		c.ack(c.want(c.byProtocol("route r s", "route s")), "r", "s")
		f.replace(cluster(t, "a", 1), route(t, "r", "b"), route(t, "s", "a"), route(t, "t", "a"))
		c.ack(c.want("route r"), "r", "s")
		c.wantNothing()
	})
}

// xdstp names have no special meaning.
func TestXdstpNames(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		const name = "xdstp://authority/envoy.config.cluster.v3.Cluster/some/cluster?a=b&c=d#entry"
		f := newFixture(t)
		f.replace(cluster(t, name, 1), cluster(t, "a", 1))
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster, name)
		c.ack(c.want("cluster "+name), name)
		f.replace(cluster(t, name, 2), cluster(t, "a", 2))
		c.ack(c.want("cluster "+name), name)
		c.wantNothing()
	})
}

// Names can be in locators, besides plain ones.
func TestNamesInLocators(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		c := f.connect(method)
		l := []*discoveryv3.ResourceLocator{{Name: "b", DynamicParameters: map[string]string{"ignored": "x"}}}
		if c.delta {
			c.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: fsm.TypeCluster, ResourceNamesSubscribe: []string{"a"}, ResourceLocatorsSubscribe: l})
			c.accept("cluster a b")
			c.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: fsm.TypeCluster, ResourceLocatorsUnsubscribe: l})
			testkit.Until(t, "a alone", func() bool { return f.typeOf(fsm.TypeCluster).Names == 1 })
			f.replace(cluster(t, "a", 2), cluster(t, "b", 2))
			c.accept("cluster a")
		} else {
			c.send(&discoveryv3.DiscoveryRequest{TypeUrl: fsm.TypeCluster, ResourceNames: []string{"a"}, ResourceLocators: l})
			c.want("cluster a b")
		}
		c.wantNothing()
	})
}
