//go:build full

package statefulset

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/org/envoy-control-plane/fsm"
)

// swarm is many proxies, each with an aggregated delta stream. They behave like
// Envoys with the bootstrap of internal/envoy/bootstrap: they look up the nodes in the
// DNS, connect to any of them, and report their versions when they reconnect.
type swarm struct {
	fleet   string
	target  string // host:port that resolves to all nodes
	proxies []*proxy
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	// resent counts resources that a proxy received again in the same version, older
	// counts those that it already had in a later version.
	resent, older atomic.Int64
	wrong         func(format string, args ...any)
}

// proxy is one proxy of a swarm. Only its own goroutine uses it, except the
// atomic fields.
type proxy struct {
	swarm *swarm
	id    string
	// has maps each type to its resources, and each resource's name to its version.
	has map[string]map[string]string
	// live says that a node has answered on its current stream.
	live atomic.Bool
	// endpoints is the last assignment that it received.
	endpoints atomic.Pointer[[]byte]
	ends      atomic.Int64 // streams that have ended
}

func startSwarm(size int, fleet, service, target string, wrong func(string, ...any)) *swarm {
	ctx, cancel := context.WithCancel(context.Background())
	s := &swarm{fleet: fleet, target: target, cancel: cancel, wrong: wrong}
	for i := range size {
		p := &proxy{swarm: s, id: fmt.Sprintf("%s-%04d", fleet, i), has: map[string]map[string]string{
			fsm.TypeCluster: {}, fsm.TypeEndpoints: {service: ""}, fsm.TypeListener: {},
		}}
		s.proxies = append(s.proxies, p)
		s.wg.Go(func() { p.run(ctx) })
	}
	return s
}

func (s *swarm) close() {
	s.cancel()
	s.wg.Wait()
}

// has returns nil when every proxy has a stream and has endpoints with this
// address.
func (s *swarm) has(address string) error {
	for _, p := range s.proxies {
		if !p.live.Load() {
			return fmt.Errorf("%s has no stream", p.id)
		}
		if got := p.endpoints.Load(); got == nil || !bytes.Contains(*got, []byte(address)) {
			return fmt.Errorf("%s has not received %s", p.id, address)
		}
	}
	return nil
}

// ends returns how many streams have ended so far.
func (s *swarm) ends() (sum int64) {
	for _, p := range s.proxies {
		sum += p.ends.Load()
	}
	return sum
}

// run keeps the proxy connected. It waits between attempts as the bootstrap says.
func (p *proxy) run(ctx context.Context) {
	for pause := 200 * time.Millisecond; ctx.Err() == nil; pause = min(2*pause, 5*time.Second) {
		_ = p.stream(ctx) // it reconnects after any error
		if p.live.Swap(false) {
			p.ends.Add(1)
			pause = 200 * time.Millisecond
		}
		select {
		case <-time.After(rand.N(pause)):
		case <-ctx.Done():
		}
	}
}

// stream connects to a node and receives updates until the stream ends.
func (p *proxy) stream(ctx context.Context) error {
	node, err := p.swarm.anyNode(ctx)
	if err != nil {
		return err
	}
	conn, err := grpc.NewClient("passthrough:///"+node,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithReadBufferSize(4<<10), grpc.WithWriteBufferSize(4<<10), grpc.WithIdleTimeout(0), grpc.WithDisableServiceConfig(),
		grpc.WithContextDialer((&dialer{}).dial),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	unanswered := time.AfterFunc(5*time.Second, cancel)
	defer unanswered.Stop()
	stream, err := discovery.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(ctx)
	if err != nil {
		return err
	}
	if err := p.subscribe(stream); err != nil {
		return err
	}
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		// The proxy subscribed to listeners last, and there are none.
		if response.TypeUrl == fsm.TypeListener {
			unanswered.Stop()
			p.live.Store(true)
		}
		p.take(response)
		err = stream.Send(&discovery.DeltaDiscoveryRequest{TypeUrl: response.TypeUrl, ResponseNonce: response.Nonce})
		if err != nil {
			return err
		}
	}
}

// subscribe subscribes to all clusters, to the endpoints by name, and to all
// listeners. It reports the versions that the proxy has.
func (p *proxy) subscribe(stream grpc.BidiStreamingClient[discovery.DeltaDiscoveryRequest, discovery.DeltaDiscoveryResponse]) error {
	node := &corev3.Node{Id: p.id, Cluster: p.swarm.fleet}
	for _, typeURL := range []string{fsm.TypeCluster, fsm.TypeEndpoints, fsm.TypeListener} {
		request := &discovery.DeltaDiscoveryRequest{Node: node, TypeUrl: typeURL, InitialResourceVersions: map[string]string{}}
		for name, version := range p.has[typeURL] {
			if version != "" {
				request.InitialResourceVersions[name] = version
			}
			if typeURL == fsm.TypeEndpoints {
				request.ResourceNamesSubscribe = append(request.ResourceNamesSubscribe, name)
			}
		}
		if err := stream.Send(request); err != nil {
			return err
		}
		node = nil
	}
	return nil
}

// take records the resources of a response.
func (p *proxy) take(response *discovery.DeltaDiscoveryResponse) {
	has := p.has[response.TypeUrl]
	for _, r := range response.Resources {
		switch before := has[r.Name]; {
		case before == r.Version:
			p.swarm.resent.Add(1)
			p.swarm.wrong("%s was sent %s again, version %s", p.id, r.Name, r.Version)
		case indexOf(r.Version) < indexOf(before):
			p.swarm.older.Add(1)
			p.swarm.wrong("%s was sent %s, version %s, after %s", p.id, r.Name, r.Version, before)
		}
		has[r.Name] = r.Version
		if response.TypeUrl == fsm.TypeEndpoints {
			p.endpoints.Store(&r.Resource.Value)
		}
	}
	for _, name := range response.RemovedResources {
		p.swarm.wrong("%s lost %s", p.id, name)
	}
}

// indexOf returns the log index of a version, "<index>-<hash>", or 0 if it has
// none.
func indexOf(version string) uint64 {
	text, _, _ := strings.Cut(version, "-")
	index, _ := strconv.ParseUint(text, 10, 64)
	return index
}

// anyNode looks up the nodes and returns a random one.
func (s *swarm) anyNode(ctx context.Context) (string, error) {
	host, port, err := net.SplitHostPort(s.target)
	if err != nil {
		return "", err
	}
	addresses, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(addresses[rand.IntN(len(addresses))], port), nil
}

// dialer connects only once: after a refused connection, the proxy must choose
// another node.
type dialer struct{ used atomic.Bool }

func (d *dialer) dial(ctx context.Context, address string) (net.Conn, error) {
	if d.used.Swap(true) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address)
}
