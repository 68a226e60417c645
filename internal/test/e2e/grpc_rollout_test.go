//go:build full

package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/xds"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// mesh is the fleet "mesh" on one node, with a stable revision that routes to one backend, and an
// application that stays connected.
type mesh struct {
	*cluster

	names       greeterNames
	backend     string
	application *grpc.ClientConn
}

// startMesh adds any further documents to the stable revision.
func startMesh(t *testing.T, more ...string) *mesh {
	t.Helper()
	m := &mesh{cluster: startCluster(t, 1, ""), names: namesOfGreeter()["plain"], backend: startGreeter(t)}
	m.apply(0, m.names.withFilter(faultFilter)+m.names.routeTo("a", m.backend)+strings.Join(more, ""))
	m.application = dialXDS(t, m.names.target, grpcBootstrap(m.cluster, "application"))
	m.awaitBackend(m.backend)
	m.proven("mesh")
	return m
}

func (m *mesh) apply(code int, documents string) string {
	m.t.Helper()
	return m.ecpctl(code, documents, "apply", "-f", "-", "--fleet", "mesh", "--wait=2m")
}

func (m *mesh) awaitBackend(want string) {
	m.t.Helper()
	testkit.Eventually(m.t, want+" responds to the application", func() error { return greets(m.application, want) })
}

// gRPC opens a stream for each channel, and uses the first revision that it receives.
func TestNewGRPCChannelsDuringTheBakeTime(t *testing.T) {
	t.Parallel()
	m := startMesh(t)
	second := startGreeter(t)
	m.apply(0, m.names.routeTo("b", second))

	job := grpcBootstrap(m.cluster, "job")
	for i := range 8 {
		channel := dialXDS(t, m.names.target, job)
		if err := greets(channel, second); err != nil {
			t.Errorf("the first call on channel %d: %v", i, err)
		}
		testkit.Eventually(t, "the job has the change", func() error { return m.synced("job", 2) })
		if err := channel.Close(); err != nil {
			t.Fatal(err)
		}
		testkit.Until(t, "the channel's stream has ended", func() bool { return m.synced("job", 2) != nil })
	}

	// A node reports its streams in order, so any restart of the job is recorded before this client.
	dialXDS(t, m.names.target, grpcBootstrap(m.cluster, "last")).Connect()
	testkit.Eventually(t, "the last client has the change", func() error { return m.synced("last", 2) })
	var fleet wire.Fleet
	if err := get(m.urls[0]+"/api/v1/tenants/default/fleets/mesh", &fleet); err != nil || fleet.Revision != 2 {
		t.Errorf("the fleet has revision %d, want 2 (%v)", fleet.Revision, err)
	}
}

// A server that starts during the bake time never serves without a new access rule.
func TestNewGRPCServerDuringTheBakeTime(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := ln.Addr().String()
	m := startMesh(t, serverListener(address))
	const denyAll = `- {name: deny, typed_config: {rules: {action: ALLOW}, ` +
		`"@type": type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC}}`
	m.apply(0, strings.Replace(serverListener(address), "- name: router", denyAll+"\n            - name: router", 1))

	server, err := xds.NewGRPCServer(xds.BootstrapContentsForTesting(grpcBootstrap(m.cluster, "server")))
	if err != nil {
		t.Fatal(err)
	}
	serveGreeter(t, server, ln)
	testkit.Until(t, "the server denies a call", func() bool {
		conn := dialGreeter(t, address)
		defer conn.Close()
		err := greets(conn, "")
		if err == nil {
			t.Fatal("the server has accepted a call")
		}
		return status.Code(err) == codes.PermissionDenied
	})
}

// gRPC accepts a listener whose own routes name a missing cluster, and then fails every call.
func TestGRPCListenerWithAnUnknownCluster(t *testing.T) {
	t.Parallel()
	m := startMesh(t)
	routeTo := func(cluster string) string {
		const rds = `rds: {route_config_name: "greeter", config_source: {ads: {}, resource_api_version: V3}}`
		const inline = `route_config: {virtual_hosts: [{name: all, domains: ["*"], ` +
			`routes: [{match: {prefix: ""}, route: {cluster: %s}}]}]}`
		return strings.Replace(m.names.withFilter(faultFilter), rds, fmt.Sprintf(inline, cluster), 1)
	}

	const reason = "listener greeter: unknown cluster 'b'"
	if out := m.apply(4, routeTo("b")); !strings.Contains(out, reason) {
		t.Errorf("the output lacks %q:\n%s", reason, out)
	}
	m.awaitBackend(m.backend)

	// The same listener is accepted together with its cluster.
	second := startGreeter(t)
	m.apply(0, routeTo("b")+m.names.routeTo("b", second))
	m.awaitBackend(second)
}
