package xds

import (
	"fmt"
	"net/http"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	corsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/cors/v3"
	routerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/content"
)

func typedConfig(t testing.TB, m proto.Message) *anypb.Any {
	config, err := anypb.New(m)
	check(t, err)
	return config
}

// extension returns an HTTP filter that lets all requests pass.
func extension(t testing.TB, name string) *fsmpb.Resource {
	config := &corev3.TypedExtensionConfig{Name: name, TypedConfig: typedConfig(t, &corsv3.Cors{})}
	return resource(t, fsm.TypeExtension, name, config)
}

// subscribeWithExtension subscribes to clusters, listeners and an extension. It accepts them, and
// returns their versions.
func (c *client) subscribeWithExtension(name string) map[string]map[string]string {
	c.t.Helper()
	have := map[string]map[string]string{}
	names := map[string][]string{fsm.TypeExtension: {name}}
	for _, url := range []string{fsm.TypeCluster, fsm.TypeListener, fsm.TypeExtension} {
		c.subscribe(url, names[url]...)
		r := c.next()
		c.ack(r)
		have[url] = r.versions
	}
	return have
}

// The state-of-the-world protocol cannot remove an extension at all.
func TestExtensionsAreRemovedLast(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(listener(t, "l", 80), extension(t, "x"))
		c := f.connect(method)
		c.subscribeWithExtension("x")

		f.replace(listener(t, "l", 81))
		listeners := c.want("listener l")
		c.wantNothing()
		c.nack(listeners, "no")
		c.wantNothing()

		rev := f.replace(listener(t, "l", 82))
		c.accept("listener l")
		if c.delta {
			c.accept("extension -x")
		}
		c.wantNothing()
		f.wantSync("p1", rev, "SYNCED", rev)
	})
}

func TestExtensionsAreRemovedLastAfterReconnect(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(listener(t, "l", 80), extension(t, "x"))
		c := f.connect(method)
		have := c.subscribeWithExtension("x")
		c.close()
		testkit.Until(t, "stream ended", func() bool { return f.server.Streams() == 0 })
		f.replace(listener(t, "l", 81))

		c = f.resumeAll(c, have, map[string][]string{fsm.TypeExtension: {"x"}}, fsm.TypeExtension, fsm.TypeCluster)
		if c.delta {
			c.accept("cluster")
		}
		c.wantNothing() // the proxy may still ask for listeners
		if c.delta {
			c.resume(fsm.TypeListener, have[fsm.TypeListener])
		} else {
			c.subscribe(fsm.TypeListener)
		}
		c.nack(c.want("listener l"), "no")
		c.wantNothing()

		f.replace(listener(t, "l", 82))
		c.accept("listener l")
		if c.delta {
			c.accept("extension -x")
		}
		c.wantNothing()
	})
}

// filteredListener returns a listener that responds with 200, after the discovered filters. Envoy rejects
// it unless it has a router.
func filteredListener(t testing.TB, port int, router bool, discovered ...string) *fsmpb.Resource {
	respond := &routev3.Route{
		Match:  &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: "/"}},
		Action: &routev3.Route_DirectResponse{DirectResponse: &routev3.DirectResponseAction{Status: http.StatusOK}},
	}
	host := &routev3.VirtualHost{Name: "all", Domains: []string{"*"}, Routes: []*routev3.Route{respond}}
	manager := &hcmv3.HttpConnectionManager{
		StatPrefix: "l",
		RouteSpecifier: &hcmv3.HttpConnectionManager_RouteConfig{
			RouteConfig: &routev3.RouteConfiguration{VirtualHosts: []*routev3.VirtualHost{host}},
		},
	}
	passing := typedConfig(t, &corsv3.Cors{})
	for _, name := range discovered {
		source := &corev3.ExtensionConfigSource{ConfigSource: ads(), TypeUrls: []string{passing.TypeUrl}}
		manager.HttpFilters = append(manager.HttpFilters, &hcmv3.HttpFilter{
			Name: name, ConfigType: &hcmv3.HttpFilter_ConfigDiscovery{ConfigDiscovery: source},
		})
	}
	last := passing
	if router {
		last = typedConfig(t, &routerv3.Router{})
	}
	manager.HttpFilters = append(manager.HttpFilters, &hcmv3.HttpFilter{
		Name: "last", ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: last},
	})
	filter := &listenerv3.Filter{Name: "http", ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: typedConfig(t, manager)}}
	return resource(t, fsm.TypeListener, "l", &listenerv3.Listener{
		Name: "l", Address: address(uint32(port)), FilterChains: []*listenerv3.FilterChain{{Filters: []*listenerv3.Filter{filter}}},
	})
}

// A listener whose filter has lost its configuration responds with 500.
func TestRejectedListenerKeepsItsExtension(t *testing.T) {
	bothEnvoys(t, func(t *testing.T, p content.Protocol) {
		ports, err := launch.FreePorts(1)
		check(t, err)
		serves := func() error {
			resp, err := http.Get("http://" + launch.Loopback(ports[0]))
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				return fmt.Errorf("the listener responds with %s", resp.Status)
			}
			return nil
		}
		f := newSocketFixture(t)
		f.replace(filteredListener(t, ports[0], true, "x"), extension(t, "x"))
		startEnvoy(t, p, f.address)
		testkit.Eventually(t, "the listener serves", serves)

		rev := f.replace(filteredListener(t, ports[0], false))
		if got := f.settled(rev); got.State != fsmpb.ProxySync_REJECTED {
			t.Fatalf("a listener without a router: %v", got)
		}
		for range 20 {
			check(t, serves())
		}

		rev = f.replace(filteredListener(t, ports[0], true))
		testkit.Until(t, "the proxy is synced", func() bool { return f.sync("p1", rev).State == fsmpb.ProxySync_SYNCED })
	})
}
