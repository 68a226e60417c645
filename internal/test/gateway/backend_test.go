package gateway

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// backend serves HTTP/1.1, HTTP/2, WebSocket and gRPC on a TCP port, and answers datagrams on the
// same UDP port with its name. These request headers control the response:
//
//	Test-Id: ID          counts the request, see [backend.received]
//	Test-Fail: 503 2     fails the first two requests with that ID; status 0 closes the connection
//	Test-Hang: 1         never answers the first request with that ID
//	Test-Delay: 50ms     waits before responding
//	Test-Respond: A: b   adds a response header
//	Test-Body: 2000      responds with that many bytes of plain text
//	Test-Echo: true      streams the request body back
type backend struct {
	name, address string
	grpc          *grpc.Server

	mu     sync.Mutex
	counts map[string]int
}

// seen describes a request as the backend received it. It is sent in the response header Test-Seen.
type seen struct {
	Backend, Method, Proto, Host, URI string
	SNI, Client                       string
	Header                            http.Header
}

// startBackends starts the plaintext backends a, b and c, the TLS backends tls-a and tls-b, and
// greeter, a TCP server that speaks first. They run until the process exits.
func startBackends() (map[string]*backend, error) {
	names := []string{"a", "b", "c", "tls-a", "tls-b", "greeter"}
	ports, err := launch.FreePorts(len(names))
	if err != nil {
		return nil, err
	}
	all := map[string]*backend{}
	for i, name := range names {
		b := &backend{name: name, address: launch.Loopback(ports[i]), counts: map[string]int{}}
		all[name] = b
		listener, err := net.Listen("tcp", b.address)
		if err != nil {
			return nil, err
		}
		packets, err := net.ListenPacket("udp", b.address)
		if err != nil {
			return nil, err
		}
		go b.serveTCP(listener)
		go b.serveUDP(packets)
	}
	return all, nil
}

func (b *backend) serveTCP(listener net.Listener) {
	b.grpc = grpc.NewServer(grpc.UnknownServiceHandler(echoMessages))
	server := &http.Server{Handler: b, Protocols: new(http.Protocols), ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetHTTP2(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	switch {
	case b.name == "greeter":
		greet(listener)
	case strings.HasPrefix(b.name, "tls-"):
		server.TLSConfig = &tls.Config{
			Certificates: []tls.Certificate{certs["backend"].Certificate}, ClientAuth: tls.RequestClientCert,
		}
		_ = server.ServeTLS(listener, "", "")
	default:
		_ = server.Serve(listener)
	}
}

// greet sends a line to each client, and then echoes its input after the client has finished.
func greet(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			_, _ = io.WriteString(conn, "hello\n")
			input, _ := io.ReadAll(conn)
			_, _ = conn.Write(input)
		}()
	}
}

func (b *backend) serveUDP(conn net.PacketConn) {
	buffer := make([]byte, 64<<10)
	for {
		n, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		b.count(string(buffer[:n]))
		_, _ = conn.WriteTo(fmt.Appendf(nil, "%s %s", b.name, buffer[:n]), from)
	}
}

// count records a request, and returns how many have had its ID.
func (b *backend) count(id string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.counts[id]++
	return b.counts[id]
}

// received returns the number of requests with a Test-Id, or of datagrams with that content.
func (b *backend) received(id string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.counts[id]
}

func (b *backend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	attempt := b.count(r.Header.Get("Test-Id"))
	s := seen{Backend: b.name, Method: r.Method, Proto: r.Proto, Host: r.Host, URI: r.RequestURI, Header: r.Header}
	if r.TLS != nil {
		s.SNI = r.TLS.ServerName
		if len(r.TLS.PeerCertificates) > 0 {
			s.Client = r.TLS.PeerCertificates[0].Subject.CommonName
		}
	}
	w.Header().Set("Test-Seen", string(must(json.Marshal(s))))
	addHeaders(w.Header(), r.Header.Values("Test-Respond"))
	if delay, err := time.ParseDuration(r.Header.Get("Test-Delay")); err == nil {
		time.Sleep(delay)
	}
	var status, failures int
	_, _ = fmt.Sscan(r.Header.Get("Test-Fail"), &status, &failures)
	hangs, _ := strconv.Atoi(r.Header.Get("Test-Hang"))
	switch {
	case attempt <= hangs:
		<-r.Context().Done()
	case attempt <= failures && status == 0:
		panic(http.ErrAbortHandler)
	case attempt <= failures:
		w.WriteHeader(status)
	case r.Header.Get("Content-Type") == "application/grpc":
		b.grpc.ServeHTTP(w, r)
	case r.Header.Get("Upgrade") == "websocket":
		echoFrames(w, r)
	case r.Header.Get("Test-Echo") != "":
		echoBody(w, r)
	default:
		_, _ = io.Copy(io.Discard, r.Body)
		size, _ := strconv.Atoi(r.Header.Get("Test-Body"))
		_, _ = io.WriteString(w, strings.Repeat("x", size))
	}
}

// echoMessages serves every gRPC method. Those named Fail end with an error after their first message.
func echoMessages(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	for {
		var message wrapperspb.StringValue
		if err := stream.RecvMsg(&message); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := stream.SendMsg(&message); err != nil {
			return err
		}
		if strings.HasSuffix(method, "/Fail") {
			return status.Error(codes.Internal, "as requested")
		}
	}
}

func echoFrames(w http.ResponseWriter, r *http.Request) {
	conn, err := websocket.Accept(w, r, nil)
	if err != nil {
		return
	}
	defer func() { _ = conn.CloseNow() }()
	for {
		kind, data, err := conn.Read(r.Context())
		if err != nil || conn.Write(r.Context(), kind, data) != nil {
			return
		}
	}
}

func echoBody(w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	_ = control.EnableFullDuplex()
	buffer := make([]byte, 1024)
	for control.Flush() == nil {
		n, err := r.Body.Read(buffer)
		_, _ = w.Write(buffer[:n])
		if err != nil {
			return
		}
	}
}

// addHeaders adds lines of the form "Name: value".
func addHeaders(header http.Header, lines []string) {
	for _, line := range lines {
		name, value, _ := strings.Cut(line, ": ")
		header.Add(name, value)
	}
}

// awaitRequest waits until a backend has received a request with a Test-Id.
func awaitRequest(t *testing.T, backend, id string) {
	t.Helper()
	testkit.Until(t, backend+" receives "+id, func() bool { return backends[backend].received(id) > 0 })
}
