//go:build full

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/xds"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// The tests in this file use gRPC as an xDS client that shares no code with Envoy. It uses
// the state-of-the-world protocol and asks for all resources by name, never by wildcard.

// grpcBootstrap returns the bootstrap of a gRPC program in the fleet "mesh".
func grpcBootstrap(c *cluster, id string) []byte {
	c.ecpctl(0, "", "fleets", "create", "mesh") // otherwise, a notice precedes the JSON
	text := c.ecpctl(0, "", "bootstrap", id, "--fleet", "mesh", "--grpc")
	return []byte(strings.Replace(text, "{", `{"authorities": {"edge": {}},`, 1))
}

// greeterNames are a gRPC target and the names of its listener and route configuration.
type greeterNames struct{ target, listener, route string }

func namesOfGreeter() map[string]greeterNames {
	const edge = "xdstp://edge/envoy.config."
	return map[string]greeterNames{
		"plain": {"xds:///greeter", "greeter", "greeter"},
		"xdstp": {"xds://edge/greeter", edge + "listener.v3.Listener/greeter", edge + "route.v3.RouteConfiguration/greeter"},
	}
}

// withFilter returns the listener with an additional filter before the router.
func (n greeterNames) withFilter(config string) string {
	return fmt.Sprintf(grpcListener, config, n.listener, n.route)
}

const grpcListener = `---
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: %[2]s
api_listener:
  api_listener:
    "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
    stat_prefix: greeter
    rds: {route_config_name: "%[3]s", config_source: {ads: {}, resource_api_version: V3}}
    http_filters:
      - name: first
        typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.%[1]s}
      - name: router
        typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
`

// routeTo returns a route to a cluster, the cluster and its endpoints.
func (n greeterNames) routeTo(cluster, address string) string {
	_, port, _ := net.SplitHostPort(address)
	return fmt.Sprintf(`---
"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: %[2]s
virtual_hosts:
  - name: all
    domains: ["*"]
    routes: [{match: {prefix: ""}, route: {cluster: %[1]s}}]
---
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: %[1]s
type: EDS
eds_cluster_config: {eds_config: {ads: {}, resource_api_version: V3}}
`, cluster, n.route) + grpcEndpoints(cluster, port)
}

func grpcEndpoints(service, port string) string {
	return fmt.Sprintf(`---
"@type": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment
cluster_name: %s
endpoints:
  - locality: {region: r, zone: z}
    load_balancing_weight: 1
    lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: %s}}}}]
`, service, port)
}

const faultFilter = "fault.v3.HTTPFault"

func TestProxylessGRPCClient(t *testing.T) {
	t.Parallel()
	for kind, names := range namesOfGreeter() {
		t.Run(kind, func(t *testing.T) { testGRPCClient(t, names) })
	}
}

// TestReleasedGRPCBootstraps: a gRPC program whose bootstrap a released version has printed gets its configuration.
func TestReleasedGRPCBootstraps(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	greeter := startGreeter(t)
	c.ecpctl(0, strings.ReplaceAll(example(t, "grpc/*.yaml"), "50051", portOf(greeter)), "apply", "-f", "-", "--fleet", "edge")
	for name, text := range releasedBootstraps(t, c.options[0].Ports.XDS, "grpc") {
		conn := dialXDS(t, "xds:///greeter", []byte(text))
		testkit.Eventually(t, name+" calls the greeter", func() error { return greets(conn, greeter) })
		testkit.Eventually(t, name+" is registered", func() error { return c.synced(name, 1) })
	}
}

func testGRPCClient(t *testing.T, names greeterNames) {
	c := startCluster(t, 1, "")
	one, two, three := startGreeter(t), startGreeter(t), startGreeter(t)
	apply := func(yaml string, want int) string {
		return c.ecpctl(want, yaml, "apply", "-f", "-", "--fleet", "mesh", "--wait=2m")
	}
	apply(names.withFilter(faultFilter)+names.routeTo("a", one), 0)

	conn := dialXDS(t, names.target, grpcBootstrap(c, "grpc-client"))
	answers := func(want string) {
		t.Helper()
		testkit.Eventually(t, want+" answers the calls", func() error { return greets(conn, want) })
	}
	answers(one)
	testkit.Eventually(t, "the client is registered", func() error { return c.synced("grpc-client", 1) })

	apply(grpcEndpoints("a", portOf(two)), 0)
	answers(two)

	apply(names.routeTo("b", three), 0)
	answers(three)

	// gRPC does not know this filter, but Envoy's validation rules allow it.
	out := apply(names.withFilter("buffer.v3.Buffer, max_request_bytes: 1"), 4)
	if !strings.Contains(out, "grpc-client") || !strings.Contains(out, "buffer.v3.Buffer") {
		t.Errorf("the output does not show the rejection:\n%s", out)
	}
	answers(three)
	apply(names.withFilter(faultFilter), 0)
	answers(three)
}

func TestProxylessGRPCServer(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := ln.Addr().String()
	modes := make(chan connectivity.ServingMode, 100)
	server, err := xds.NewGRPCServer(xds.BootstrapContentsForTesting(grpcBootstrap(c, "grpc-server")),
		xds.ServingModeCallback(func(_ net.Addr, m xds.ServingModeChangeArgs) { modes <- m.Mode }))
	if err != nil {
		t.Fatal(err)
	}
	serveGreeter(t, server, ln)

	c.ecpctl(0, serverListener(address), "apply", "-f", "-", "--fleet", "mesh", "--wait=2m")

	conn := dialGreeter(t, address)
	testkit.Eventually(t, "the server has its listener and route", func() error { return greets(conn, address) })
	if mode := <-modes; mode != connectivity.ServingModeServing {
		t.Errorf("the server's first mode is %v, want %v", mode, connectivity.ServingModeServing)
	}
	testkit.Eventually(t, "the server is registered", func() error { return c.synced("grpc-server", 1) })
}

// serverListener returns the listener and the routes of a gRPC server.
func serverListener(address string) string {
	return fmt.Sprintf(`---
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: grpc/server?listening_address=%[1]s
address: {socket_address: {address: 127.0.0.1, port_value: %[2]s}}
filter_chains:
  - filters:
      - name: hcm
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: inbound
          rds: {route_config_name: inbound, config_source: {ads: {}, resource_api_version: V3}}
          http_filters:
            - name: router
              typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
---
"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: inbound
virtual_hosts:
  - name: all
    domains: ["*"]
    routes: [{match: {prefix: ""}, non_forwarding_action: {}}]
`, address, portOf(address))
}

// greeter is the common interface of both kinds of gRPC server.
type greeter interface {
	grpc.ServiceRegistrar
	Serve(net.Listener) error
	Stop()
}

// startGreeter starts a gRPC server for health checks and returns its address.
func startGreeter(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	serveGreeter(t, grpc.NewServer(), ln)
	return ln.Addr().String()
}

func serveGreeter(t *testing.T, server greeter, ln net.Listener) {
	healthpb.RegisterHealthServer(server, health.NewServer())
	served := make(chan error, 1)
	go func() { served <- server.Serve(ln) }()
	t.Cleanup(func() {
		server.Stop()
		if err := <-served; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			t.Errorf("serve: %v", err)
		}
	})
}

func dialGreeter(t *testing.T, address string, more ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(address, append(more, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// dialXDS returns a connection whose addresses come from the nodes that a bootstrap names.
func dialXDS(t *testing.T, target string, bootstrap []byte) *grpc.ClientConn {
	t.Helper()
	builder, err := xds.NewXDSResolverWithConfigForTesting(bootstrap)
	if err != nil {
		t.Fatal(err)
	}
	return dialGreeter(t, target, grpc.WithResolvers(builder))
}

// greets returns nil if a server answers a call. If want is not empty, it must be the
// server with this address.
func greets(conn *grpc.ClientConn, want string) error {
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	defer cancel()
	var from peer.Peer
	if _, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}, grpc.Peer(&from)); err != nil {
		return err
	}
	if want != "" && from.Addr.String() != want {
		return fmt.Errorf("%s answered, want %s", from.Addr, want)
	}
	return nil
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return port
}
