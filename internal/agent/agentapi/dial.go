package agentapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// dialTimeout limits a DNS lookup, and a connection attempt including its handshake.
	dialTimeout = 5 * time.Second
	// dialStagger is the head start of each connection attempt over the next one.
	dialStagger = 250 * time.Millisecond
)

// target is one IP address of a node, or the failure to resolve its name.
type target struct {
	address  string // as configured
	resolved string // IP:port
	err      error
}

// attempt is the outcome of connecting to a target.
type attempt struct {
	target

	conn *tls.Conn
}

// connect returns a connection to the first node that completes a verified handshake, skipping and
// adding to the IP addresses in tried. Attempts overlap, so an unresponsive node costs dialStagger
// rather than a timeout. Addresses that are false in tried are dialled late, so that others win.
// If none succeeds, it returns their errors.
func (c *Client) connect(ctx context.Context, tried map[string]bool) (attempt, []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		targets  = c.targets(ctx)
		next     = targets // nil while the latest attempt has its head start
		results  = make(chan attempt)
		started  = map[string]bool{}
		stagger  <-chan time.Time
		running  int
		failures []error
	)
	for targets != nil || running > 0 {
		select {
		case t, ok := <-next:
			switch {
			case !ok:
				targets, next = nil, nil
			case tried[t.resolved] || started[t.resolved]:
			default:
				started[t.resolved], next, stagger = true, nil, time.After(dialStagger)
				running++
				_, late := tried[t.resolved]
				go c.dial(ctx, t, late, results)
			}
		case <-stagger:
			next = targets
		case a := <-results:
			tried[a.resolved] = true
			if a.err == nil {
				return a, failures
			}
			failures, next = append(failures, fmt.Errorf("%s: %w", a.address, a.err)), targets
			running--
		case <-ctx.Done():
			return attempt{}, append(failures, ctx.Err())
		}
	}
	return attempt{}, failures
}

// targets yields the node that answered last, and then all IP addresses as they are resolved.
func (c *Client) targets(ctx context.Context) <-chan target {
	out := make(chan target)
	send := func(t target) {
		select {
		case out <- t:
		case <-ctx.Done():
		}
	}
	c.mu.Lock()
	last, addresses := c.last, c.addresses()
	c.mu.Unlock()
	go func() {
		defer close(out)
		if last.resolved != "" {
			send(last)
		}
		var lookups sync.WaitGroup
		for _, i := range rand.Perm(len(addresses)) {
			lookups.Go(func() {
				for _, t := range resolve(ctx, addresses[i]) {
					send(t)
				}
			})
		}
		lookups.Wait()
	}()
	return out
}

func resolve(ctx context.Context, address string) []target {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	host, port, err := net.SplitHostPort(address)
	var ips []string
	if err == nil {
		ips, err = net.DefaultResolver.LookupHost(ctx, host)
	}
	if err != nil {
		return []target{{address: address, resolved: address, err: err}}
	}
	targets := make([]target, len(ips))
	for i, n := range rand.Perm(len(ips)) {
		targets[i] = target{address: address, resolved: net.JoinHostPort(ips[n], port)}
	}
	return targets
}

func (c *Client) dial(ctx context.Context, t target, late bool, results chan<- attempt) {
	if late && !wait.Sleep(ctx, 2*dialStagger) {
		return
	}
	a := attempt{target: t}
	if a.err == nil {
		a.conn, a.err = c.handshake(ctx, t)
	}
	select {
	case results <- a:
	case <-ctx.Done():
		if a.conn != nil {
			_ = a.conn.Close()
		}
	}
}

var errNoAgentAPI = errors.New("the server does not accept agents; check that this is a node's xDS port, " +
	"and that the node runs a current version with --xds-tls and --pki-dir")

func (c *Client) handshake(ctx context.Context, t target) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", t.resolved)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	trusted := c.trust
	c.mu.Unlock()
	host, _, _ := net.SplitHostPort(t.address)
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{ALPN}, ServerName: host,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.certificate, nil },
		InsecureSkipVerify:   true, //nolint:gosec // VerifyConnection checks the chain and the SPIFFE ID
		VerifyConnection: func(s tls.ConnectionState) error {
			if err := trusted.verify(s.PeerCertificates, time.Now()); err != nil || s.NegotiatedProtocol == ALPN {
				return err
			}
			return errNoAgentAPI
		},
	})
	if err = conn.HandshakeContext(ctx); err == nil {
		return conn, nil
	}
	_ = raw.Close()
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case notTLS || strings.Contains(err.Error(), "no application protocol"):
		return nil, errNoAgentAPI
	case errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET):
		return nil, errors.New("the server closed the connection; the node may be stopping, or have --xds-tls off")
	}
	return nil, fmt.Errorf("TLS handshake: %w", err)
}
