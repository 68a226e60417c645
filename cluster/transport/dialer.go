package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/dialerror"
)

// DialFunc connects to a host and port. It looks up the name at each call.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer opens connections to other nodes' Raft ports.
type Dialer struct {
	dial       DialFunc
	gatekeeper Gatekeeper
	tls        *TLS
	log        *slog.Logger
	refusals   Sampler
}

// NewDialer makes a Dialer. If dial is nil, it uses TCP. Without t the connections are plain.
func NewDialer(dial DialFunc, gatekeeper Gatekeeper, t *TLS, log *slog.Logger) *Dialer {
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	return &Dialer{dial: dial, gatekeeper: gatekeeper, tls: t, log: log}
}

// headStart is how long an address is tried before the next one is tried too.
const headStart = 200 * time.Millisecond

// ConnectAny is like Connect, for a server that may be at one of several addresses. The first one
// at which it answers counts. The most trusted address comes first: the next one is tried after
// headStart, or when the one before has failed.
func (d *Dialer) ConnectAny(ctx context.Context, kind clusterpb.Hello_Kind, target string, addresses []string) (net.Conn, error) {
	addresses = distinct(addresses)
	switch len(addresses) {
	case 0:
		return nil, fmt.Errorf("no known address for %s", target)
	case 1:
		conn, _, err := d.Connect(ctx, kind, target, addresses[0])
		return conn, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result)
	errs := []error{fmt.Errorf("%s is not responding at any of its %d addresses", target, len(addresses))}
	next := time.NewTimer(0)
	defer next.Stop()
	for begun := 0; len(errs) <= len(addresses); {
		select {
		case <-next.C:
			if begun == len(addresses) {
				continue
			}
			address := addresses[begun]
			begun++
			next.Reset(headStart)
			go func() {
				conn, _, err := d.Connect(ctx, kind, target, address)
				select {
				case results <- result{conn, err}:
				case <-ctx.Done(): // another one was faster
					if err == nil {
						conn.Close()
					}
				}
			}()
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			errs = append(errs, r.err)
			next.Reset(0)
		case <-ctx.Done():
			return nil, errors.Join(append(errs, ctx.Err())...)
		}
	}
	return nil, errors.Join(errs...)
}

// distinct keeps the first of equal addresses.
func distinct(addresses []string) []string {
	var out []string
	for _, a := range addresses {
		if !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// Connect dials an address and sends a Hello. If target is empty, any server may answer,
// and the Welcome tells which one did. Otherwise the server must belong to this node's
// cluster.
func (d *Dialer) Connect(ctx context.Context, kind clusterpb.Hello_Kind, target, address string) (net.Conn, *clusterpb.Welcome, error) {
	raw, err := d.dial(ctx, "tcp", address)
	if err != nil {
		return nil, nil, fmt.Errorf("dial %s: %w", address, err)
	}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	conn, welcome, err := d.exchangeHello(raw, kind, target, address)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		raw.Close()
		if ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, nil, fmt.Errorf("handshake with %s: %w", address, err)
		}
		return nil, nil, &dialerror.Handshake{Address: address, Err: err, Closed: ended(err)}
	}
	return conn, welcome, nil
}

// exchangeHello exchanges Hello and Welcome.
func (d *Dialer) exchangeHello(raw net.Conn, kind clusterpb.Hello_Kind, target, address string) (net.Conn, *clusterpb.Welcome, error) {
	if err := raw.SetDeadline(time.Now().Add(helloTimeout)); err != nil {
		return nil, nil, err
	}
	conn := raw
	if d.tls != nil && d.tls.Dial {
		var err error
		if conn, err = handshake(tls.Client(raw, d.tls.Client)); err != nil {
			return nil, nil, d.warn(address, err)
		}
	}
	self := d.gatekeeper.Welcome()
	welcome, err := sendHello(conn, &clusterpb.Hello{
		Kind: kind, ClusterId: self.ClusterId, Source: self.ServerId, Target: target, Recoveries: self.Recoveries,
	})
	if welcome == nil {
		return nil, nil, d.warn(address, err)
	}
	if d.tls != nil {
		if _, err := d.tls.prove(conn, welcome.ServerId); err != nil {
			return nil, nil, d.warn(address, err)
		}
	}
	reason := d.gatekeeper.Believe(welcome)
	switch {
	case err != nil && target == "": // any server is wanted, so the refusal is about this node
		return nil, nil, d.warn(address, err)
	case err != nil:
		return nil, nil, err
	case target != "" && target != welcome.ServerId:
		return nil, nil, fmt.Errorf("reached %s instead of %s", welcome.ServerId, target)
	case target != "" && reason != "":
		return nil, nil, fmt.Errorf("refusing %s: %s", welcome.ServerId, reason)
	}
	return conn, welcome, raw.SetDeadline(time.Time{})
}

// warn logs why this node and the one at an address do not accept each other, and returns the error. An
// address gets one line in a while.
func (d *Dialer) warn(address string, err error) error {
	if !ended(err) && d.refusals.Fresh(address) {
		d.log.Warn("cannot connect to a node", "address", address, "reason", err.Error())
	}
	return err
}
