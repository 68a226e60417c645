package console

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

const (
	dialTimeout = 3 * time.Second
	// healthInterval is how often a node with an open request is checked, and how long it may take.
	healthInterval = 5 * time.Second
)

var errHung = errors.New("the node has stopped responding")

// relay sends requests to the first node of a cluster that responds. Requests have no time limit,
// because streams and backups have none.
type relay struct {
	servers        []string
	transport      http.RoundTripper
	healthInterval time.Duration
	// current is the index in servers of the one to ask first.
	current atomic.Int64
}

// newRelay takes options that client.New has accepted.
func newRelay(o client.Options) *relay {
	r := &relay{transport: o.Transport, healthInterval: healthInterval}
	for _, server := range o.Servers {
		base, _ := client.ServerURL(server) // client.New has checked it
		r.servers = append(r.servers, base)
	}
	if r.transport == nil {
		r.transport = &http.Transport{
			Proxy:               http.ProxyFromEnvironment,
			DialContext:         (&net.Dialer{Timeout: dialTimeout}).DialContext,
			TLSClientConfig:     &tls.Config{RootCAs: o.Authorities, MinVersion: tls.VersionTLS12},
			TLSHandshakeTimeout: dialTimeout,
			MaxIdleConnsPerHost: 16,
			IdleConnTimeout:     time.Minute,
		}
	}
	return r
}

// RoundTrip repeats a write only if it was not sent. The console repeats the others itself, with
// their Idempotency-Key, and then reaches the next node.
func (r *relay) RoundTrip(req *http.Request) (response *http.Response, err error) {
	count := int64(len(r.servers))
	first := r.current.Load()
	for i := range count {
		place := (first + i) % count
		response, err = r.send(req, r.servers[place])
		if req.Context().Err() != nil {
			break
		}
		if err != nil || isImpaired(response) {
			r.current.CompareAndSwap(place, (place+1)%count)
		}
		repeatable := req.Method == http.MethodGet && req.Body == nil
		if err == nil || !repeatable && !isUnsent(err) {
			break
		}
	}
	return response, err
}

// isImpaired reports whether another node might give a better response.
func isImpaired(response *http.Response) bool {
	return response.StatusCode >= http.StatusBadGateway || response.Header.Get(wire.HeaderStale) != ""
}

func isUnsent(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	return untrusted || notTLS || ok && (op.Op == "dial" || op.Op == "proxyconnect")
}

// send makes one attempt. The request's context must end when the response has been read.
func (r *relay) send(req *http.Request, server string) (*http.Response, error) {
	target, err := url.Parse(server + req.URL.RequestURI())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	out := req.Clone(ctx)
	out.URL = target
	out.Host = ""
	if req.Body != nil {
		out.Body = io.NopCloser(req.Body) // the next attempt may need it
	}
	go func() { cancel(r.waitUntilHung(ctx, server)) }()
	response, err := r.transport.RoundTrip(out)
	if err != nil {
		cancel(err)
		return nil, fmt.Errorf("%s: %w", server, err)
	}
	body := response.Body
	context.AfterFunc(ctx, func() { body.Close() }) // the transport no longer watches a WebSocket
	response.Request = req
	return response, nil
}

// waitUntilHung returns when a node fails a health check, or ctx ends. A frozen node keeps its
// connections open, so its requests would otherwise never move to another one.
func (r *relay) waitUntilHung(ctx context.Context, server string) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(r.healthInterval):
		}
		if len(r.servers) > 1 && r.isHung(ctx, server) {
			return errHung
		}
	}
}

// isHung ignores a refused connection: a node that is shutting down still completes its requests.
func (r *relay) isHung(ctx context.Context, server string) bool {
	ctx, cancel := context.WithTimeout(ctx, r.healthInterval)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, server+"/health", http.NoBody)
	if err != nil {
		return false
	}
	response, err := r.transport.RoundTrip(req)
	if err != nil {
		timeout, ok := errors.AsType[net.Error](err)
		return ok && timeout.Timeout()
	}
	response.Body.Close()
	return false
}
