package outbound

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/org/envoy-control-plane/internal/ssrf"
)

// Guard decides where the leader may connect to.
type Guard struct {
	networks []Network
	// own reports whether an address is one of the control plane itself.
	own func(netip.AddrPort) bool
}

// New makes a Guard that allows the networks, but for the nodes' own ports.
func New(networks []Network, own func(netip.AddrPort) bool) *Guard {
	return &Guard{networks: networks, own: own}
}

// ErrOff is the reason while the nodes allow no network.
var ErrOff = errors.New("connections to tenant-configured servers are disabled: --source-networks is not set")

// RefusedError names an address to which the nodes do not connect.
type RefusedError struct{ Address netip.AddrPort }

func (e *RefusedError) Error() string {
	return fmt.Sprintf("connections to %s are not allowed: the address is not in --source-networks, or is always blocked", e.Address)
}

// Check returns why the leader may not connect to an address, nil if it may.
func (g *Guard) Check(to netip.AddrPort) error {
	to = netip.AddrPortFrom(to.Addr().Unmap().WithZone(""), to.Port())
	switch {
	case len(g.networks) == 0:
		return ErrOff
	case !g.Names(to), ssrf.Blocked(to.Addr()), g.own(to):
		return &RefusedError{to}
	}
	return nil
}

// Names reports whether a network contains an address and port.
func (g *Guard) Names(to netip.AddrPort) bool {
	return slices.ContainsFunc(g.networks, func(n Network) bool { return n.has(to) })
}

// dialTimeout bounds how long a connection may take.
const dialTimeout = 5 * time.Second

// DialContext connects to an address if Check allows it. Of a name with several addresses, it takes the first allowed one that
// answers.
func (g *Guard) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	d := net.Dialer{Timeout: dialTimeout, ControlContext: func(_ context.Context, _, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if err != nil {
			return fmt.Errorf("dial %s: %w", address, err)
		}
		return g.Check(to)
	}}
	return d.DialContext(ctx, network, address)
}

// Transport returns an HTTP transport that connects as DialContext does, whatever the environment says of proxies. ca is the PEM of
// the authorities that sign the servers' certificates; empty: those of the system.
func (g *Guard) Transport(ca string) (*http.Transport, error) {
	t := &http.Transport{
		DialContext: g.DialContext, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12}, ForceAttemptHTTP2: true,
		TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: 90 * time.Second,
	}
	if ca != "" {
		t.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(ca)) {
			return nil, errors.New("the CA is not a PEM certificate")
		}
	}
	return t, nil
}

// Client returns an HTTP client that follows no redirects, and fails when an answer is longer than limit bytes.
func Client(t http.RoundTripper, limit int64) *http.Client {
	return &http.Client{Transport: bounded{t, limit}, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

type bounded struct {
	http.RoundTripper

	limit int64
}

// CloseIdleConnections lets the method of http.Client work.
func (b bounded) CloseIdleConnections() {
	if t, ok := b.RoundTripper.(interface{ CloseIdleConnections() }); ok {
		t.CloseIdleConnections()
	}
}

func (b bounded) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := b.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	resp.Body = http.MaxBytesReader(nil, resp.Body, b.limit)
	return resp, nil
}
