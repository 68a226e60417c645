package gossip

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// node is a running Gossip.
type node struct {
	*Gossip
	cluster atomic.Pointer[string]
	streams atomic.Uint32
	stop    func()
}

func free(t *testing.T, n int) []int {
	t.Helper()
	ports, err := launch.FreePorts(n)
	if err != nil {
		t.Fatal(err)
	}
	return ports
}

func start(t *testing.T, serverID string, port int, join ...string) *node {
	t.Helper()
	return startWith(t, serverID, port, Config{Join: join})
}

// startWith completes the configuration.
func startWith(t *testing.T, serverID string, port int, c Config) *node {
	t.Helper()
	n := &node{}
	none := ""
	n.cluster.Store(&none)
	began := time.Now().UnixNano()
	c.Bind, c.Port, c.Advertise = "127.0.0.1", port, "localhost"
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	c.Meta = func() *clusterpb.Meta {
		return &clusterpb.Meta{
			ServerId: serverID, ClusterId: *n.cluster.Load(), Host: "localhost", RaftPort: 7000, Start: began, Streams: n.streams.Load(),
		}
	}
	n.Gossip = New(c)
	ctx, cancel := context.WithCancel(context.Background())
	if err := n.Start(ctx); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	n.stop = func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		done <- nil
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(n.stop)
	return n
}

func TestNodesFindEachOtherAndTell(t *testing.T) {
	ports := free(t, 3)
	first := fmt.Sprintf("localhost:%d", ports[0])
	var nodes []*node
	for i, p := range ports {
		nodes = append(nodes, start(t, fmt.Sprintf("n%d/1", i), p, first))
	}
	for _, n := range nodes {
		testkit.Until(t, "three members", func() bool { return len(n.Members()) == 3 })
		if got := n.RaftAddresses("n2/1"); !slices.Equal(got, []string{"localhost:7000"}) {
			t.Errorf("addresses %q: the name, not what it was looked up to", got)
		}
	}
	nodes[1].streams.Store(42)
	testkit.Until(t, "the load is told", func() bool { return nodes[2].Members()[1].Meta.Streams == 42 })

	if err := nodes[1].Leave(time.Second); err != nil {
		t.Fatal(err)
	}
	testkit.Until(t, "the leave is noticed", func() bool { return len(nodes[2].Members()) == 2 })
	if len(nodes[2].RaftAddresses("n1/1")) > 0 {
		t.Error("an address of one that left")
	}
}

// "envoy-control-plane join" lists the nodes of that time, often only the first one.
func TestMembersFindEachOtherWithoutTheirSeed(t *testing.T) {
	ports := free(t, 3)
	gone, second := fmt.Sprintf("127.0.0.1:%d", ports[0]), fmt.Sprintf("127.0.0.1:%d", ports[1])
	start(t, "n1/1", ports[1], gone)
	third := startWith(t, "n2/1", ports[2], Config{Join: []string{gone}, Missing: func() []string { return []string{second} }})
	testkit.Until(t, "two members", func() bool { return len(third.Members()) == 2 })
}

// Run is not started, so only Publish can publish the change.
func TestPublish(t *testing.T) {
	var streams atomic.Uint32
	g := New(Config{
		Bind: "127.0.0.1", Port: free(t, 1)[0], Advertise: "127.0.0.1", Log: slog.New(slog.DiscardHandler),
		Meta: func() *clusterpb.Meta {
			return &clusterpb.Meta{ServerId: "a/1", Host: "localhost", RaftPort: 7000, Start: 1, Streams: streams.Load()}
		},
	})
	if err := g.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	})
	streams.Store(42)
	g.Publish()
	testkit.Until(t, "the new metadata is published", func() bool {
		members := g.Members()
		return len(members) == 1 && members[0].Meta.Streams == 42
	})
}

// A node that comes back at another address is found there at once, although the others
// still believe in the old one.
func TestNodeComesBackElsewhere(t *testing.T) {
	ports := free(t, 3)
	first := fmt.Sprintf("127.0.0.1:%d", ports[0])
	a := start(t, "a/1", ports[0])
	b := start(t, "b/1", ports[1], first)
	testkit.Until(t, "two members", func() bool { return len(a.Members()) == 2 })
	b.stop()
	elsewhere := ports[2]
	start(t, "b/1", elsewhere, first)
	testkit.Until(t, "the new address", func() bool {
		for _, m := range a.Members() {
			if m.NodeID() == "b" && strings.HasSuffix(m.GossipAddress, fmt.Sprint(":", elsewhere)) {
				return true
			}
		}
		return false
	})
	if len(a.Members()) != 2 {
		t.Errorf("members %v", a.Members())
	}
}

func TestAnotherClusterIsNotLetIn(t *testing.T) {
	ports := free(t, 2)
	a := start(t, "a/1", ports[0])
	mine := "one"
	a.cluster.Store(&mine)
	a.Publish()
	b := start(t, "b/1", ports[1])
	theirs := "two"
	b.cluster.Store(&theirs)
	b.Publish()
	_, _ = b.list.Join([]string{fmt.Sprintf("127.0.0.1:%d", ports[0])}) // an error does not matter
	time.Sleep(500 * time.Millisecond)
	if len(a.Members()) != 1 || len(b.Members()) != 1 {
		t.Errorf("members %v and %v", a.Members(), b.Members())
	}
}

func TestAddressesOfNames(t *testing.T) {
	port := free(t, 1)[0]
	g := start(t, "a/1", port, fmt.Sprintf("127.0.0.1:%d", port), "127.0.0.2", "no-such-host.invalid:1", "127.0.0.2")
	addresses, unknown := g.Addresses(context.Background())
	if len(addresses) != 1 || addresses[0] != fmt.Sprintf("127.0.0.2:%d", port) {
		t.Errorf("addresses %v: without its own, each once, with the own port by default", addresses)
	}
	if len(unknown) != 1 || unknown[0] != "no-such-host.invalid:1" {
		t.Errorf("unknown %v", unknown)
	}
}

func TestMetadataFits(t *testing.T) {
	m := &clusterpb.Meta{
		ServerId: strings.Repeat("n", 63) + "/0123456789", ClusterId: "0123456789abcdef", Host: strings.Repeat("h", 253),
		RaftPort: 65535, Zone: strings.Repeat("z", 63), Voter: true, Start: time.Now().UnixNano(), Streams: 1 << 31,
	}
	if b := encode(m); b == nil || len(b) > memberlist.MetaMaxSize {
		t.Errorf("the longest metadata that Validate lets pass takes %d bytes", len(b))
	}
}

func TestJoinedIndirectly(t *testing.T) {
	t.Parallel()
	ports := free(t, 4)
	seed := fmt.Sprintf("127.0.0.1:%d", ports[0])
	start(t, "n1/1", ports[0])
	direct := start(t, "n2/1", ports[1], seed, fmt.Sprintf("127.0.0.1:%d", ports[3]))
	indirect := start(t, "n3/1", ports[2], forward(t, seed))
	testkit.Until(t, "the join through the forwarder", indirect.JoinedIndirectly)
	direct.joinMissing(t.Context())
	if direct.JoinedIndirectly() {
		t.Error("a member's own address, or one that does not respond, counts as indirect")
	}
}

// forward returns an address whose TCP connections lead to a target.
func forward(t *testing.T, target string) string {
	t.Helper()
	ln, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	relay := func(in net.Conn) {
		defer in.Close()
		out, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", target)
		if err != nil {
			return
		}
		defer out.Close()
		go func() { _, _ = io.Copy(out, in) }()
		_, _ = io.Copy(in, out)
	}
	go func() {
		for {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			go relay(in)
		}
	}()
	return ln.Addr().String()
}
