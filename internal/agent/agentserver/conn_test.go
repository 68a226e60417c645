package agentserver

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"golang.org/x/net/http2"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

var edge1 = spiffe.Name{Tenant: "default", Fleet: "edge", Proxy: "edge-1"}

// selfSigned returns the TLS configuration of a client whose own certificate names proxy edge-1.
func selfSigned(protocols ...string) *tls.Config {
	key, template := newKey(), &x509.Certificate{NotAfter: time.Now().Add(time.Hour), URIs: []*url.URL{edge1.URI("here")}}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	return &tls.Config{
		NextProtos: protocols, InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
		},
	}
}

// exchange sends a text, and returns everything that the node sends before it closes the connection.
func exchange(raw net.Conn, config *tls.Config, text string) string {
	conn := tls.Client(raw, config)
	defer conn.Close()
	_, _ = io.WriteString(conn, text)
	response, _ := io.ReadAll(conn)
	return string(response)
}

func post(path, body string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: cp\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body)
}

func TestSelfSignedCertificatesNeverReachXDS(t *testing.T) {
	n := startNode(t)
	n.enrol("edge", "edge-1")
	for _, protocols := range [][]string{{"h2"}, {agentapi.ALPN}, {"h2", agentapi.ALPN}} {
		// A gRPC server would answer with its settings.
		got := exchange(must(net.Dial("tcp", n.address)), selfSigned(protocols...), http2.ClientPreface)
		if got != "" && !strings.HasPrefix(got, "HTTP/1.1 404") {
			t.Errorf("%v: the node sent %q", protocols, got)
		}
	}
	got := exchange(must(net.Dial("tcp", n.address)), selfSigned(agentapi.ALPN), post(agentapi.PathSync, "{}"))
	if !strings.Contains(got, string(agentapi.CodeNotEnrolled)) {
		t.Errorf("the name in the certificate was trusted: %q", got)
	}
}

func TestStalledAgentHandshakesDelayNoProxy(t *testing.T) {
	n := startNode(t)
	n.token("edge", 1)
	n.configure("edge", "first")
	for range cap(n.server.handshakes) {
		n.server.handshakes <- struct{}{}
	}
	for range 20 {
		conn := must(net.Dial("tcp", n.address))
		defer conn.Close()
		go exchange(conn, selfSigned(agentapi.ALPN), "")
	}
	testkit.Until(t, "the agents are queued", func() bool { return n.connections() == 20 })

	pair := must(n.cas.Current().Proxies.Issue(pki.Request{Who: edge1, For: time.Hour}))
	conn := must(grpc.NewClient(n.address, grpc.WithNoProxy(), grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{
		Certificates: []tls.Certificate{must(tls.X509KeyPair(pair.Certificate, pair.Key))}, InsecureSkipVerify: true,
	}))))
	defer conn.Close()
	stream := must(discoveryv3.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(t.Context()))
	_ = stream.Send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: fsm.TypeCluster}) // Recv returns the error
	if got := must(stream.Recv()); len(got.Resources) != 1 {
		t.Errorf("the proxy received %v", got)
	}
}

func (n *node) connections() int {
	n.server.mu.Lock()
	defer n.server.mu.Unlock()
	return len(n.server.conns)
}

// simulate runs a test in simulated time, with connections straight to the agent endpoint.
func simulate(t *testing.T, test func(t *testing.T, n *node, dial func() net.Conn)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, network := newNode(t), &testkit.Network{}
		ln := must(network.Listen(t.Context(), "tcp", "127.0.0.1:0"))
		defer ln.Close()
		test(t, n, func() net.Conn {
			conn := must(network.Dial(t.Context(), "tcp", ln.Addr().String()))
			n.server.Accept(must(ln.Accept()))
			return conn
		})
	})
}

func TestAnonymousConnectionsAreLimited(t *testing.T) {
	simulate(t, func(t *testing.T, n *node, dial func() net.Conn) {
		config, began := selfSigned(agentapi.ALPN), time.Now()
		for request, want := range map[string]string{
			post(agentapi.PathJoin, strings.Repeat(" ", agentapi.MaxRequestBytes+1)): "exceeds the limit",
			post(agentapi.PathJoin, `{"secret": "s3cret`):                            "not the expected JSON",
			post("/api/v1/tenants", ""):                                              "not_found",
			"POST / HTTP/1.1\r\nLong: " + strings.Repeat("x", maxConnBytes):          "",
		} {
			got := exchange(dial(), config, request)
			if !strings.Contains(got, want) || want == "" && got != "" || time.Since(began) >= connTimeout {
				t.Errorf("%.40q: got %q after %v", request, got, time.Since(began))
			}
		}
		began = time.Now()
		exchange(dial(), config, "POST /agent/v1/join HTTP/1.1\r\n")
		if time.Since(began).Round(time.Second) != connTimeout {
			t.Errorf("an incomplete request was held for %v", time.Since(began))
		}
		// Package xds hands over only connections that have sent a ClientHello, which frees their slot.
		n.server.handshakes = make(chan struct{}, 2*maxPending)
		for range maxPending + 100 {
			dial()
		}
		if synctest.Wait(); n.connections() != maxPending {
			t.Errorf("%d connections are open", n.connections())
		}
		// A machine behind the same address displaces the oldest of them.
		join := must(json.Marshal(agentapi.JoinRequest{Secret: n.token("edge", 1), ID: "edge-1"}))
		if got := exchange(dial(), config, post(agentapi.PathJoin, string(join))); !strings.HasPrefix(got, "HTTP/1.1 200") {
			t.Errorf("at the limit, a join got %q", got)
		}
	})
}

func TestRateLimits(t *testing.T) {
	simulate(t, func(t *testing.T, n *node, dial func() net.Conn) {
		n.server.hosts, n.server.tokens = newLimiters(0, 2), newLimiters(0, 3)
		served := func(config *tls.Config, path, body string) (count int) {
			for !strings.Contains(exchange(dial(), config, post(path, body)), "rate_limited") && count < 10 {
				count++
			}
			return count
		}
		// Removed agents keep syncing, and must not hide why a token is rejected.
		for _, path := range []string{agentapi.PathSync, agentapi.PathJoin, agentapi.PathJoinNode} {
			if got := served(selfSigned(agentapi.ALPN), path, "{}"); got != 2 {
				t.Errorf("%s: %d unknown credentials were checked", path, got)
			}
		}
		// Other machines behind the same address can still join and sync.
		invitation := string(must(json.Marshal(agentapi.JoinNodeRequest{Secret: []byte("invited")})))
		if got := served(selfSigned(agentapi.ALPN), agentapi.PathJoinNode, invitation); got != 3 {
			t.Errorf("%d invitations were served", got)
		}
		agent := selfSigned(agentapi.ALPN)
		secret := n.token("edge", 1, func(k *fsmpb.PutJoinToken) { k.Proxy = "edge-1" })
		join := string(must(json.Marshal(agentapi.JoinRequest{Secret: secret})))
		if got := served(agent, agentapi.PathJoin, join); got != 3 {
			t.Errorf("%d joins were served", got)
		}
		record, _ := n.State().Access().Agent("default", "edge-1")
		n.server.agentOf(record).limiter = rate.NewLimiter(0, 4)
		if got := served(agent, agentapi.PathSync, "{}"); got != 4 {
			t.Errorf("%d syncs were served", got)
		}
	})
}
