package xds

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// connectionStart returns the first bytes of an HTTP/2 client. Those of an eager one, such as Envoy,
// include a request for an aggregated stream.
func connectionStart(t testing.TB, eager bool) []byte {
	t.Helper()
	out := bytes.NewBufferString(http2.ClientPreface)
	framer := http2.NewFramer(out, nil)
	check(t, framer.WriteSettings(http2.Setting{ID: http2.SettingEnablePush}))
	check(t, framer.WriteWindowUpdate(0, 1<<20))
	if !eager {
		return out.Bytes()
	}
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, field := range []hpack.HeaderField{
		{Name: ":method", Value: "POST"},
		{Name: ":scheme", Value: "http"},
		{Name: ":authority", Value: "node"},
		{Name: ":path", Value: adsDelta},
		{Name: "content-type", Value: "application/grpc"},
	} {
		check(t, encoder.WriteField(field))
	}
	check(t, framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndHeaders: true}))
	return out.Bytes()
}

// readGRPCMessage returns the status message of the first response on a connection.
func readGRPCMessage(t *testing.T, framer *http2.Framer) string {
	t.Helper()
	framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	for {
		frame, err := framer.ReadFrame()
		check(t, err)
		headers, ok := frame.(*http2.MetaHeadersFrame)
		if !ok {
			continue
		}
		for _, field := range headers.Fields {
			if field.Name == "grpc-message" {
				return field.Value
			}
		}
	}
}

func TestDrainingNodeClosesOnlyWaitingClients(t *testing.T) {
	for name, useTLS := range map[string]bool{"plain": false, "TLS": true} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				ca := newAuthority(t)
				f := newFixture(t, ca.serve)
				open := func(eager bool) net.Conn {
					conn, err := f.network.Dial(t.Context(), "tcp", f.address)
					check(t, err)
					t.Cleanup(func() { _ = conn.Close() })
					if useTLS {
						conn = tls.Client(conn, &tls.Config{
							Certificates:       []tls.Certificate{ca.issue("tenant/default/fleet/web/proxy/p", time.Hour)},
							InsecureSkipVerify: true,
							NextProtos:         []string{"h2"},
						})
					}
					_, err = conn.Write(connectionStart(t, eager))
					check(t, err)
					return conn
				}
				f.server.SetDraining(true, time.Second)

				if got, _ := io.ReadAll(open(false)); len(got) > 0 {
					t.Errorf("a waiting client has received %q", got)
				}

				envoy := open(true)
				framer := http2.NewFramer(envoy, envoy)
				if got := readGRPCMessage(t, framer); got != "draining" {
					t.Errorf("an eager client's stream has ended with %q", got)
				}
				time.Sleep(10 * eagerRequestWait)
				check(t, framer.WritePing(false, [8]byte{}))
				for {
					frame, err := framer.ReadFrame()
					check(t, err)
					if frame.Header().Type == http2.FramePing {
						break
					}
				}

				f.server.SetDraining(false, 0)
				_, err := http2.ReadFrameHeader(open(false))
				check(t, err)
			})
		})
	}
}

// A drain closes the connections of the streams that it ends, and this connection has none.
func TestDrainingNodeClosesARefusedApplication(t *testing.T) {
	t.Parallel()
	f := newSocketFixture(t)
	f.conn.Connect()
	testkit.Until(t, "the client is connected", func() bool { return f.conn.GetState() == connectivity.Ready })
	f.server.SetDraining(true, time.Second)
	if f.connect(adsState).end() == nil {
		t.Fatal("the stream has ended without an error")
	}
	testkit.Until(t, "the connection is closed", func() bool { return f.conn.GetState() != connectivity.Ready })
}

// Whatever readUntilRequest reads must reach gRPC unchanged.
func FuzzReadUntilRequest(f *testing.F) {
	f.Add(connectionStart(f, true))
	f.Add(connectionStart(f, false))
	f.Add([]byte(http2.ClientPreface + strings.Repeat("\x00", 2*maxBeforeRequest)))
	f.Fuzz(func(t *testing.T, sent []byte) {
		rest := bytes.NewReader(sent)
		start, err := readUntilRequest(rest)
		read := sent[:len(sent)-rest.Len()]
		if len(read) > maxBeforeRequest {
			t.Errorf("%d bytes were read", len(read))
		}
		if err == nil && !bytes.Equal(start, read) {
			t.Errorf("got %q after reading %q", start, read)
		}
	})
}

// Agents and joins share the port.
func TestDrainingNodeServesAgents(t *testing.T) {
	t.Parallel()
	var config Config
	newAuthority(t).serve(&config)
	dispatched := false
	s := New(config, Deps{Agents: func(net.Conn) { dispatched = true }})
	s.SetDraining(true, time.Second)
	client, server := net.Pipe()
	var agent sync.WaitGroup
	agent.Go(func() {
		_ = tls.Client(client, &tls.Config{ServerName: "node", NextProtos: []string{agentapi.ALPN}}).HandshakeContext(t.Context())
	})
	_, _, err := s.Credentials().ServerHandshake(server)
	if !dispatched || !errors.Is(err, credentials.ErrConnDispatched) {
		t.Errorf("dispatched: %t, error: %v", dispatched, err)
	}
	check(t, server.Close())
	agent.Wait()
}
