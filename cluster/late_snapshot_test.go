package cluster

import (
	"bytes"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/transport"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// replication sends a leader's messages to a follower out of turn, as a network that delays them does.
type replication struct {
	t                       *testing.T
	leader, follower, other *site
}

func newReplication(t *testing.T) *replication {
	t.Helper()
	sites := newSites(t, 3, func(_ int, c *Config, _ *Deps) { c.TrailingLogs = 1 })
	upAll(sites)
	awaitReady(t, sites...)
	lead := leader(t, sites)
	rest := others(sites, lead)
	propose(t, lead.node, "first")
	return &replication{t: t, leader: lead, follower: rest[0], other: rest[1]}
}

func raftAddress(s *site) (raft.ServerID, raft.ServerAddress) {
	id := s.node.ident.ServerID()
	return raft.ServerID(id), transport.Address(id, s.node.cfg.address())
}

func (r *replication) header() raft.RPCHeader {
	id, address := raftAddress(r.leader)
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(address)}
}

// snapshot takes a snapshot on the leader, and returns the request for it with its body.
func (r *replication) snapshot() (raft.InstallSnapshotRequest, []byte) {
	r.t.Helper()
	future := r.leader.node.rt.Load().raft.Snapshot()
	must(r.t, future.Error())
	meta, file, err := future.Open()
	must(r.t, err)
	defer file.Close()
	body, err := io.ReadAll(file)
	must(r.t, err)
	return raft.InstallSnapshotRequest{
		RPCHeader: r.header(), SnapshotVersion: meta.Version, Term: r.leader.node.Term(),
		LastLogIndex: meta.Index, LastLogTerm: meta.Term, Size: meta.Size,
		Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
	}, body
}

// deliver reports whether the follower acknowledges a snapshot.
func (r *replication) deliver(req raft.InstallSnapshotRequest, body []byte) bool {
	id, address := raftAddress(r.follower)
	var resp raft.InstallSnapshotResponse
	err := r.leader.node.rt.Load().trans.InstallSnapshot(id, address, &req, &resp, bytes.NewReader(body))
	return err == nil && resp.Success
}

// compactFollower replaces the follower's log with a snapshot of its own.
func (r *replication) compactFollower() {
	r.t.Helper()
	sameState(r.t, []*site{r.leader, r.follower})
	must(r.t, r.follower.node.rt.Load().raft.Snapshot().Error())
}

func TestLateSnapshotsEraseNothing(t *testing.T) {
	for _, since := range []string{"writes", "a compaction", "a restore"} {
		t.Run("after "+since, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				r := newReplication(t)
				early := backup(t, r.leader.node)
				propose(t, r.leader.node, "after-backup")
				late, body := r.snapshot()
				r.other.kill()
				if since == "a restore" {
					must(t, restore(t, r.leader.node, early))
				}
				propose(t, r.leader.node, "second")
				if since == "a compaction" {
					r.compactFollower()
				}
				propose(t, r.leader.node, "acknowledged")

				for i := range 2 {
					if !r.deliver(late, body) {
						t.Errorf("copy %d of the snapshot was not acknowledged", i+1)
					}
				}
				late.Term--
				if r.deliver(late, body) {
					t.Error("a snapshot from an earlier term was acknowledged")
				}
				r.leader.kill()
				r.other.up()
				awaitReady(t, r.other)
				if !hasTenant(r.other.node, "acknowledged") {
					t.Fatal("an acknowledged write is lost")
				}
				if since == "a restore" && hasTenant(r.other.node, "after-backup") {
					t.Error("the restore was undone")
				}
				sameState(t, []*site{r.follower, r.other})
			})
		})
	}
}

// If the response to the first entries after a snapshot is lost, the leader repeats them. A follower
// that rejects them gets the snapshot again, acknowledges it, and rejects them again, forever.
func TestEntriesAfterASnapshotCanBeRepeated(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := newReplication(t)
		r.follower.kill()
		for i := range 5 {
			propose(t, r.leader.node, fmt.Sprint("missed-", i))
		}
		installed, _ := r.snapshot()
		r.follower.up()
		awaitReady(t, r.follower)
		propose(t, r.leader.node, "next")
		testkit.Until(t, "the follower has the entry", func() bool { return hasTenant(r.follower.node, "next") })

		rt := r.leader.node.rt.Load()
		var entry raft.Log
		must(t, rt.stores.Log.GetLog(installed.LastLogIndex+1, &entry))
		repeated := raft.AppendEntriesRequest{
			RPCHeader: r.header(), Term: installed.Term, Entries: []*raft.Log{&entry},
			PrevLogEntry: installed.LastLogIndex, PrevLogTerm: installed.LastLogTerm,
		}
		id, address := raftAddress(r.follower)
		var resp raft.AppendEntriesResponse
		must(t, rt.trans.Carrier.AppendEntries(id, address, &repeated, &resp))
		if !resp.Success {
			t.Error("the follower rejects entries that follow its snapshot")
		}
	})
}

// Few random schedules send a snapshot. In this one, each node needs one, which the network repeats.
func TestSimulatedLateSnapshots(t *testing.T) {
	t.Parallel()
	plan := simPlan{hosts: 3, founders: 3, timers: Timers{
		Commit: 150 * time.Millisecond, SnapshotInterval: 2 * time.Second, SnapshotThreshold: 10, TrailingLogs: 4,
	}}
	for host := range plan.hosts {
		plan.steps = append(plan.steps, simStep{fault: faultNamed("crash"), target: host, after: 10 * time.Second, hold: 5 * time.Second})
	}
	plan.steps[0].after = 0
	if err := simulate(t, testkit.Seed(t), plan, simArtifacts()); err != nil {
		t.Error(err)
	}
}
