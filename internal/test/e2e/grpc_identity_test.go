//go:build full

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// gRPC opens a stream for each target, so only streams from different hosts show that an ID is shared.
func TestGRPCApplicationWithTwoTargets(t *testing.T) {
	t.Parallel()
	other := greeterNames{target: "xds:///other", listener: "other", route: "greeter"}
	m := startMesh(t, other.withFilter(faultFilter))
	withStreams := func(want int) (proxy wire.Proxy) {
		t.Helper()
		testkit.Eventually(t, "the application's streams are registered", func() error {
			proxy = wire.Proxy{}
			err := get(m.urls[0]+"/api/v1/tenants/default/proxies/application", &proxy)
			if err != nil || len(proxy.Streams) != want {
				return fmt.Errorf("%d streams, want %d: %w", len(proxy.Streams), want, err)
			}
			return nil
		})
		return proxy
	}

	dialXDS(t, other.target, grpcBootstrap(m.cluster, "application")).Connect()
	if proxy := withStreams(2); proxy.DuplicateID || proxy.Problem != nil {
		t.Errorf("one host: duplicate ID %t, problem %+v", proxy.DuplicateID, proxy.Problem)
	}

	relay := relayFrom(t, "127.0.0.2", m.nodes[0].XDS())
	elsewhere := m.ecpctl(0, "", "bootstrap", "application", "--fleet", "mesh", "--grpc", "--xds", relay)
	dialXDS(t, other.target, []byte(elsewhere)).Connect()
	proxy := withStreams(3)
	if !proxy.DuplicateID || proxy.Problem == nil || strings.Contains(proxy.Problem.Detail, "Envoy") {
		t.Errorf("two hosts: duplicate ID %t, problem %+v, streams %+v", proxy.DuplicateID, proxy.Problem, proxy.Streams)
	}
}

// relayFrom returns an address whose connections reach a target from another loopback address.
func relayFrom(t *testing.T, source, target string) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}
	go func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return // closed at the end of the test
			}
			server, err := dialer.Dial("tcp", target)
			if err != nil {
				_ = client.Close()
				continue
			}
			local.Pipe(client, server)
		}
	}()
	return ln.Addr().String()
}

// The bootstrap has the locality that gRPC for Node.js requires, and grpc-go accepts it although it is empty.
func TestGRPCBootstrapWithAnEmptyLocality(t *testing.T) {
	t.Parallel()
	m := startMesh(t)
	text := grpcBootstrap(m.cluster, "job")
	var bootstrap struct {
		Node struct{ Locality map[string]string }
	}
	if err := json.Unmarshal(text, &bootstrap); err != nil || bootstrap.Node.Locality == nil {
		t.Fatalf("the bootstrap has no locality (%v):\n%s", err, text)
	}
	if err := greets(dialXDS(t, m.names.target, text), m.backend); err != nil {
		t.Error(err)
	}
}
