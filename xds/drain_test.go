package xds

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestStreamsToMove(t *testing.T) {
	t.Parallel()
	open := func(streams ...int) []Load {
		var out []Load
		for i, n := range streams {
			out = append(out, Load{Node: string(rune('a' + i)), Streams: n, Open: true})
		}
		return out
	}
	but := func(loads []Load, i int) []Load {
		loads[i].Open = false
		return loads
	}
	for _, c := range []struct {
		name  string
		loads []Load
		want  int
	}{
		{"nobody is known", nil, 0},
		{"alone", open(1000), 0},
		{"even", open(1000, 1000, 1000), 0},
		{"within the margin", open(1100, 1000, 900), 0},
		{"over it by one", open(1101, 1000, 899), 1},
		{"far over it", open(3000, 0, 0), 12},
		{"a few streams stay", open(15, 0), 0},
		{"a small cluster", open(40, 0), 1},
		{"bounded", open(90_000, 0, 0), maxMoved},
		{"under its share", open(0, 3000, 0), 0},
		{"the others take none", but(open(3000, 0), 1), 0},
		{"what a closed node has comes to the open ones", but(open(30, 10, 0), 1), 0},
		{"another node drains", but(open(3000, 0, 500), 2), 0},
		{"another node has drained", but(open(3000, 0, 0), 2), 18},
		{"another node is congested", append(open(3000, 0), Load{Node: "c", Open: true, Queued: maxQueued + 1}), 0},
		{"no share to have", but(but(open(500, 0), 0), 1), 0},
	} {
		if got := streamsToMove(c.loads, "a"); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

// Nodes whose view of the other loads is some seconds old still reach a balance, and none moves
// away more than its surplus.
func TestBalancingSettles(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for _, delay := range []int{0, 1, 3} {
		for _, begin := range [][]int{{9000, 0, 0}, {5000, 5000, 0}, {100, 0, 0, 0, 0}, {10_000, 10, 3000, 0, 7}} {
			history := [][]int{begin}
			share := fairShare(loadsOf(begin))
			moved, quiet := 0, 0
			for second := 0; quiet < 10; second++ {
				if second > 2000 {
					t.Fatalf("%v, %d s late: no rest after %v", begin, delay, history[len(history)-1])
				}
				now := history[len(history)-1]
				seen := loadsOf(history[max(0, len(history)-1-delay)])
				next := append([]int(nil), now...)
				quiet++
				for i := range now {
					own := append([]Load(nil), seen...)
					own[i].Streams = now[i]
					n := streamsToMove(own, own[i].Node)
					if n > 0 && now[i] < share {
						t.Fatalf("%v, %d s late: node %d of %v sheds %d, under its share", begin, delay, i, now, n)
					}
					if n > 0 {
						quiet = 0
					}
					for range n { // to any other node
						next[i]--
						next[(i+1+random.IntN(len(now)-1))%len(now)]++
					}
					moved += n
				}
				history = append(history, next)
			}
			excess := 0
			for _, n := range begin {
				excess += max(0, n-share)
			}
			if moved > 3*excess {
				t.Errorf("%v, %d s late: %d moves for %d streams too many", begin, delay, moved, excess)
			}
		}
	}
}

func loadsOf(streams []int) []Load {
	var out []Load
	for i, n := range streams {
		out = append(out, Load{Node: string(rune('a' + i)), Streams: n, Open: true})
	}
	return out
}

// A settled proxy is moved once, with all its streams and its connection. A proxy with a response
// in flight stays.
func TestProxiesAreMoved(t *testing.T) {
	t.Parallel()
	bothProtocolsIn(t, realTime, func(t *testing.T, method string) {
		f := newSocketFixture(t, func(c *Config) { c.SettledAfter = time.Nanosecond })
		f.replace(cluster(t, "a", 1))
		b := newBalancer(f.server)
		conn := f.dial(f.address)
		first := f.connectOn(conn, method, node("p1", "web", ""))
		first.subscribe(fsm.TypeCluster)
		r := first.want("cluster a")
		testkit.Until(t, "it is there", func() bool { return f.server.Streams() == 1 })
		b.move(1, time.Now())
		first.wantNothing() // a response has no answer

		first.ack(r)
		testkit.Until(t, "it is settled", func() bool { return settled(f.server.tracked(), time.Now()) })
		second := f.connectOn(conn, method, node("p1", "web", ""))
		second.subscribe(fsm.TypeCluster)
		second.accept("cluster a")
		testkit.Until(t, "both are settled", func() bool {
			return f.server.Streams() == 2 && settled(f.server.tracked(), time.Now())
		})
		peer := f.server.tracked()[0].peer
		b.move(1, time.Now())
		for _, c := range []*client{first, second} {
			if err := c.end(); status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "share") {
				t.Fatalf("ended with %v", err)
			}
		}
		if n := f.metric("ecp_xds_moved_total"); n != 2 {
			t.Fatalf("%v streams were moved", n)
		}

		// It reconnects on another connection and stays.
		testkit.Until(t, "its connection is closed", func() bool { return conn.GetState() != connectivity.Ready })
		again := f.connectOn(conn, method, node("p1", "web", ""))
		again.subscribe(fsm.TypeCluster)
		again.accept("cluster a")
		testkit.Until(t, "it is back", func() bool { return settled(f.server.tracked(), time.Now()) && f.server.Streams() == 1 })
		if f.server.tracked()[0].peer == peer {
			t.Fatal("it came by the same connection")
		}
		b.move(1, time.Now())
		again.wantNothing()
		b.move(1, time.Now().Add(stickyFor+time.Second))
		if again.end() == nil {
			t.Fatal("it is never moved again")
		}
	})
}

// slowRPC takes a while to end, as everything does on an overloaded node.
type slowRPC struct {
	grpc.ServerStream
	ended func()
}

func (slowRPC) Context() context.Context { return context.Background() }

func (r slowRPC) SendMsg(any) error {
	time.Sleep(1500 * time.Microsecond)
	r.ended()
	return nil
}

// A drain that overruns its time makes the node exit without stopping Raft or reporting its proxies.
func TestOverloadedNodeDrainsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const streams, within = 5000, 10 * time.Second
		s := New(Config{}, Deps{})
		for number := range uint64(streams) {
			s.open[number] = &stream{rpc: slowRPC{ended: func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				delete(s.open, number)
			}}}
		}
		s.draining.Store(true)
		began := time.Now()
		done := s.handOver(t.Context(), within, within)
		if took := time.Since(began); !done || took < within*3/4 || took > within {
			t.Errorf("the drain took %s, want a little less than %s; %d streams are left", took, within, s.Streams())
		}
	})
}

func TestDrainSlowsDownForCongestedNodes(t *testing.T) {
	for _, c := range []struct {
		name         string
		congestedFor time.Duration
		stopTimeout  time.Duration
		want         time.Duration
	}{
		{"never congested", 0, time.Minute, 10 * time.Second},
		{"congested at first", 4 * time.Second, time.Minute, 12 * time.Second},
		{"always congested", time.Hour, time.Minute, 20 * time.Second},
		{"short stop timeout", time.Hour, 20 * time.Second, 15 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				s := New(Config{}, Deps{Loads: func() []Load {
					if time.Since(began) < c.congestedFor {
						return []Load{{Node: "other", Open: true, Queued: maxQueued + 1}}
					}
					return nil
				}})
				var took time.Duration
				for number := range uint64(999) {
					s.open[number] = &stream{rpc: slowRPC{ended: func() {
						s.mu.Lock()
						defer s.mu.Unlock()
						delete(s.open, number)
						took = time.Since(began)
					}}}
				}
				ctx, cancel := context.WithTimeout(t.Context(), c.stopTimeout)
				defer cancel()
				s.Drain(ctx)
				if s.Streams() > 0 || took < c.want*9/10 || took > c.want {
					t.Errorf("the drain took %s, want a little less than %s; %d streams are left", took, c.want, s.Streams())
				}
			})
		})
	}
}
