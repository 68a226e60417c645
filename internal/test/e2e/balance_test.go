//go:build full

package e2e

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// hopper is a proxy that knows all nodes. When its stream ends, it connects to the next
// node.
type hopper struct {
	id    string
	nodes []string
	node  *corev3.Node
	has   map[string]string // versions of its clusters by name
	// react, if set, may change each ACK, or return false to withhold it.
	react func(*discoveryv3.DeltaDiscoveryResponse, *discoveryv3.DeltaDiscoveryRequest) bool

	hops   int
	resent int // resources that it received although it had them
}

// run opens one stream after the other until the context ends. live counts the open
// streams that got an answer.
func (h *hopper) run(ctx context.Context, live *atomic.Int64) {
	for ; ctx.Err() == nil; h.hops++ {
		_ = h.follow(ctx, h.nodes[h.hops%len(h.nodes)], live) // every stream ends with an error
	}
}

func (h *hopper) follow(ctx context.Context, address string, live *atomic.Int64) error {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	stream, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(ctx)
	if err != nil {
		return err
	}
	// The node answers the request for listeners last, even if there is nothing to send.
	for _, typ := range []string{fsm.TypeCluster, fsm.TypeListener} {
		request := &discoveryv3.DeltaDiscoveryRequest{Node: h.node, TypeUrl: typ}
		if typ == fsm.TypeCluster {
			request.InitialResourceVersions = h.has
		}
		if err := stream.Send(request); err != nil {
			return err
		}
	}
	answered := false
	defer func() {
		if answered {
			live.Add(-1)
		}
	}()
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if response.TypeUrl == fsm.TypeListener && !answered {
			answered = true
			live.Add(1)
		}
		for _, r := range response.Resources {
			if response.TypeUrl == fsm.TypeCluster {
				if h.has[r.Name] == r.Version {
					h.resent++
				}
				h.has[r.Name] = r.Version
			}
		}
		ack := &discoveryv3.DeltaDiscoveryRequest{TypeUrl: response.TypeUrl, ResponseNonce: response.Nonce}
		if h.react != nil && !h.react(response, ack) {
			continue
		}
		if err := stream.Send(ack); err != nil {
			return err
		}
	}
}

// TestStreamsSpread: all proxies connect to the same node. The node moves some of them to
// the other nodes, each at most once, and no proxy gets a resource again.
func TestStreamsSpread(t *testing.T) {
	t.Parallel()
	const proxies, margin = 30, 10
	c := startCluster(t, 3, "")
	c.ecpctl(0, fleetYAML(t, 10000, 10001), "apply", "-f", "-", "--fleet", "edge")
	var nodes []string
	for _, n := range c.nodes {
		nodes = append(nodes, n.XDS())
	}
	ctx, cancel := context.WithCancel(t.Context())
	var live atomic.Int64
	var running sync.WaitGroup
	hoppers := make([]*hopper, proxies)
	for i := range hoppers {
		id := fmt.Sprintf("proxy-%d", i)
		h := &hopper{id: id, node: &corev3.Node{Id: id, Cluster: "edge"}, has: map[string]string{}}
		h.nodes = []string{nodes[0], nodes[1+i%2], nodes[2-i%2]}
		hoppers[i] = h
		running.Go(func() { h.run(ctx, &live) })
	}
	count := func(i int) int { return int(c.metric(i, `ecp_xds_streams{protocol="delta"}`)) }
	spread := func() error {
		a, b, d := count(0), count(1), count(2)
		if a > proxies/3+margin || a+b+d != proxies || live.Load() != proxies {
			return fmt.Errorf("the nodes have %d, %d and %d streams, %d got an answer", a, b, d, live.Load())
		}
		return nil
	}
	testkit.Eventually(t, "the streams are spread over the nodes", func() error {
		if err := spread(); err != nil {
			return err
		}
		// While gossip lags, the node underestimates its share and moves more streams.
		if share := c.metric(0, "ecp_xds_fair_share"); share != proxies/3 {
			return fmt.Errorf("the first node has a fair share of %v", share)
		}
		return nil
	})
	moved := c.metric(0, "ecp_xds_moved_total")
	time.Sleep(3 * time.Second) // no proxy may move again
	if err := spread(); err != nil || c.metric(0, "ecp_xds_moved_total") != moved || moved < proxies*2/3-margin {
		t.Errorf("%v streams were moved, 3 s later %v: %v", moved, c.metric(0, "ecp_xds_moved_total"), err)
	}
	cancel()
	running.Wait()
	for _, h := range hoppers {
		if h.hops > 2 || h.resent > 0 {
			t.Errorf("%s: opened %d streams, got %d resources again", h.id, h.hops, h.resent)
		}
	}
}
