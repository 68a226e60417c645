package cluster

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// slowRate is the bandwidth of a slow link, in bytes per second. It is so low that small inputs
// take longer than every timeout.
const slowRate = 16 << 10

// shapedSites starts a cluster with the timers of the server program, on a network whose links can
// be slowed. The first node leads.
func shapedSites(t *testing.T, count int, change func(i int, c *Config, d *Deps)) (*network, []*site) {
	t.Helper()
	w := newNetwork()
	w.shaping = newShaping()
	sites := newSites(t, count, func(i int, c *Config, d *Deps) {
		useProbe(&c.Timers)
		c.Commit = 150 * time.Millisecond
		w.plug(i, c, d)
		if change != nil {
			change(i, c, d)
		}
	})
	upAll(sites)
	awaitReady(t, sites...)
	must(t, sites[0].node.TransferLeadership(t.Context(), "n1"))
	writeThrough(t, sites)
	return w, sites
}

func (w *network) limit(site, rate int) {
	w.shaping.change(func() { w.shaping.rate[site] = rate })
}

// putRandom returns a command of about the given size that cannot be compressed.
func putRandom(service string, size int) *fsmpb.Command {
	body := make([]byte, size)
	_, _ = rand.Read(body)
	return &fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
		Tenant: fsm.DefaultTenant, Service: service, Body: body, Hash: fsm.ResourceHash(body, nil, 0),
	}}}
}

// fallBehind stops the last site, and writes the given number of commands without it.
func fallBehind(t *testing.T, sites []*site, count, size int) (behind *site) {
	t.Helper()
	behind = sites[len(sites)-1]
	behind.kill()
	for i := range count {
		applied(t, sites[0].node, putRandom(fmt.Sprint("service-", i), size))
	}
	return behind
}

func requireCatchUp(t *testing.T, s, lead *site, within time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	if _, err := s.node.WaitApplied(ctx, lead.node.State().Index()); err != nil {
		t.Fatalf("after %s, %s has applied %d of %d", within, s.cfg.NodeID, s.node.State().Index(), lead.node.State().Index())
	}
}

func TestFollowerCatchesUpOverSlowLink(t *testing.T) {
	const total = 240 << 10
	for name, c := range map[string]struct {
		entries  int
		snapshot bool
	}{
		"many entries":    {entries: 30},
		"one large entry": {entries: 1},
		"snapshot":        {entries: 30, snapshot: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				w, sites := shapedSites(t, 3, func(_ int, c *Config, d *Deps) {
					c.TrailingLogs = minTrailingEntries
					d.partBytes = 2 * total
				})
				term := sites[0].node.Term()
				behind := fallBehind(t, sites, c.entries, total/c.entries)
				if c.snapshot {
					must(t, sites[0].node.rt.Load().raft.Snapshot().Error())
				}
				w.limit(2, slowRate)
				behind.up()
				requireCatchUp(t, behind, sites[0], time.Minute)
				requireTerm(t, sites, term)
			})
		})
	}
}

// Heartbeats and probes keep arriving on their own connections, and must not count as progress.
func TestStalledTransferTimesOut(t *testing.T) {
	for name, c := range map[string]struct {
		through int
		timeout time.Duration
	}{
		"replication":     {0, raftTimeout},
		"forwarded write": {2, forwardLimit},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				w, sites := shapedSites(t, 3, nil)
				w.limit(2, slowRate)
				w.shaping.change(func() { w.shaping.stallAfter = 100 << 10 })
				_, _ = sites[c.through].node.Propose(deadlineIn(t, 20*time.Second), putRandom("large", 200<<10))
				time.Sleep(2 * c.timeout)
				var stalls []time.Duration
				w.shaping.change(func() { stalls = slices.Clone(w.shaping.stalls) })
				if len(stalls) == 0 || slices.Max(stalls) > c.timeout+time.Second {
					t.Errorf("stalled connections were closed after %v, want about %s", stalls, c.timeout)
				}
			})
		})
	}
}

func deadlineIn(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestWriteIsForwardedOverSlowLink(t *testing.T) {
	for name, slow := range map[string]int{"of the follower": 2, "of the leader": 0} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				w, sites := shapedSites(t, 3, nil)
				w.limit(slow, 2*slowRate)
				applied(t, sites[2].node, putRandom("large", 400<<10))
			})
		})
	}
}

// Probes time out in the queue behind a transfer. Removing the node would end the transfer.
func TestNodeIsNotForgottenDuringTransfer(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w, sites := shapedSites(t, 2, func(i int, c *Config, _ *Deps) {
			c.BootstrapExpect = 1 - i
			c.NonVoter = i == 1
			c.ForgetAfter = 10 * time.Second
		})
		w.limit(1, slowRate)
		w.shaping.change(func() { w.shaping.queued[1] = probeTimeout + 200*time.Millisecond })
		applied(t, sites[0].node, putRandom("large", 400<<10))
		requireCatchUp(t, sites[1], sites[0], time.Minute)
		id := sites[1].node.ident.ServerID()
		if !sites[0].node.isMember(id) {
			t.Fatal("the node was removed while it received entries")
		}
		sites[1].kill()
		time.Sleep(30 * time.Second)
		if sites[0].node.isMember(id) {
			t.Error("the stopped node is still a member")
		}
	})
}
