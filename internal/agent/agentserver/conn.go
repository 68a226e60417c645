package agentserver

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const (
	// maxPending is the number of agent connections that may be unauthenticated at once. Above it, the
	// address with the most connections loses its oldest one. Proxies have a separate limit.
	maxPending = 1024
	// connTimeout is the time allowed for an agent's TLS handshake, request and response, except for a
	// snapshot download. The connection is then closed.
	connTimeout = 10 * time.Second
	// maxConnBytes is the amount of data that a client may send on an agent connection, including the
	// TLS handshake. The connection is then closed.
	maxConnBytes = 64 << 10
)

// conn is a connection below TLS. It enforces maxConnBytes, and closing it cancels its request.
type conn struct {
	net.Conn

	cancel context.CancelFunc
	unread int
	// beforeWrite frees the handshake slot. The expensive part of a handshake ends with the server's
	// first write, and the rest depends on the client.
	beforeWrite func()
}

var errTooMuchData = errors.New("the client sent too much data")

func (c *conn) Read(b []byte) (int, error) {
	if c.unread == 0 {
		return 0, errTooMuchData
	}
	n, err := c.Conn.Read(b[:min(len(b), c.unread)])
	c.unread -= n
	return n, err
}

func (c *conn) Write(b []byte) (int, error) {
	c.beforeWrite()
	return c.Conn.Write(b)
}

func (c *conn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

// request is a completely received request.
type request struct {
	method, path string
	body         []byte
	keyHash      []byte
	host         string // the client's IP address
	wantsCurrent bool   // see agentapi.HeaderCurrent
	// tenant, fleet and by describe the caller in the audit log, once they are known.
	tenant, fleet, by string
}

// response is the body of a response.
type response struct {
	contentType string
	body        io.Reader
	size        int
}

func jsonResponse(v any) (*response, error) {
	body, err := json.Marshal(v)
	return &response{contentType: "application/json", body: bytes.NewReader(body), size: len(body)}, err
}

// serve handles a connection's only request. It uses a timer, because gRPC resets the deadlines of a
// connection after handing it over.
func (s *Server) serve(ctx context.Context, c *conn) {
	defer c.Close()
	timeout := time.AfterFunc(connTimeout, func() { _ = c.Close() })
	defer timeout.Stop()
	authenticated := s.pending.Add(c, c.RemoteAddr())
	defer authenticated()

	secure, err := s.handshake(ctx, c)
	var r *request
	if err == nil {
		r, err = readRequest(secure)
	}
	if err != nil {
		if !errors.Is(err, io.EOF) { // a probe ends after the handshake
			s.metrics.dropped.Inc()
		}
		return
	}
	out, release, err := s.route(ctx, r)
	if release != nil {
		defer release()
		authenticated()
		if r.path == agentapi.PathSnapshot {
			timeout.Reset(agentapi.SnapshotTimeout)
		}
	}
	status := http.StatusOK
	if refusal := s.finish(r, err); refusal != nil {
		status = refusal.Status()
		out, _ = jsonResponse(refusal) // two strings always encode
	}
	w := bufio.NewWriter(secure)
	err = (&http.Response{
		StatusCode: status, ProtoMajor: 1, ProtoMinor: 1, Close: true,
		Header: http.Header{"Content-Type": {out.contentType}}, Body: io.NopCloser(out.body), ContentLength: int64(out.size),
	}).Write(w)
	if err == nil && w.Flush() == nil {
		_ = secure.Close()
	}
}

func (s *Server) handshake(ctx context.Context, c *conn) (*tls.Conn, error) {
	select {
	case s.handshakes <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	c.beforeWrite = sync.OnceFunc(func() { <-s.handshakes })
	defer c.beforeWrite()
	config, err := s.tlsConfig()
	if err != nil {
		s.refusalLog.Do(func() { s.deps.Log.Error("cannot accept agents", "error", err) })
		return nil, err
	}
	secure := tls.Server(c, config)
	return secure, secure.HandshakeContext(ctx)
}

// cachedConfig avoids building the node's chain, which verifies a signature, for every handshake.
type cachedConfig struct {
	config  *tls.Config
	expires time.Time
}

// tlsConfig accepts any client certificate: the handshake only proves that the client has its key.
func (s *Server) tlsConfig() (*tls.Config, error) {
	if cached := s.config.Load(); cached != nil && time.Now().Before(cached.expires) {
		return cached.config, nil
	}
	certificate, _, err := s.deps.Chain()
	if err != nil {
		return nil, err
	}
	config := &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{agentapi.ALPN}, Certificates: []tls.Certificate{*certificate},
		ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
	}
	s.config.Store(&cachedConfig{config: config, expires: time.Now().Add(time.Second)})
	return config, nil
}

// readRequest reads at most one byte more than agentapi.MaxRequestBytes of the body.
func readRequest(secure *tls.Conn) (*request, error) {
	in, err := http.ReadRequest(bufio.NewReader(secure))
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(in.Body, agentapi.MaxRequestBytes+1))
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(secure.RemoteAddr().String())
	return &request{
		method: in.Method, path: in.URL.Path, body: body, host: host,
		keyHash:      agentapi.KeyHash(secure.ConnectionState().PeerCertificates[0]),
		wantsCurrent: in.Header.Get(agentapi.HeaderCurrent) != "",
	}, nil
}
