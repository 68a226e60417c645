package xds

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	routerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/content"
)

// forwardingListener returns an HTTP listener with the route configuration r.
func forwardingListener(t *testing.T, port int) *fsmpb.Resource {
	router, err := anypb.New(&routerv3.Router{})
	check(t, err)
	manager, err := anypb.New(&hcmv3.HttpConnectionManager{
		StatPrefix:     "web",
		RouteSpecifier: &hcmv3.HttpConnectionManager_Rds{Rds: &hcmv3.Rds{RouteConfigName: "r", ConfigSource: ads()}},
		HttpFilters:    []*hcmv3.HttpFilter{{Name: "router", ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: router}}},
	})
	check(t, err)
	filter := &listenerv3.Filter{Name: "http", ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: manager}}
	return resource(t, fsm.TypeListener, "l", &listenerv3.Listener{
		Name: "l", Address: address(uint32(port)), FilterChains: []*listenerv3.FilterChain{{Filters: []*listenerv3.Filter{filter}}},
	})
}

// routeTo returns the route configuration r, which forwards all requests to a cluster.
func routeTo(t *testing.T, cluster string) *fsmpb.Resource {
	all := &routev3.Route{
		Match:  &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: "/"}},
		Action: &routev3.Route_Route{Route: &routev3.RouteAction{ClusterSpecifier: &routev3.RouteAction_Cluster{Cluster: cluster}}},
	}
	return resource(t, fsm.TypeRoute, "r", &routev3.RouteConfiguration{
		Name: "r", VirtualHosts: []*routev3.VirtualHost{{Name: "all", Domains: []string{"*"}, Routes: []*routev3.Route{all}}},
	})
}

// namedBackend starts a server that responds with a name, and returns a cluster of that name for it.
func namedBackend(t *testing.T, name string) *fsmpb.Resource {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, name) }))
	t.Cleanup(server.Close)
	port := netip.MustParseAddrPort(server.Listener.Addr().String()).Port()
	return clusterOf(t, &clusterv3.Cluster{
		Name: name, ConnectTimeout: durationpb.New(time.Minute), LoadAssignment: assignment(name, uint32(port)),
	})
}

// backendAt returns the name of the backend that serves a request to an Envoy's port.
func backendAt(t *testing.T, port int) (string, error) {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/", port), http.NoBody)
	check(t, err)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("the response has the status %d", resp.StatusCode)
	}
	return string(body), err
}

// breakStream ends the stream of the proxy p1, and waits for its next one.
func (f *fixture) breakStream() {
	f.t.Helper()
	testkit.Until(f.t, "the proxy's record", func() bool { return f.proxy("p1") != nil })
	old := f.server.tracked()[0]
	old.end(errDraining())
	testkit.Until(f.t, "a new stream", func() bool {
		streams := f.server.tracked()
		return len(streams) == 1 && streams[0] != old
	})
}

// The cluster never finishes warming, so only its deletion ends that.
func TestEnvoyReconnectsWhileAClusterWarms(t *testing.T) {
	bothEnvoys(t, func(t *testing.T, p content.Protocol) {
		f := newSocketFixture(t, func(c *Config) { c.GateTimeout, c.WarmingGrace = time.Second, 200*time.Millisecond })
		f.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
		ports, err := launch.FreePorts(1)
		check(t, err)
		l, old, next := forwardingListener(t, ports[0]), namedBackend(t, "old"), namedBackend(t, "next")
		hanging := silentCluster(t, "hanging", 1)
		f.replace(l, routeTo(t, "old"), old)
		envoy := startEnvoy(t, p, f.address)
		testkit.Eventually(t, "the first backend", func() error { _, err := backendAt(t, ports[0]); return err })
		f.replace(l, routeTo(t, "old"), old, hanging)
		envoy.wantClusters("hanging:1s* old:60s")

		f.breakStream()
		revision := f.replace(l, routeTo(t, "next"), next, hanging)
		testkit.Until(t, "the next backend", func() bool {
			name, err := backendAt(t, ports[0])
			check(t, err)
			return name == "next"
		})
		envoy.wantClusters("hanging:1s* next:60s")
		if got := f.sync("p1", revision); got.State != fsmpb.ProxySync_PENDING || !strings.Contains(got.WaitingFor, "warming") {
			t.Errorf("while the cluster warms: %v", got)
		}

		revision = f.replace(l, routeTo(t, "next"), next)
		envoy.wantClusters("next:60s")
		if got := f.settled(revision); got.State != fsmpb.ProxySync_SYNCED {
			t.Errorf("after the deletion: %v", got)
		}
	})
}

// envoyNode returns the node of an Envoy with the ID p1.
func envoyNode() *corev3.Node {
	n := node("p1", "web", "")
	n.UserAgentName = "envoy"
	n.UserAgentVersionType = &corev3.Node_UserAgentVersion{UserAgentVersion: "1.40.0"}
	return n
}

// reconnectWithoutCDS starts an Envoy, with or without CDS, and returns its next stream, which has
// subscribed only to listeners. The new stream comes long before allTypesAfter.
func (f *fixture) reconnectWithoutCDS(usesCDS bool) *client {
	f.t.Helper()
	f.replace(cluster(f.t, "a", 1), listener(f.t, "l", 80))
	c := f.connectAs(adsDelta, envoyNode())
	if usesCDS {
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
	}
	c.subscribe(fsm.TypeListener)
	listeners := c.accept("listener l")
	time.Sleep(time.Second)
	c.close()
	time.Sleep(time.Second)
	c = f.connectAs(adsDelta, envoyNode())
	c.resume(fsm.TypeListener, listeners.versions)
	return c
}

func TestWarmingProxyStaysPendingAndKeepsItsTypes(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newRollouts(t)
		c := f.reconnectWithoutCDS(true)
		clusters := c.want("cluster a")
		time.Sleep(2 * overdueAfter)
		f.wantSync("p1", 1, "PENDING", 0)
		if overdue := f.server.answerOverdue(&fsmpb.OverdueQuery{Tenant: "default"}); len(overdue.Proxies) != 1 {
			t.Errorf("the proxy is not overdue: %v", overdue)
		}
		if types := f.proxy("p1").Types; types != nil {
			t.Errorf("the recorded types are %v", types)
		}

		// Its listeners do not wait for an end that may never come.
		f.replace(cluster(t, "a", 1), listener(t, "l", 81))
		c.accept("listener l")
		c.resume(fsm.TypeCluster, clusters.versions)
		c.wantNothing()
		f.wantSync("p1", 2, "SYNCED", 2)
	})
}

func TestEnvoyWithStaticClustersDoesNotWait(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newRollouts(t)
		c := f.reconnectWithoutCDS(false)
		time.Sleep(10 * time.Second)
		c.wantNothing()
		f.wantSync("p1", 1, "SYNCED", 1)
		if types := f.proxy("p1").Types; !slices.Equal(types, []string{fsm.TypeListener}) {
			t.Errorf("the recorded types are %v", types)
		}

		// A type that comes late corrects the record.
		time.Sleep(allTypesAfter)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		time.Sleep(time.Second)
		if types := f.proxy("p1").Types; types != nil {
			t.Errorf("the recorded types are %v", types)
		}
	})
}

// Without an earlier record, a stream without CDS may well belong to an Envoy with static clusters.
func TestUnknownEnvoyIsNotTakenForWarming(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newRollouts(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80))
		c := f.connectAs(adsDelta, envoyNode())
		c.resume(fsm.TypeListener, map[string]string{"l": "from elsewhere"})
		listeners := c.accept("listener l")
		f.wantSync("p1", 1, "SYNCED", 1)

		// The record that the first stream has made is no evidence of CDS either.
		time.Sleep(time.Second)
		c.close()
		time.Sleep(time.Second)
		c = f.connectAs(adsDelta, envoyNode())
		c.resume(fsm.TypeListener, listeners.versions)
		time.Sleep(10 * time.Second)
		c.wantNothing()
		f.wantSync("p1", 1, "SYNCED", 1)
	})
}

// The record has the types of only one of a proxy's streams, and says nothing about the other one.
func TestProxyWithTwoAggregatedStreamsIsNotTakenForWarming(t *testing.T) {
	for _, order := range [][]string{{fsm.TypeCluster, fsm.TypeListener}, {fsm.TypeListener, fsm.TypeCluster}} {
		for _, uptime := range []time.Duration{time.Second, 2 * allTypesAfter} {
			t.Run(fmt.Sprintf("%s first, for %s", fsm.ShortType(order[0]), uptime), func(t *testing.T) {
				simulated(t, func(t *testing.T) { reconnectTwoStreams(t, order, uptime) })
			})
		}
	}
}

// reconnectTwoStreams opens one aggregated stream for each type, and replaces them after some time.
func reconnectTwoStreams(t *testing.T, types []string, uptime time.Duration) {
	f := newRollouts(t)
	f.replace(cluster(t, "a", 1), listener(t, "l", 80))
	resources := map[string]string{fsm.TypeCluster: "cluster a", fsm.TypeListener: "listener l"}
	clients, versions := map[string]*client{}, map[string]map[string]string{}
	for _, url := range types {
		clients[url] = f.connectAs(adsDelta, envoyNode())
		clients[url].subscribe(url)
		versions[url] = clients[url].accept(resources[url]).versions
		time.Sleep(time.Second)
	}
	for range 2 {
		time.Sleep(uptime)
		for _, c := range clients {
			c.close()
		}
		for _, url := range types {
			time.Sleep(5 * time.Second)
			clients[url] = f.connectAs(adsDelta, envoyNode())
			clients[url].resume(url, versions[url])
		}
		time.Sleep(10 * time.Second)
		clients[fsm.TypeListener].wantNothing()
		f.wantSync("p1", 1, "SYNCED", 1)
	}
}

func TestWarmingProxyWithStaticListenersStaysPending(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newRollouts(t)
		f.replace(cluster(t, "a", 1))
		c := f.connectAs(adsDelta, envoyNode())
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		c.subscribe(fsm.TypeEndpoints, "a")
		time.Sleep(2 * allTypesAfter)
		c.close()

		c = f.connectAs(adsDelta, envoyNode())
		c.resume(fsm.TypeEndpoints, map[string]string{"a": "earlier"})
		time.Sleep(10 * time.Second)
		if got := f.sync("p1", 1); !strings.Contains(got.WaitingFor, "warming") {
			t.Errorf("while a cluster warms: %v", got)
		}
	})
}
