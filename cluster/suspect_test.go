package cluster

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
)

// useProbe sets the timers of the server program.
func useProbe(t *Timers) {
	t.Heartbeat, t.Election, t.Lease = 2*time.Second, 2*time.Second, 1900*time.Millisecond
	t.Probe, t.Failover = 250*time.Millisecond, 4*time.Second
}

// probingSites starts a cluster whose nodes use the probe, except the last older ones. The first
// node leads.
func probingSites(t *testing.T, count, older int) (*network, []*site) {
	t.Helper()
	w := newNetwork()
	sites := newSites(t, count, func(i int, c *Config, d *Deps) {
		if i < count-older {
			useProbe(&c.Timers)
		}
		w.plug(i, c, d)
	})
	upAll(sites)
	awaitReady(t, sites...)
	must(t, sites[0].node.TransferLeadership(t.Context(), "n1"))
	for i, s := range sites {
		propose(t, s.node, fmt.Sprint("before-", i))
	}
	if leader(t, sites) != sites[0] {
		t.Fatal("n1 does not lead")
	}
	return w, sites
}

// writeThrough writes through all the sites at once, and returns how long the slowest took.
func writeThrough(t *testing.T, sites []*site) time.Duration {
	t.Helper()
	began := time.Now()
	var writes sync.WaitGroup
	for _, s := range sites {
		writes.Go(func() { propose(t, s.node, fmt.Sprintf("%s-%d", s.cfg.NodeID, began.UnixMilli())) })
	}
	writes.Wait()
	return time.Since(began)
}

func requireTerm(t *testing.T, sites []*site, want uint64) {
	t.Helper()
	for _, s := range sites {
		if got := s.node.Term(); got != want {
			t.Fatalf("%s is in term %d, want %d", s.cfg.NodeID, got, want)
		}
	}
}

func TestPausedLeaderKeepsLeading(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w, sites := probingSites(t, 3, 0)
		term := sites[0].node.Term()
		for _, d := range []time.Duration{600 * time.Millisecond, time.Second, 1500 * time.Millisecond} {
			w.pause(0, d)
			writeThrough(t, sites)
			time.Sleep(time.Second)
			requireTerm(t, sites, term)
		}
	})
}

func TestProbeReplacesLostLeader(t *testing.T) {
	kill := func(_ *network, sites []*site) { sites[0].kill() }
	for _, c := range []struct {
		name         string
		nodes, older int
		fault        func(*network, []*site)
		within       time.Duration
	}{
		{"killed", 3, 0, kill, time.Second},
		{"killed, five nodes", 5, 0, kill, time.Second},
		{"killed beside an older node", 3, 1, kill, time.Second},
		{"restarted immediately", 3, 0, func(_ *network, sites []*site) {
			sites[0].kill()
			sites[0].up()
		}, time.Second},
		{"lost machine", 3, 0, func(w *network, _ []*site) {
			w.drop(0, 1)
			w.drop(0, 2)
		}, 1500 * time.Millisecond},
		// A proxy that accepts connections for a dead node looks the same.
		{"hung", 3, 0, func(w *network, _ []*site) { w.freeze(0, true) }, 4 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				w, sites := probingSites(t, c.nodes, c.older)
				c.fault(w, sites)
				took := writeThrough(t, sites[1:])
				t.Logf("writes resumed after %s", took)
				if took > c.within {
					t.Errorf("want at most %s", c.within)
				}
			})
		})
	}
}

func TestLoneFollowerDoesNotDeposeLeader(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w, sites := probingSites(t, 3, 0)
		term := sites[0].node.Term()
		w.drop(0, 1)
		time.Sleep(1500 * time.Millisecond)
		if id := sites[1].node.LeaderID(); id != "" {
			t.Errorf("the probe has not noticed that %s is unreachable", id)
		}
		time.Sleep(10 * time.Second)
		requireTerm(t, sites, term)
	})
}

// A follower whose connections to the leader fail for a reason of its own has no evidence against it.
func TestInconclusiveProbeKeepsLeader(t *testing.T) {
	for name, fail := range map[string]func() error{
		"DNS failure": func() error { return &net.OpError{Op: "dial", Err: &net.DNSError{IsTemporary: true}} },
		"stalled follower": func() error {
			time.Sleep(700 * time.Millisecond)
			return context.DeadlineExceeded
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				var failing atomic.Bool
				w := newNetwork()
				sites := newSites(t, 3, func(i int, c *Config, d *Deps) {
					useProbe(&c.Timers)
					w.plug(i, c, d)
					dial := d.env.dial
					d.env.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
						if failing.Load() {
							return nil, fail()
						}
						return dial(ctx, network, address)
					}
				})
				upAll(sites)
				awaitReady(t, sites...)
				lead := leader(t, sites)
				term := lead.node.Term()
				failing.Store(true)
				w.pause(at(sites, lead), 1500*time.Millisecond)
				time.Sleep(1400 * time.Millisecond)
				for _, s := range sites {
					if got := s.node.LeaderID(); got != lead.cfg.NodeID {
						t.Errorf("%s has the leader %q", s.cfg.NodeID, got)
					}
				}
				requireTerm(t, sites, term)
				failing.Store(false)
			})
		})
	}
}

func TestTransferAvoidsDeadVoters(t *testing.T) {
	simulated(t, func(t *testing.T) {
		_, sites := probingSites(t, 3, 0)
		sites[1].kill()
		began := time.Now()
		if err := sites[0].node.TransferLeadership(t.Context(), "n2"); fsm.CodeOf(err) != fsm.CodeUnavailable {
			t.Errorf("transfer to a dead node: %v", err)
		}
		must(t, sites[0].node.StepDown(t.Context()))
		if took := time.Since(began); leader(t, sites) != sites[2] || took > time.Second {
			t.Errorf("after %s, %s leads", took, sites[0].node.LeaderID())
		}
		time.Sleep(10 * time.Second) // the connections to n2 reach their longest backoff
		sites[1].up()
		awaitReady(t, sites[1])
		must(t, sites[2].node.TransferLeadership(t.Context(), "n2"))
	})
}

// Raft alone would wait for its long timeouts, both after a start and between two attempts.
func TestRegainedQuorumElectsQuickly(t *testing.T) {
	simulated(t, func(t *testing.T) {
		_, sites := probingSites(t, 3, 0)
		sites[2].kill()
		propose(t, sites[1].node, "missed-by-n3")
		sites[0].kill()
		time.Sleep(5 * time.Second)
		sites[2].up()
		if took := writeThrough(t, sites[1:2]); took > time.Second {
			t.Errorf("writes resumed after %s", took)
		}
	})
}
