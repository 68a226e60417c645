package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/org/envoy-control-plane/fsm"
)

// proxySet is all proxies of a server.
type proxySet struct {
	protocol protocol
	address  string
	fixture  *fixture
	all      []*proxy
	// had is what reconnecting proxies tell the server that they have, encoded, by
	// type; nil for new proxies.
	had map[string][]byte

	acks     atomic.Uint64            // sent
	extra    atomic.Uint64            // responses that no change explains
	resent   atomic.Uint64            // bytes of resources in the first responses
	delivery atomic.Pointer[delivery] // the current change
	handover atomic.Pointer[handover] // takes proxies whose streams end; nil: they fail

	failed chan error // capacity 1: why the first stream ended
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// delivery is one change on its way to all proxies of its fleet.
type delivery struct {
	marker  []byte
	began   time.Time
	last    atomic.Int64  // nanoseconds until the last proxy had it
	missing atomic.Int64  // proxies that have not acknowledged it
	took    time.Duration // until all had acknowledged it; valid once done is closed
	done    chan struct{}
}

func newProxySet(o *options, address string) (*proxySet, error) {
	s := &proxySet{
		protocol: o.protocol, address: address, fixture: newFixture(o.fleets, o.clusters, o.endpoints),
		failed: make(chan error, 1),
	}
	names := make([][]byte, o.fleets)
	for f := range names {
		if o.strategy == "" {
			names[f] = o.protocol.encodeNames(s.fixture.names(f))
		}
	}
	for i := range o.streams {
		fleet := i % o.fleets
		p := &proxy{set: s, id: proxyName(fleet, i), fleet: fleet, names: names[fleet]}
		if o.distinct {
			p.names = append(slices.Clip(p.names), o.protocol.encodeNames([]string{"only-" + p.id})...)
		}
		s.all = append(s.all, p)
	}
	return s, s.certify(o.authorities)
}

// connect opens all streams, at most parallel at a time, and returns when every
// proxy has its clusters and endpoints.
func (s *proxySet) connect(ctx context.Context, parallel int) error {
	// The streams live longer than this call; close ends them.
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s.cancel = cancel
	gate := make(chan struct{}, parallel)
	var ready sync.WaitGroup
	for i, p := range s.all {
		select {
		case gate <- struct{}{}:
		case err := <-s.failed:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		ready.Add(1)
		configured := sync.OnceFunc(func() { <-gate; ready.Done() })
		s.wg.Go(func() {
			defer configured()
			err := p.run(life, configured)
			if to := s.handover.Load(); to != nil && life.Err() == nil {
				err = to.run(life, i)
			}
			if life.Err() == nil {
				s.fail(fmt.Errorf("%s: %w", p.id, err))
			}
		})
	}
	all := make(chan struct{})
	go func() { ready.Wait(); close(all) }()
	return s.await(ctx, all)
}

// fail keeps the first failure.
func (s *proxySet) fail(err error) {
	select {
	case s.failed <- err:
	default:
	}
}

// await waits until done is closed or a proxy fails.
func (s *proxySet) await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
	case <-ctx.Done():
		return context.Cause(ctx)
	case err := <-s.failed:
		return err
	}
	select {
	case err := <-s.failed:
		return err
	default:
		return nil
	}
}

// close ends all streams and waits until they have ended.
func (s *proxySet) close() {
	if s.cancel != nil {
		s.cancel()
	}
	s.wg.Wait()
}

// expect makes the proxies look for change n, which begins now.
func (s *proxySet) expect(n int) *delivery {
	d := &delivery{marker: []byte(marker(n)), began: time.Now(), done: make(chan struct{})}
	for _, p := range s.all {
		if p.fleet == s.fixture.fleetOf(n) {
			d.missing.Add(1)
		}
	}
	s.delivery.Store(d)
	return d
}

// received notes that a proxy has the change.
func (d *delivery) received() {
	for took := int64(time.Since(d.began)); ; {
		last := d.last.Load()
		if last >= took || d.last.CompareAndSwap(last, took) {
			return
		}
	}
}

// acknowledged notes that a proxy has acknowledged the change.
func (d *delivery) acknowledged() {
	if d.missing.Add(-1) == 0 {
		d.took = time.Since(d.began)
		close(d.done)
	}
}

// traffic returns the sum of all connections.
func (s *proxySet) traffic() (traffic, error) {
	var sum traffic
	var errs error
	for _, p := range s.all {
		t, err := readTraffic(p.socket.Load())
		errs = errors.Join(errs, err)
		sum.down += t.down
		sum.up += t.up
	}
	return sum, errs
}

// Buffers and windows of a proxy's connection. With fixed windows gRPC's client
// sends no pings to measure the path; Envoy sends none either.
const (
	clientBuffer = 4 << 10
	clientWindow = 1 << 20
	maxResponse  = 256 << 20
)

// proxy is a connection with one aggregated stream. It acknowledges every
// response.
type proxy struct {
	set         *proxySet
	id          string
	fleet       int
	names       []byte            // of the endpoints, encoded; nil: they are part of the clusters
	had         map[string][]byte // what the first proxy has, for proxySet.had
	stream      grpc.ClientStream
	credentials credentials.TransportCredentials
	socket      atomic.Pointer[net.TCPConn]
}

// run connects and reads until the stream ends. It calls configured once the
// proxy has its clusters and endpoints.
func (p *proxy) run(ctx context.Context, configured func()) error {
	conn, err := grpc.NewClient("passthrough:///"+p.set.address,
		grpc.WithTransportCredentials(p.credentials),
		grpc.WithContextDialer(p.dial),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(codec{}), grpc.MaxCallRecvMsgSize(maxResponse), grpc.WaitForReady(true)),
		grpc.WithReadBufferSize(clientBuffer), grpc.WithWriteBufferSize(clientBuffer),
		grpc.WithStaticStreamWindowSize(clientWindow), grpc.WithStaticConnWindowSize(clientWindow),
		grpc.WithDisableServiceConfig(), grpc.WithIdleTimeout(0))
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer conn.Close()
	p.stream, err = conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true},
		"/"+aggregatedService+"/"+p.set.protocol.method())
	if err != nil {
		return fmt.Errorf("open stream: %w", err)
	}
	configure := p.configure
	if p.set.had != nil {
		configure = p.resume
	}
	if err := configure(); err != nil {
		return err
	}
	configured()
	return p.follow()
}

func (p *proxy) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	socket, ok := conn.(*net.TCPConn)
	if !ok {
		return nil, errors.New("no TCP connection")
	}
	p.socket.Store(socket)
	return socket, nil
}

// configure subscribes to all clusters, then to their endpoints by name.
func (p *proxy) configure() error {
	protocol := p.set.protocol
	if err := p.send(protocol.subscribe(fsm.TypeCluster, protocol.node(p.id, fleetName(p.fleet)))); err != nil {
		return err
	}
	if err := p.receive(fsm.TypeCluster); err != nil || p.names == nil {
		return err
	}
	if err := p.send(protocol.subscribe(fsm.TypeEndpoints, p.names)); err != nil {
		return err
	}
	return p.receive(fsm.TypeEndpoints)
}

// resume subscribes to the same and tells what the proxy has. It also subscribes
// to all listeners: there are none, and the response that says so comes last.
func (p *proxy) resume() error {
	protocol, had := p.set.protocol, p.set.had
	if err := p.send(protocol.subscribe(fsm.TypeCluster, protocol.node(p.id, fleetName(p.fleet)), had[fsm.TypeCluster])); err != nil {
		return err
	}
	if err := p.send(protocol.subscribe(fsm.TypeEndpoints, p.names, had[fsm.TypeEndpoints])); err != nil {
		return err
	}
	if err := p.send(protocol.subscribe(fsm.TypeListener)); err != nil {
		return err
	}
	return p.receive(fsm.TypeListener)
}

// receive acknowledges responses up to the first one of a type.
func (p *proxy) receive(typeURL string) error {
	first := p == p.set.all[0]
	r := &response{wanted: p.set.delivery.Load, keep: first}
	for r.typeURL != typeURL {
		if err := p.stream.RecvMsg(r); err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		p.set.resent.Add(uint64(r.resources))
		if err := p.accept(r); err != nil {
			return err
		}
	}
	if first {
		if p.had == nil {
			p.had = map[string][]byte{}
		}
		p.had[typeURL] = p.set.protocol.had(r)
	}
	return nil
}

// follow acknowledges changes until the stream ends.
func (p *proxy) follow() error {
	r := &response{wanted: p.set.delivery.Load}
	var had *delivery
	for {
		if err := p.stream.RecvMsg(r); err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		fresh := r.got != nil && r.got != had
		if fresh {
			r.got.received()
		}
		if err := p.accept(r); err != nil {
			return err
		}
		if !fresh {
			p.set.extra.Add(1)
			continue
		}
		had = r.got
		had.acknowledged()
	}
}

// accept acknowledges a response.
func (p *proxy) accept(r *response) error {
	s := p.set
	names := p.names
	if r.typeURL != fsm.TypeEndpoints {
		names = nil
	}
	// Counted first, so that the server never has read more than were counted.
	s.acks.Add(1)
	return p.send(s.protocol.ack(r, names))
}

func (p *proxy) send(m payload) error {
	if err := p.stream.SendMsg(m); err != nil {
		return fmt.Errorf("send: %w", err)
	}
	return nil
}
