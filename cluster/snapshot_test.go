package cluster

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Snapshots compact the log. A node that is behind the log, and one with an empty disk,
// get a snapshot.
func TestSnapshotsCompactTheLog(t *testing.T) {
	simulated(t, func(t *testing.T) {
		recorders := make([]*recorder, 3)
		sites := newSites(t, 3, func(i int, c *Config, d *Deps) {
			recorders[i] = &recorder{}
			d.Observers = []Observer{recorders[i]}
			c.SnapshotInterval, c.SnapshotThreshold, c.TrailingLogs = 50*time.Millisecond, 64, 16
		})
		upAll(sites)
		awaitReady(t, sites...)
		lead := leader(t, sites)
		rest := others(sites, lead)
		lagging, wiped := rest[0], rest[1]
		lagging.kill()
		for i := range 400 {
			propose(t, lead.node, fmt.Sprintf("t%d", i))
		}
		first := func(n *Node) uint64 {
			index, err := n.rt.Load().stores.Log.FirstIndex()
			must(t, err)
			return index
		}
		testkit.Until(t, "the log is compacted", func() bool { return first(lead.node) > 300 })

		lagging.up()
		awaitReady(t, lagging)
		if !hasTenant(lagging.node, "t399") {
			t.Error("the lagging node misses a write")
		}
		if _, resets := recorders[at(sites, lagging)].seen(); resets < 1 {
			t.Error("its observer was not told that everything may have changed")
		}
		wiped.kill()
		wiped.wipe()
		wiped.up()
		awaitReady(t, wiped)
		testkit.Until(t, "it votes", func() bool { return len(servers(lead.node)) == 3 && len(voters(lead.node)) == 3 })
		for _, s := range sites {
			testkit.Until(t, "equal states on "+s.cfg.NodeID, func() bool {
				is, leads := s.node.State(), lead.node.State()
				want, err := leads.Hash()
				must(t, err)
				got, err := is.Hash()
				return err == nil && (got == want || is.Index() != leads.Index())
			})
		}
		// From its own disk, without other nodes.
		for _, s := range sites {
			s.kill()
		}
		upAll(sites)
		awaitReady(t, sites...)
		for i := range 400 {
			if !hasTenant(sites[0].node, fmt.Sprintf("t%d", i)) {
				t.Fatalf("t%d is lost", i)
			}
		}
	})
}

// A follower's log has diverged from the leader's, and is longer than the snapshot that
// the follower gets. It installs the snapshot and continues after it, which Raft 1.8.0
// alone does not do.
func TestSnapshotOverADivergentLog(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newNetwork()
		sites := newSites(t, 3, func(i int, c *Config, d *Deps) {
			c.Heartbeat, c.Election, c.Lease = time.Second, time.Second, time.Second
			c.SnapshotInterval, c.SnapshotThreshold, c.TrailingLogs = 50*time.Millisecond, 32, 4
			w.plug(i, c, d)
		})
		upAll(sites)
		awaitReady(t, sites...)
		old := leader(t, sites)
		w.split(at(sites, old))
		// These entries are never committed. They are more than the others will have
		// written, so that the divergent log is longer than the snapshot.
		r := old.node.rt.Load().raft
		var all sync.WaitGroup
		for range 400 { // all at once, so that they share writes and are done within the lease
			all.Go(func() { r.Apply(encodeEntry(1, nil), 0) })
		}
		all.Wait()
		if r.LastIndex() < 200 { // a slow disk stores fewer
			t.Fatalf("only %d entries", r.LastIndex())
		}
		rest := others(sites, old)
		for i := range 100 {
			propose(t, rest[0].node, fmt.Sprintf("t%d", i))
		}
		testkit.Until(t, "the log is compacted", func() bool {
			l := leader(t, rest)
			index, err := l.node.rt.Load().stores.Log.FirstIndex()
			return err == nil && index > 50
		})
		w.heal()
		testkit.Until(t, "the divergent node catches up", func() bool { return hasTenant(old.node, "t99") })
		propose(t, old.node, "after")
		want := leader(t, sites).node
		testkit.Until(t, "equal logs", func() bool {
			var a, b raft.Log
			index := want.rt.Load().raft.LastIndex()
			return want.rt.Load().stores.Log.GetLog(index, &a) == nil && old.node.rt.Load().stores.Log.GetLog(index, &b) == nil && a.Term == b.Term
		})
	})
}
