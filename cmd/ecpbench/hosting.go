package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/coder/websocket"

	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
)

// siteTimeout is how long a server may take to serve a site, also after a start with thousands.
const siteTimeout = 10 * time.Minute

// hosting is the set of HTTPS sites that one server should serve, with their backends.
type hosting struct {
	usage

	dir                            string
	httpPort, httpsPort, adminPort int
	ca                             *pki.Authority
	// backends respond with their own address, and echo the messages of a WebSocket.
	backends [2]*httptest.Server
	sites    []hostedSite
	issued   int
}

type hostedSite struct {
	name, backend string
	// files is the path of the certificate and the key, without ".crt" and ".key".
	files string
	// isCurrent reports whether a certificate is the one that the site should have now.
	isCurrent func(leaf *x509.Certificate) bool
}

// secret returns the name under which a node stores the site's certificate.
func (s hostedSite) secret() string { return strings.Replace(s.name, "*", "wildcard", 1) }

func newHosting(dir string, count int) (*hosting, error) {
	ports, err := launch.FreePorts(3)
	if err != nil {
		return nil, err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	h := &hosting{dir: dir, httpPort: ports[0], httpsPort: ports[1], adminPort: ports[2]}
	authorities := filepath.Join(dir, "ca")
	if err := pki.Init(authorities, pki.DefaultTrustDomain); err != nil {
		return nil, err
	}
	if h.ca, err = pki.Open(authorities, pki.Nodes); err != nil {
		return nil, err
	}
	for i := range h.backends {
		h.backends[i] = httptest.NewServer(http.HandlerFunc(serveHostedSite))
	}
	for range count {
		if _, err := h.change(oneMoreSite); err != nil {
			h.close()
			return nil, err
		}
	}
	return h, nil
}

func (h *hosting) close() {
	for _, backend := range h.backends {
		backend.Close()
	}
}

func (h *hosting) backend(i int) string { return h.backends[i].Listener.Addr().String() }

func serveHostedSite(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") == "" {
		_, _ = fmt.Fprint(w, r.Context().Value(http.LocalAddrContextKey)) //nolint:gosec // the server's own address
		return
	}
	socket, err := websocket.Accept(w, r, nil)
	if err != nil {
		return
	}
	conn := websocket.NetConn(r.Context(), socket, websocket.MessageText)
	defer conn.Close()
	_, _ = io.Copy(conn, conn) // until the client or the proxy closes it
}

// change makes a change to the sites, without telling the server, and returns the site's number.
func (h *hosting) change(change string) (int, error) {
	i := len(h.sites) / 2
	switch change {
	case changedBackend:
		h.swapBackend(&h.sites[i])
		return i, nil
	case oneMoreSite:
		i = len(h.sites)
		h.sites = append(h.sites, hostedSite{name: siteName(i), backend: h.backend(0)})
	}
	return i, h.issue(&h.sites[i])
}

func (h *hosting) swapBackend(site *hostedSite) {
	if site.backend == h.backend(0) {
		site.backend = h.backend(1)
	} else {
		site.backend = h.backend(0)
	}
}

// issue gives a site a new certificate. It goes into new files, because Caddy and Traefik look for
// changes in their configuration only.
func (h *hosting) issue(site *hostedSite) error {
	pair, err := h.ca.Issue(pki.Request{Who: spiffe.Name{Node: nodeName}, Hosts: []string{site.name}, For: certificateLife})
	if err != nil {
		return err
	}
	block, _ := pem.Decode(pair.Certificate)
	h.issued++
	site.isCurrent = func(leaf *x509.Certificate) bool { return bytes.Equal(leaf.Raw, block.Bytes) }
	site.files = filepath.Join(h.dir, "ca", strconv.Itoa(h.issued))
	return errors.Join(writeFile(site.files+".crt", pair.Certificate), writeFile(site.files+".key", pair.Key))
}

// awaitSite waits until a new connection to a site gets its certificate and its backend.
func (h *hosting) awaitSite(ctx context.Context, site hostedSite) error {
	ctx, cancel := context.WithTimeout(ctx, siteTimeout)
	defer cancel()
	start := time.Now()
	for {
		conn, err := h.dial(ctx, site)
		if err == nil {
			err = requestSite(conn, site)
			_ = conn.Close() // the response is complete
		}
		if err == nil {
			return nil
		}
		// Handshakes cost the server CPU, so they become rarer, for an error of at most 3%.
		if stopped := pause(ctx, max(probePause, time.Since(start)/32)); stopped != nil {
			return fmt.Errorf("wait for %s: %w", site.name, errors.Join(stopped, err))
		}
	}
}

// dial connects to a site, and fails unless the server presents the site's current certificate.
func (h *hosting) dial(ctx context.Context, site hostedSite) (net.Conn, error) {
	dialer := tls.Dialer{Config: &tls.Config{
		ServerName:         site.name,
		InsecureSkipVerify: true, //nolint:gosec // the certificate is compared instead
		VerifyConnection: func(state tls.ConnectionState) error {
			if !site.isCurrent(state.PeerCertificates[0]) {
				return errors.New("the server presents another certificate")
			}
			return nil
		},
	}}
	return dialer.DialContext(ctx, "tcp", launch.Loopback(h.httpsPort))
}

// requestSite sends one HTTP/1.1 request, and fails unless the site's current backend responds.
func requestSite(conn net.Conn, site hostedSite) error {
	if err := conn.SetDeadline(time.Now().Add(threenodes.RequestTimeout)); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\n\r\n", site.name); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && string(body) != site.backend {
		err = fmt.Errorf("status %s with %.80q", response.Status, body)
	}
	return err
}

// visitor has two open connections to a site, and never reconnects.
type visitor struct {
	site   hostedSite
	idle   net.Conn
	socket *websocket.Conn
}

// connect returns a visitor whose connections have both been used once.
func (h *hosting) connect(ctx context.Context, i int) (_ *visitor, err error) {
	v := &visitor{site: h.sites[i]}
	if v.idle, err = h.dial(ctx, v.site); err != nil {
		return nil, err
	}
	transport := &http.Transport{
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return h.dial(ctx, v.site) },
	}
	options := &websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}}
	v.socket, _, err = websocket.Dial(ctx, "wss://"+v.site.name, options) //nolint:bodyclose // the socket owns the body
	if err != nil {
		return nil, errors.Join(err, v.idle.Close())
	}
	if err := errors.Join(v.request(), v.echo(ctx)); err != nil {
		v.close()
		return nil, err
	}
	return v, nil
}

func (v *visitor) request() error { return requestSite(v.idle, v.site) }

func (v *visitor) echo(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, threenodes.RequestTimeout)
	defer cancel()
	if err := v.socket.Write(ctx, websocket.MessageText, []byte("hello")); err != nil {
		return err
	}
	_, _, err := v.socket.Read(ctx)
	return err
}

func (v *visitor) close() {
	// The server may have closed either.
	_ = v.idle.Close()
	_ = v.socket.CloseNow()
}
