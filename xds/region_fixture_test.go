package xds

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/internal/wait"
)

// gossipDelay is the age of the loads that the nodes of a world see.
const gossipDelay = 2 * time.Second

// world is a cluster of servers with a shared state, and proxies that reconnect as Envoy does.
type world struct {
	*fixture
	t     *testing.T
	nodes []*worldNode

	lock    sync.Mutex
	loads   []Load
	proxies []*roamer
}

type worldNode struct {
	*Server
	region string
	conn   *grpc.ClientConn
}

// newWorld starts one node for each of the regions, which may repeat or be empty.
func newWorld(t *testing.T, regions ...string) *world {
	t.Helper()
	return newWorldWith(t, Config{Balance: true}, regions...)
}

func newWorldWith(t *testing.T, c Config, regions ...string) *world {
	t.Helper()
	w := &world{fixture: newRollouts(t), t: t}
	w.replace(cluster(t, "a", 1))
	for i, region := range regions {
		c.NodeID, c.NodeStart = fmt.Sprint("world-", i), nodeStart
		s := New(c, Deps{Cluster: w.fixture, Loads: w.gossiped})
		w.mu.Lock()
		w.others = append(w.others, s) // before it runs, or it could miss the result of its first command
		w.mu.Unlock()
		address, _, _ := w.run(s)
		conn := w.dial(address)
		conn.Connect() // a first attempt during a drain would begin gRPC's long backoff
		w.nodes = append(w.nodes, &worldNode{Server: s, region: region, conn: conn})
	}
	w.background(w.gossip)
	return w
}

// background runs a function until the test ends.
func (w *world) background(run func(context.Context)) {
	var done sync.WaitGroup
	done.Go(func() { run(w.t.Context()) })
	w.t.Cleanup(done.Wait)
}

func (w *world) gossip(ctx context.Context) {
	for {
		var loads []Load
		for _, n := range w.nodes {
			loads = append(loads, Load{Node: n.config.NodeID, Streams: n.Streams(), Open: !n.Draining(), Region: n.region})
		}
		if !wait.Sleep(ctx, gossipDelay/2) {
			return
		}
		w.lock.Lock()
		w.loads = loads
		w.lock.Unlock()
	}
}

func (w *world) gossiped() []Load {
	w.lock.Lock()
	defer w.lock.Unlock()
	return slices.Clone(w.loads)
}

// roamer is a proxy that connects again whenever its stream ends. Its counts are guarded by
// world.lock.
type roamer struct {
	node *corev3.Node
	// next chooses the node for an attempt; the first attempt is number 0.
	next     func(attempt int) int
	versions map[string]string
	// moves counts the streams that a node ended for a reason other than a drain.
	moves int
}

// inTurn is the choice of a bootstrap with the addresses of these nodes.
func inTurn(nodes ...int) func(int) int {
	return func(attempt int) int { return nodes[attempt%len(nodes)] }
}

// oneAddress is the choice of a load balancer that picks any node.
func (w *world) oneAddress() func(int) int {
	random := rand.New(rand.NewPCG(testkit.Seed(w.t), 0))
	return func(int) int {
		w.lock.Lock()
		defer w.lock.Unlock()
		return random.IntN(len(w.nodes))
	}
}

// add starts proxies in a region.
func (w *world) add(count int, region string, next func(int) int) {
	for range count {
		p := &roamer{node: node(fmt.Sprint("p", len(w.proxies)), "web", ""), next: next, versions: map[string]string{}}
		if region != "" {
			p.node.Locality = &corev3.Locality{Region: region}
		}
		w.proxies = append(w.proxies, p)
		w.background(func(ctx context.Context) { w.roam(ctx, p) })
	}
}

func (w *world) roam(ctx context.Context, p *roamer) {
	for attempt := 0; wait.Sleep(ctx, 200*time.Millisecond); attempt++ {
		err := p.follow(ctx, w.nodes[p.next(attempt)].conn)
		if strings.Contains(err.Error(), "rebalancing") {
			w.lock.Lock()
			p.moves++
			w.lock.Unlock()
		}
	}
}

// follow ACKs the responses of one stream, and returns the reason for its end.
func (p *roamer) follow(ctx context.Context, conn *grpc.ClientConn) error {
	stream, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(ctx)
	if err != nil {
		return err
	}
	request := &discoveryv3.DeltaDiscoveryRequest{Node: p.node, TypeUrl: fsm.TypeCluster, InitialResourceVersions: p.versions}
	for {
		_ = stream.Send(request) // Recv returns the error
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		for _, r := range response.Resources {
			p.versions[r.Name] = r.Version
		}
		request = &discoveryv3.DeltaDiscoveryRequest{TypeUrl: response.TypeUrl, ResponseNonce: response.Nonce}
	}
}

// moves returns how often all proxies together were moved.
func (w *world) moves() (sum int) {
	w.lock.Lock()
	defer w.lock.Unlock()
	for _, p := range w.proxies {
		sum += p.moves
	}
	return sum
}

// movesIn returns the moves during the next period.
func (w *world) movesIn(period time.Duration) int {
	before := w.moves()
	time.Sleep(period)
	return w.moves() - before
}

// streams returns the number of streams on each node.
func (w *world) streams() (counts []int) {
	for _, n := range w.nodes {
		counts = append(counts, n.Streams())
	}
	return counts
}

// away returns how many proxies have no stream on a node of their own region.
func (w *world) away() int {
	away := len(w.proxies)
	for _, n := range w.nodes {
		for _, st := range n.tracked() {
			if st.about.GetLocality().GetRegion() == n.region {
				away--
			}
		}
	}
	return away
}

// wantHome checks that all proxies are in their regions after a time, and then stay there.
func (w *world) wantHome(after time.Duration) {
	w.t.Helper()
	time.Sleep(after)
	if n := w.away(); n != 0 {
		w.t.Fatalf("after %s, %d proxies are outside their region; the nodes have %v streams", after, n, w.streams())
	}
	if n := w.movesIn(time.Minute); n != 0 {
		w.t.Fatalf("%d more moves, although all proxies are in their region", n)
	}
}
