package xds

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/recheck"
	"github.com/org/envoy-control-plane/internal/requestlog"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/session"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const nodeStart = 1_000

// simulated runs a test in simulated time and in parallel with others. The speed of the machine
// does not matter.
func simulated(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, test)
}

// alone is like simulated, but not parallel, for tests that measure memory.
func alone(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, test)
}

// realTime runs a test with real sockets.
func realTime(t *testing.T, test func(t *testing.T)) { test(t) }

// bothProtocols runs a test with an aggregated stream of each protocol.
func bothProtocols(t *testing.T, test func(t *testing.T, method string)) {
	bothProtocolsIn(t, simulated, test)
}

// bothProtocolsIn is like bothProtocols, with a choice of how the test runs.
func bothProtocolsIn(t *testing.T, in func(*testing.T, func(*testing.T)), test func(t *testing.T, method string)) {
	for name, method := range map[string]string{"sotw": adsState, "delta": adsDelta} {
		t.Run(name, func(t *testing.T) {
			in(t, func(t *testing.T) { test(t, method) })
		})
	}
}

// fixture is a server whose state changes as soon as a command is proposed.
type fixture struct {
	isBehind atomic.Bool

	t        testing.TB
	network  network
	server   *Server
	registry *prometheus.Registry
	conn     *grpc.ClientConn
	limiter  *handshakeLimiter
	pending  *pendingConns
	address  string
	meters   meters

	mu      sync.Mutex
	state   *fsm.State
	down    bool // Propose fails
	unknown int  // how many proposals are applied but return an error
	// accessIndex is that of the last change of access.
	accessIndex uint64
	proposals   int
	apply       bool // pass new states to the server
	others      []*Server
	refusals    []Refusal
}

// joined returns a stream without a reader.
func joined(s *Server, rpc grpc.ServerStream, proxy string, i session.StreamInfo) *stream {
	i.Since = time.Now()
	st := &stream{server: s, rpc: rpc, id: Identity{"default", "web", proxy}}
	s.hub.join(fleetKey{"default", "web"}, st, i)
	return st
}

// subscribed returns how many subscriptions and lists a server remembers.
func subscribed(s *Server) int {
	subs, lists := s.subs.Len()
	return subs + lists
}

// Field numbers of DiscoveryRequest and DeltaDiscoveryRequest.
const (
	stateVersion, stateNode, stateNames, stateType, stateNonce = 1, 2, 3, 4, 5
	deltaNode, deltaType, deltaNonce                           = 1, 2, 6
)

// textField encodes a field of a message.
func textField(b []byte, number protowire.Number, s string) []byte {
	return protowire.AppendString(protowire.AppendTag(b, number, protowire.BytesType), s)
}

// network connects servers and proxies.
type network interface {
	Listen(ctx context.Context, network, address string) (net.Listener, error)
	Dial(ctx context.Context, network, address string) (net.Conn, error)
}

// sockets is the real network.
type sockets struct {
	net.ListenConfig
	net.Dialer
}

func (s *sockets) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return s.DialContext(ctx, network, address)
}

// newFixture uses a network in memory, for tests in simulated time.
func newFixture(t testing.TB, change ...func(*Config)) *fixture {
	t.Helper()
	return newFixtureOn(t, &testkit.Network{}, change...)
}

// newSocketFixture uses real sockets: for Envoy, and for tests about connections.
func newSocketFixture(t testing.TB, change ...func(*Config)) *fixture {
	t.Helper()
	return newFixtureOn(t, &sockets{}, change...)
}

func newFixtureOn(t testing.TB, n network, change ...func(*Config)) *fixture {
	t.Helper()
	f := &fixture{t: t, network: n, state: fsm.New(), registry: prometheus.NewRegistry(), apply: true}
	config := Config{NodeID: "node-1", NodeStart: nodeStart, ReportInterval: 10 * time.Millisecond, ProxyGrace: -1, PlainSecrets: true}
	// The default follows the CPUs, and would admit one stream at a time under the race detector.
	config.Admissions = 2
	for _, c := range change {
		c(&config)
	}
	log := slog.New(slog.DiscardHandler)
	if os.Getenv("XDS_TEST_LOG") != "" {
		log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	requests := requestlog.NewStore(requestlog.Deps{
		State: f.current, Proxies: func(tenant, fleet string) (int, int) { return f.server.RequestLogProxies(tenant, fleet) },
	})
	f.server = New(config, Deps{
		Log: log, Registry: f.registry, Cluster: f, Secrets: f, Metrics: &f.meters, RequestLog: requests, Refused: f.refuse,
		Behind: f.isBehind.Load,
	})
	f.address, f.pending, f.limiter = f.run(f.server)
	f.conn = f.dial(f.address)
	return f
}

// startSecondNode starts a node with the same state and returns its address.
func (f *fixture) startSecondNode() string {
	s := New(Config{NodeID: "node-2", NodeStart: nodeStart, ReportInterval: 10 * time.Millisecond, ProxyGrace: -1, PlainSecrets: true},
		Deps{Cluster: f, Secrets: f, Metrics: &f.meters})
	address, _, _ := f.run(s)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.others = append(f.others, s)
	return address
}

// run serves until the test ends, then checks that nothing leaked.
func (f *fixture) run(s *Server) (address string, l *pendingConns, plain *handshakeLimiter) {
	t := f.t
	t.Helper()
	s.Applied(f.current(), nil)
	s.conns.after = 500 * time.Millisecond // a busy machine may need longer to send the status

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	listener, err := f.network.Listen(ctx, "tcp", "127.0.0.1:0")
	check(t, err)
	creds := s.Credentials()
	d := creds.(*serverCredentials)
	g := grpc.NewServer(append(s.ServerOptions(), grpc.Creds(creds))...)
	s.Register(g)
	served := make(chan error, 1)
	go func() { served <- g.Serve(s.Listener(listener)) }()
	t.Cleanup(func() {
		g.Stop()
		// A test that opens no stream can end before Serve has begun.
		if err := <-served; !errors.Is(err, grpc.ErrServerStopped) {
			check(t, err)
		}
		cancel()
		check(t, <-done)
		s.mu.Lock()
		if n := len(s.proven); n != 0 {
			t.Errorf("%d TLS connections left open", n)
		}
		s.mu.Unlock()
		if n := s.Streams(); n != 0 {
			t.Errorf("%d streams left open", n)
		}
		if n := len(s.metricStreams) + f.meters.len(); n != 0 {
			t.Errorf("%d streams of metrics left open", n)
		}
		if n := subscribed(s); n != 0 {
			t.Errorf("%d subscriptions left", n)
		}
		if n := len(s.hub.groups) + len(s.hub.fleets) + len(s.hub.byName); n != 0 {
			t.Errorf("%d groups and fleets left", n)
		}
		if n := len(s.heartbeats.dueAt) + len(s.heartbeats.due); n != 0 {
			t.Errorf("%d heartbeats left", n)
		}
	})
	return listener.Addr().String(), d.pending, d.TransportCredentials.(*handshakeLimiter)
}

func (f *fixture) dial(address string) *grpc.ClientConn {
	f.t.Helper()
	return f.dialWith(address, insecure.NewCredentials())
}

func (f *fixture) dialWith(address string, creds credentials.TransportCredentials) *grpc.ClientConn {
	f.t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(creds),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return f.network.Dial(ctx, "tcp", address)
		}), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)))
	check(f.t, err)
	f.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// Propose implements Proposer.
func (f *fixture) Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	checkedAt, err := recheck.Run(ctx)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.proposals++
	if f.down {
		return nil, fsm.Refusal(fsm.CodeNoLeader, "test")
	}
	if checkedAt != 0 && checkedAt < f.accessIndex {
		return nil, fsm.Refusal(fsm.CodeUnavailable, "the leader has turned the command back")
	}
	r := f.applyLocked(c)
	if f.unknown > 0 {
		f.unknown--
		return nil, fsm.Refusal(fsm.CodeOutcomeUnknown, "test")
	}
	return r, nil
}

func (f *fixture) applyLocked(c *fsmpb.Command) *fsmpb.Result {
	next, results, events := f.state.Apply(f.state.Index()+1, &fsmpb.Entry{
		Stamp: time.Now().UnixNano(), Commands: []*fsmpb.Command{c},
	})
	if next.Access() != f.state.Access() {
		f.accessIndex = next.Index()
	}
	f.state = next
	if events == nil {
		events = []*fsmpb.Event{}
	}
	if f.apply {
		f.server.Applied(next, events)
	}
	for _, s := range f.others {
		s.Applied(next, events)
	}
	return results[0]
}

func (f *fixture) do(c *fsmpb.Command) *fsmpb.Result {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.applyLocked(c)
	if err := fsm.ResultError(r); err != nil {
		f.t.Fatalf("command refused: %v", err)
	}
	return r
}

func (f *fixture) current() *fsm.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

func (f *fixture) proxy(id string) *fsmpb.Proxy {
	p, _ := f.current().Proxy("default", id)
	return p
}

func (f *fixture) tenant(name string) {
	f.do(&fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: name}}})
}

func (f *fixture) fleet(tenant, name string) {
	f.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: tenant, Name: name}}})
}

func (f *fixture) deleteFleet(tenant, name string) {
	f.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteFleet{DeleteFleet: &fsmpb.DeleteFleet{Tenant: tenant, Name: name, Force: true}}})
}

// replace creates a revision of fleet web with exactly these resources.
func (f *fixture) replace(resources ...*fsmpb.Resource) uint64 {
	f.t.Helper()
	return f.replaceIn("default", "web", resources...)
}

func (f *fixture) replaceIn(tenant, fleet string, resources ...*fsmpb.Resource) uint64 {
	f.t.Helper()
	if _, ok := f.current().Fleet(tenant, fleet); !ok {
		f.fleet(tenant, fleet)
	}
	return f.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: tenant, Fleet: fleet, Mode: fsmpb.ChangeFleet_REPLACE, Upsert: resources, Force: true,
	}}}).Revision
}

func (f *fixture) endpoints(service string, port uint32) {
	f.t.Helper()
	f.endpointsIn("default", service, port)
}

func (f *fixture) endpointsIn(tenant, service string, port uint32) {
	f.t.Helper()
	f.putEndpoints(tenant, service, assignment(service, port))
}

func (f *fixture) putEndpoints(tenant, service string, a *endpointv3.ClusterLoadAssignment) {
	f.t.Helper()
	body := marshal(f.t, a)
	f.do(&fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
		Tenant: tenant, Service: service, Body: body, Hash: fsm.ResourceHash(body, nil, 0),
	}}})
}

func (f *fixture) deleteEndpoints(service string) {
	f.t.Helper()
	f.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteEndpoints{DeleteEndpoints: &fsmpb.DeleteEndpoints{
		Tenant: "default", Service: service,
	}}})
}

func assignment(service string, port uint32) *endpointv3.ClusterLoadAssignment {
	return &endpointv3.ClusterLoadAssignment{
		ClusterName: service,
		Endpoints: []*endpointv3.LocalityLbEndpoints{{LbEndpoints: []*endpointv3.LbEndpoint{{
			HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: address(port)}},
		}}}},
	}
}

func address(port uint32) *corev3.Address {
	return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
		Address: "127.0.0.1", PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: port},
	}}}
}

// cluster returns an EDS cluster with a service of the same name. The timeout makes versions
// differ.
func cluster(t testing.TB, name string, timeout int) *fsmpb.Resource {
	r := resource(t, fsm.TypeCluster, name, &clusterv3.Cluster{
		Name:                 name,
		ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_EDS},
		ConnectTimeout:       durationpb.New(time.Duration(timeout) * time.Second),
	})
	r.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_ENDPOINTS, Name: name}}
	return r
}

func listener(t testing.TB, name string, port int) *fsmpb.Resource {
	r := resource(t, fsm.TypeListener, name, &listenerv3.Listener{Name: name, Address: address(uint32(port))})
	r.Binds = []string{"tcp/127.0.0.1:" + strconv.Itoa(port)}
	return r
}

func route(t testing.TB, name, cluster string) *fsmpb.Resource {
	return resource(t, fsm.TypeRoute, name, &routev3.RouteConfiguration{
		Name: name, VirtualHosts: []*routev3.VirtualHost{{Name: cluster, Domains: []string{"*"}}},
	})
}

func resource(t testing.TB, url, name string, m proto.Message) *fsmpb.Resource {
	body := marshal(t, m)
	return &fsmpb.Resource{TypeUrl: url, Name: name, Body: body, Hash: fsm.ResourceHash(body, nil, 0)}
}

func marshal(t testing.TB, m proto.Message) []byte {
	t.Helper()
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	check(t, err)
	return b
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
