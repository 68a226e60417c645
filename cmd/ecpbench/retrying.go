package main

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
)

// The settings of an Envoy with the bootstrap from package internal/envoy/bootstrap.
const (
	baseBackoff      = 200 * time.Millisecond
	maxBackoff       = 5 * time.Second
	connectTimeout   = time.Second // includes the TLS handshake
	keepaliveTime    = 10 * time.Second
	keepaliveTimeout = 5 * time.Second
)

// markers identify a configuration: the numbers of the markers in a fleet's first cluster and in
// its endpoints.
type markers struct {
	Cluster   int `json:"cluster"`
	Endpoints int `json:"endpoints"`
}

// reaction is how a proxy responds to changes. Every proxy accepts its initial configuration.
type reaction int

const (
	accepting reaction = iota
	rejecting          // rejects new and changed resources, and therefore accepts a rollback
	silent             // sends neither ACKs nor NACKs
)

// rejectionReason is the error that a rejecting proxy reports.
const rejectionReason = "simulated rejection by ecpbench proxies --rejecting"

// retryingProxy is a proxy that keeps its configuration and reconnects when its stream ends. It
// uses the delta protocol.
type retryingProxy struct {
	*proxy
	clients *clients
	// identity is the encoded node of the first request. If it is nil, the proxy sends only its ID and fleet.
	identity []byte
	reaction reaction
	// uptime is the mean time between restarts, or 0 if the proxy never restarts.
	uptime time.Duration
	// versions has the version of each resource, by type and name.
	versions map[string]map[string]string
	backoff  time.Duration // upper limit of the next delay

	mu                 sync.Mutex
	connected          bool      // the current stream has had its initial responses
	lostAt             time.Time // when connected last became false; zero at first
	cluster, endpoints string    // the markers received last
}

// run keeps the proxy connected. It calls attempted after the first attempt.
func (p *retryingProxy) run(ctx context.Context, attempted func()) {
	p.backoff = baseBackoff
	for node := rand.IntN(len(p.clients.nodes)); ; node = p.clients.nextNode(node) {
		err := p.attempt(ctx, p.clients.nodes[node], attempted)
		attempted()
		p.disconnected(err)
		if pause(ctx, rand.N(p.backoff)) != nil {
			return
		}
		p.backoff = min(2*p.backoff, maxBackoff)
	}
}

// attempt connects to a node and acknowledges its responses until the stream fails.
func (p *retryingProxy) attempt(ctx context.Context, address string, configured func()) error {
	socket, err := p.handshake(ctx, address)
	if err != nil {
		return err
	}
	defer socket.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = socket.Close() }) // interrupts a read
	stream := newHTTP2Stream(socket, "/"+aggregatedService+"/"+delta.method())
	return p.exchange(stream, sync.OnceFunc(func() {
		configured()
		if p.clients.reports != nil {
			go p.sendMetrics(ctx, stream)
		}
	}))
}

// handshake returns a TLS connection to a node.
func (p *retryingProxy) handshake(ctx context.Context, address string) (net.Conn, error) {
	raw, err := p.clients.dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	conn, _, err := p.credentials.ClientHandshake(ctx, address, &timedHello{Conn: raw})
	if err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	return conn, nil
}

// timedHello is a connection on which the response to the ClientHello must arrive within
// connectTimeout. The rest of the handshake is not timed: its delays come from the other proxies in
// this process, which a real proxy does not share its CPU with.
type timedHello struct {
	net.Conn
	answered bool
}

func (c *timedHello) Read(b []byte) (int, error) {
	if c.answered {
		return c.Conn.Read(b)
	}
	c.answered = true
	if err := c.SetReadDeadline(time.Now().Add(connectTimeout)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(b)
	if err != nil {
		return n, err
	}
	return n, c.SetReadDeadline(time.Time{})
}

// exchange subscribes and acknowledges responses. Like Envoy, a new proxy subscribes to one type
// after another, and a reconnecting proxy to all at once. Listeners come last in both cases.
func (p *retryingProxy) exchange(stream *http2Stream, configured func()) error {
	unsubscribed := []string{fsm.TypeCluster, fsm.TypeEndpoints, fsm.TypeListener}
	if p.names == nil {
		unsubscribed = []string{fsm.TypeCluster, fsm.TypeListener}
	}
	r := &response{wanted: p.set.delivery.Load, keep: true}
	for subscribe := true; ; {
		for subscribe && len(unsubscribed) > 0 {
			stream.send(p.subscription(unsubscribed[0]))
			subscribe, unsubscribed = p.versions[unsubscribed[0]] != nil, unsubscribed[1:]
		}
		message, err := stream.receive()
		if err != nil {
			return err
		}
		if err := r.decode(message); err != nil {
			return err
		}
		p.backoff = baseBackoff
		subscribe = p.versions[r.typeURL] == nil
		p.respond(stream, r)
		if r.typeURL == fsm.TypeListener {
			p.settled()
			configured()
		}
	}
}

// respond accepts, rejects or ignores a response.
func (p *retryingProxy) respond(stream *http2Stream, r *response) {
	configured := p.versions[r.typeURL] != nil
	switch {
	case configured && p.reaction == silent:
	case configured && p.reaction == rejecting && p.changedBy(r):
		stream.send(deltaNACK(r, rejectionReason))
	default:
		p.store(r)
		stream.send(delta.ack(r, nil))
	}
}

// changedBy reports whether a response has a resource that the proxy does not have in that version.
func (p *retryingProxy) changedBy(r *response) (changed bool) {
	r.eachResource(func(name, version, _ []byte) {
		if p.versions[r.typeURL][string(name)] != string(version) {
			changed = true
		}
	})
	return changed
}

func (p *retryingProxy) subscription(typeURL string) payload {
	var fields, initial []byte
	switch typeURL {
	case fsm.TypeCluster:
		fields = p.identity
		if fields == nil {
			fields = delta.node(p.id, fleetName(p.fleet))
		}
	case fsm.TypeEndpoints:
		fields = p.names
	}
	for name, version := range p.versions[typeURL] {
		initial = appendInitial(initial, name, version)
	}
	return delta.subscribe(typeURL, fields, initial)
}

// store records the versions and the markers in a response.
func (p *retryingProxy) store(r *response) {
	if p.versions[r.typeURL] == nil {
		p.versions[r.typeURL] = map[string]string{}
	}
	first := clusterName(p.fleet * p.set.fixture.clusters)
	p.mu.Lock()
	defer p.mu.Unlock()
	r.eachResource(func(name, version, encoded []byte) {
		p.versions[r.typeURL][string(name)] = string(version)
		switch {
		case string(name) != first || p.isLooping():
		case r.typeURL == fsm.TypeCluster:
			p.cluster = findMarker(encoded)
		default:
			if found := findMarker(encoded); found != p.endpoints {
				p.endpoints = found
				p.clients.record(func(c *proxyCounts) { c.LastEndpoints = time.Now() })
			}
		}
	})
	r.kept = nil
}

// findMarker returns the first marker in an encoded resource, or "".
func findMarker(encoded []byte) string {
	sample := marker(0)
	at := bytes.Index(encoded, []byte(sample[:len("198.1")]))
	if at < 0 {
		return ""
	}
	return string(encoded[at:min(at+len(sample), len(encoded))])
}

func (p *retryingProxy) settled() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.connected && !p.lostAt.IsZero() {
		p.clients.record(func(c *proxyCounts) { c.Outages = append(c.Outages, time.Since(p.lostAt)) })
	}
	p.connected = true
}

func (p *retryingProxy) disconnected(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.connected {
		p.connected, p.lostAt = false, time.Now()
		return
	}
	p.clients.record(func(c *proxyCounts) {
		c.Failed++
		c.LastError = err.Error()
		c.lastFailure = err
	})
}

func (p *retryingProxy) isConnected() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.connected
}

// has reports whether the proxy is connected and has these markers.
func (p *retryingProxy) has(cluster, endpoints string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.connected && p.cluster == cluster && p.endpoints == endpoints
}
