package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/store"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// disk is a log store whose writes can be slow, hang or fail.
type disk struct {
	raft.LogStore
	delay atomic.Int64
	fail  atomic.Pointer[error]
	// full: there is only space for what the reserve has occupied.
	full, refused atomic.Bool
	hanging       chanMutex // held while writes hang
}

func (d *disk) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

func (d *disk) StoreLogs(l []*raft.Log) error {
	time.Sleep(time.Duration(d.delay.Load()))
	d.hanging.Lock()
	defer d.hanging.Unlock()
	if err := d.fail.Load(); err != nil {
		return *err
	}
	if d.full.Load() && !d.refused.Swap(true) {
		return fmt.Errorf("write raft.db: %w", syscall.ENOSPC)
	}
	return d.LogStore.StoreLogs(l)
}

// fill makes the disk full, or empty again.
func (d *disk) fill(full bool) {
	d.full.Store(full)
	d.refused.Store(false)
}

// free replaces the free space of the file system.
func (d *disk) free(string) (uint64, bool) {
	if d.full.Load() {
		return 0, true
	}
	return 1 << 30, true
}

// onDisks gives every site a disk.
func onDisks(disks []*disk) func(int, *Config, *Deps) {
	return func(i int, _ *Config, d *Deps) {
		disks[i] = &disk{hanging: newChanMutex()}
		d.free = disks[i].free
		d.slowLog = func(s raft.LogStore) raft.LogStore {
			disks[i].LogStore = s
			return disks[i]
		}
	}
}

func at(sites []*site, s *site) int {
	for i := range sites {
		if sites[i] == s {
			return i
		}
	}
	return -1
}

// Fsyncs take twice the lease and the election timeout. The timers are longer than the
// defaults, so that a busy machine does not count as a slow disk.
func TestSlowDisksElectNobody(t *testing.T) {
	simulated(t, func(t *testing.T) {
		disks := make([]*disk, 3)
		sites := newSites(t, 3, func(i int, c *Config, d *Deps) {
			onDisks(disks)(i, c, d)
			c.Heartbeat, c.Election, c.Lease = 500*time.Millisecond, 500*time.Millisecond, 450*time.Millisecond
			// Behind the leader's own writes, a forwarded one can exceed forwardLimit several times.
			c.Failover = time.Minute
		})
		upAll(sites)
		awaitReady(t, sites...)
		lead := leader(t, sites)
		term := lead.node.Term()
		for _, d := range disks {
			d.delay.Store(int64(time.Second))
		}
		end := time.Now().Add(8 * time.Second)
		var wg sync.WaitGroup
		var written atomic.Int64
		for w := range 4 {
			wg.Go(func() {
				for i := 0; time.Now().Before(end); i++ {
					propose(t, sites[w%3].node, fmt.Sprintf("t%d-%d", w, i))
					written.Add(1)
				}
			})
		}
		wg.Wait()
		for _, s := range sites {
			if now := s.node.Term(); now != term {
				t.Errorf("%s is in term %d, it was %d", s.cfg.NodeID, now, term)
			}
		}
		if !lead.node.IsLeader() {
			t.Error("the leader changed")
		}
		t.Logf("%d writes", written.Load())
		for _, d := range disks {
			d.delay.Store(0)
		}
	})
}

func TestLeaderWithAHangingDiskIsReplaced(t *testing.T) {
	simulated(t, func(t *testing.T) {
		disks := make([]*disk, 3)
		sites := newSites(t, 3, func(i int, c *Config, d *Deps) {
			onDisks(disks)(i, c, d)
			c.StoreQuiet, c.StoreFatal = 500*time.Millisecond, 5*time.Second
		})
		upAll(sites)
		awaitReady(t, sites...)
		old := leader(t, sites)
		hung := disks[at(sites, old)]
		hung.hanging.Lock()
		began := time.Now()
		// A write makes the disk hang. Nobody acknowledges it.
		lost := make(chan error, 1)
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			_, err := old.node.Propose(ctx, putTenant("lost"))
			lost <- err
		}()
		rest := others(sites, old)
		testkit.Until(t, "another leader", func() bool {
			for _, s := range rest {
				if term, _ := s.node.Leadership(); term != 0 {
					return true
				}
			}
			return false
		})
		propose(t, rest[0].node, "after")
		t.Logf("written %s after the disk hung", time.Since(began))
		if err := <-lost; fsm.CodeOf(err) != fsm.CodeOutcomeUnknown {
			t.Errorf("the write that hung: %v", err)
		}
		if reasons := old.node.Health().Reasons; len(reasons) == 0 || !strings.Contains(strings.Join(reasons, ";"), "hanging") {
			t.Errorf("health %v", reasons)
		}
		hung.hanging.Unlock()
		testkit.Until(t, "it follows again", func() bool { return hasTenant(old.node, "after") && !old.node.IsLeader() })
	})
}

func TestDiskThatHangsForGoodEndsTheNode(t *testing.T) {
	simulated(t, func(t *testing.T) {
		disks := make([]*disk, 3)
		sites := newSites(t, 3, func(i int, c *Config, d *Deps) {
			onDisks(disks)(i, c, d)
			c.StoreQuiet, c.StoreFatal = 300*time.Millisecond, time.Second
		})
		upAll(sites)
		awaitReady(t, sites...)
		old := leader(t, sites)
		hung := disks[at(sites, old)]
		hung.hanging.Lock()
		t.Cleanup(hung.hanging.Unlock)
		go func() { _, _ = old.node.Propose(context.Background(), putTenant("lost")) }()
		select {
		case err := <-old.done:
			if err == nil || !strings.Contains(err.Error(), "hanging") {
				t.Errorf("Run: %v", err)
			}
		case <-time.After(10 * time.Second):
			t.Fatal("Run did not return")
		}
		old.node = nil
	})
}

func TestFailedDiskMakesTheNodeLeaveRaft(t *testing.T) {
	simulated(t, func(t *testing.T) {
		disks := make([]*disk, 3)
		sites := newSites(t, 3, onDisks(disks))
		upAll(sites)
		awaitReady(t, sites...)
		old := leader(t, sites)
		propose(t, old.node, "before")
		eio := error(syscall.EIO)
		disks[at(sites, old)].fail.Store(&eio)
		_, err := old.node.Propose(context.Background(), putTenant("lost"))
		if err == nil {
			t.Error("a write was acknowledged by a broken disk")
		}
		rest := others(sites, old)
		propose(t, rest[0].node, "after")
		testkit.Until(t, "it says so", func() bool {
			return strings.Contains(strings.Join(old.node.Health().Reasons, ";"), "left Raft")
		})
		if !hasTenant(old.node, "before") || !old.node.Ready() {
			t.Error("it does not serve what it has in memory")
		}
		select {
		case err := <-old.done:
			t.Errorf("Run returned: %v", err)
			old.node = nil
		case <-time.After(time.Second):
		}
	})
}

func TestDamagedLogStopsTheNode(t *testing.T) {
	simulated(t, func(t *testing.T) {
		s := newSites(t, 1, nil)[0]
		s.up()
		awaitReady(t, s)
		index := propose(t, s.node, "soon-damaged").Index
		s.kill()
		db, err := bbolt.Open(s.cfg.DataDir+"/raft.db", 0o600, nil)
		must(t, err)
		must(t, db.Update(func(tx *bbolt.Tx) error {
			logs := tx.Bucket([]byte("logs"))
			return logs.ForEach(func(k, v []byte) error {
				if !strings.Contains(string(v), "soon-damaged") {
					return nil
				}
				return logs.Put(k, []byte(strings.ReplaceAll(string(v), "soon-damaged", "soon-dambged")))
			})
		}))
		must(t, db.Close())
		n, err := New(s.cfg, Deps{Log: s.deps.Log})
		must(t, err)
		err = n.Run(context.Background())
		var damage *store.DamagedError
		if !errors.As(err, &damage) || damage.Index != index {
			t.Errorf("Run: %v", err)
		}
	})
}

// A write for which the leader has no space is certainly not applied: another node
// becomes leader and accepts it, or the client gets an error. When all disks are full,
// all nodes live, and they continue when there is free space.
func TestFullDisks(t *testing.T) {
	simulated(t, func(t *testing.T) {
		disks := make([]*disk, 3)
		sites := newSites(t, 3, func(i int, c *Config, d *Deps) {
			onDisks(disks)(i, c, d)
			c.Failover = 2 * time.Second
		})
		upAll(sites)
		awaitReady(t, sites...)
		full := fmt.Errorf("write raft.db: %w", syscall.ENOSPC)
		write := func(n *Node, name string) error {
			r, err := n.Propose(context.Background(), putTenant(name))
			if err == nil {
				err = fsm.ResultError(r)
			}
			return err
		}
		lead := leader(t, sites)
		disks[at(sites, lead)].fail.Store(&full)
		testkit.Until(t, "a node with room takes over", func() bool {
			err := write(lead.node, "over")
			if code := fsm.CodeOf(err); err != nil && code != fsm.CodeStorageFull && code != fsm.CodeNoLeader {
				t.Fatalf("on the full leader: %v", err)
			}
			return err == nil
		})

		for _, d := range disks {
			d.fail.Store(&full)
		}
		refused := 0
		for deadline := time.Now().Add(4 * time.Second); time.Now().Before(deadline); {
			err := write(sites[refused%3].node, "never")
			if code := fsm.CodeOf(err); code != fsm.CodeStorageFull && code != fsm.CodeNoLeader {
				t.Fatalf("with no room anywhere: %v", err)
			}
			refused++
		}
		testkit.Until(t, "a node says why", func() bool {
			for _, s := range sites {
				for _, reason := range s.node.Health().Reasons {
					if strings.Contains(reason, "is full") {
						return true
					}
				}
			}
			return false
		})
		for _, s := range sites {
			if hasTenant(s.node, "never") || !s.node.Ready() {
				t.Errorf("%s: never %v, ready %v", s.cfg.NodeID, hasTenant(s.node, "never"), s.node.Ready())
			}
		}
		for _, d := range disks {
			d.fail.Store(nil)
		}
		testkit.Until(t, "writes go on", func() bool { return write(sites[0].node, "after") == nil })
		for _, s := range sites {
			testkit.Until(t, "all nodes have reached "+s.cfg.NodeID, func() bool { return hasTenant(s.node, "over") && hasTenant(s.node, "after") })
		}
	})
}

// When the disks of all voters are full, the cluster refuses writes, and none of them is
// in a log. Everything else works. When there is free space again, nothing is lost.
func TestFullDisksTakeNoWrites(t *testing.T) {
	simulated(t, func(t *testing.T) {
		disks := make([]*disk, 4)
		sites := newSites(t, 4, func(i int, c *Config, d *Deps) {
			onDisks(disks)(i, c, d)
			c.BootstrapExpect, c.Join = 3, c.Join[:3]
			if i == 3 {
				c.BootstrapExpect = 0
			}
		})
		voters := sites[:3]
		upAll(voters)
		awaitReady(t, voters...)
		leader(t, voters)
		for _, d := range disks[:3] {
			d.fill(true)
		}
		var stored, refused []string
		write := func(s *site, name string) error {
			r, err := s.node.Propose(context.Background(), putTenant(name))
			if err == nil {
				err = fsm.ResultError(r)
			}
			switch code := fsm.CodeOf(err); {
			case err == nil:
				stored = append(stored, name)
			case code == fsm.CodeStorageFull:
				refused = append(refused, name)
			case code == fsm.CodeOutcomeUnknown: // a leader was replaced on a busy machine
				return nil
			default:
				t.Fatalf("%s: %v", name, err)
			}
			return err
		}
		testkit.Until(t, "writes are refused", func() bool {
			return write(voters[len(stored)%3], fmt.Sprint("first-", len(stored))) != nil
		})

		// Elections, strong reads and changes of the membership work.
		for i := range 50 {
			old := leader(t, voters)
			next := others(voters, old)[i%2]
			if err := old.node.TransferLeadership(context.Background(), next.cfg.NodeID); err != nil {
				t.Fatalf("election %d: %v", i, err)
			}
			if _, err := old.node.ReadIndex(context.Background()); err != nil {
				t.Fatalf("strong read %d: %v", i, err)
			}
			if i%10 == 0 && write(old, fmt.Sprint("never-", i)) == nil {
				t.Error("a full disk takes a write again")
			}
		}
		sites[3].up()
		awaitReady(t, sites[3])
		must(t, voters[0].node.RemoveNode(context.Background(), sites[3].cfg.NodeID))
		for _, s := range voters {
			if h := s.node.Health(); !h.Ready || !strings.Contains(strings.Join(h.Reasons, ";"), "is full") {
				t.Errorf("%s: %+v", s.cfg.NodeID, h)
			}
			if !s.node.rt.Load().stores.Short() {
				t.Errorf("%s has a reserve", s.cfg.NodeID)
			}
		}

		for _, d := range disks {
			d.fill(false)
		}
		testkit.Until(t, "writes go on", func() bool { return write(voters[0], "after") == nil })
		for _, s := range voters {
			testkit.Until(t, "all is on "+s.cfg.NodeID, func() bool {
				return !slices.ContainsFunc(stored, func(name string) bool { return !hasTenant(s.node, name) })
			})
			for _, name := range slices.DeleteFunc(slices.Clone(refused), func(name string) bool { return name == "after" }) {
				if hasTenant(s.node, name) {
					t.Errorf("%s has %s, which was refused", s.cfg.NodeID, name)
				}
			}
		}
	})
}

// A leader whose disk alone is full hands over, and no write fails.
func TestLeaderWithAFullDiskHandsOver(t *testing.T) {
	simulated(t, func(t *testing.T) {
		disks := make([]*disk, 3)
		sites := newSites(t, 3, onDisks(disks))
		upAll(sites)
		awaitReady(t, sites...)
		old := leader(t, sites)
		full := disks[at(sites, old)]
		full.fill(true)
		for i := range 20 {
			proposeOnce(t, old.node, fmt.Sprint("t-", i))
		}
		if lead := leader(t, sites); lead == old {
			t.Error("a node leads whose disk is full, while others' have room")
		}
		full.fill(false)
		testkit.Until(t, "it is healthy again", func() bool {
			return len(old.node.Health().Reasons) == 0 && hasTenant(old.node, "t-19")
		})
	})
}

func TestRoomOf(t *testing.T) {
	full, roomy, gone := &clusterpb.NodeInfo{DiskFull: true}, &clusterpb.NodeInfo{Applied: 5}, &clusterpb.NodeInfo{OutOfRaft: true}
	ahead := &clusterpb.NodeInfo{Applied: 6}
	for _, x := range []struct {
		name   string
		voters []*clusterpb.NodeInfo // nil: no answer
		full   bool
		heir   string
	}{
		{"all well", []*clusterpb.NodeInfo{roomy, roomy, roomy}, false, "0"},
		{"one full", []*clusterpb.NodeInfo{full, roomy, ahead}, true, "2"},
		{"two full", []*clusterpb.NodeInfo{full, roomy, full}, true, ""},
		{"one full, one silent", []*clusterpb.NodeInfo{roomy, full, nil}, true, ""},
		{"one full, one with a broken disk", []*clusterpb.NodeInfo{roomy, full, gone}, true, ""},
		{"one silent", []*clusterpb.NodeInfo{roomy, roomy, nil}, false, "0"},
		{"alone", []*clusterpb.NodeInfo{full}, true, ""},
		{"two of five full", []*clusterpb.NodeInfo{full, full, roomy, ahead, roomy}, true, "3"},
	} {
		servers := []raft.Server{{ID: "reader", Suffrage: raft.Nonvoter}}
		infos := map[string]*clusterpb.NodeInfo{"reader": full} // a non-voter does not count
		for i, info := range x.voters {
			id := fmt.Sprint(i)
			servers = append(servers, raft.Server{ID: raft.ServerID(id), Suffrage: raft.Voter})
			if info != nil {
				infos[id] = info
			}
		}
		if full, heir := diskSpace(servers, infos); full != x.full || heir != x.heir {
			t.Errorf("%s: full %v, successor %q; want %v, %q", x.name, full, heir, x.full, x.heir)
		}
	}
}

// A follower that is behind the log gets a snapshot, even if the leader's snapshot is
// damaged: the leader makes another one, or another leader sends its own.
func TestUnreadableSnapshotOfALeader(t *testing.T) {
	for name, damage := range map[string]func(dir string) error{
		"a flipped bit": func(dir string) error {
			return eachFile(dir, "state.bin", func(path string) error {
				body, err := os.ReadFile(path)
				body[len(body)/2] ^= 1
				return errors.Join(err, os.WriteFile(path, body, 0o600))
			})
		},
		"no metadata": func(dir string) error { return eachFile(dir, "meta.json", os.Remove) },
		"no directory": func(dir string) error {
			return errors.Join(os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				sites := newSites(t, 3, func(_ int, c *Config, _ *Deps) {
					c.SnapshotInterval, c.SnapshotThreshold, c.TrailingLogs = time.Hour, 1<<40, 2
				})
				upAll(sites)
				awaitReady(t, sites...)
				old := leader(t, sites)
				rest := others(sites, old)
				lagging := rest[0]
				lagging.kill()
				for i := range 30 {
					propose(t, old.node, fmt.Sprintf("t%d", i))
				}
				for _, s := range others(sites, lagging) {
					testkit.Until(t, "a snapshot of "+s.cfg.NodeID, func() bool {
						return hasTenant(s.node, "t29") && s.node.rt.Load().raft.Snapshot().Error() == nil
					})
				}
				old = leader(t, sites)
				must(t, damage(filepath.Join(old.cfg.DataDir, "snapshots")))

				lagging.up()
				awaitReady(t, lagging)
				testkit.Until(t, "it is brought up", func() bool { return hasTenant(lagging.node, "t29") })
				reasons := func() string { return strings.Join(old.node.Health().Reasons, ";") }
				if name == "no directory" {
					if lead := leader(t, sites); lead == old {
						t.Error("a leader that can make no snapshot has not handed over")
					}
					if !strings.Contains(reasons(), "doctor") {
						t.Errorf("it says %q", reasons())
					}
					return
				}
				testkit.Until(t, "it is healthy again", func() bool { return reasons() == "" })
			})
		})
	}
}

// eachFile calls do for a file of each snapshot.
func eachFile(dir, name string, do func(path string) error) error {
	all, err := filepath.Glob(filepath.Join(dir, "*", name))
	if err == nil && len(all) == 0 {
		err = errors.New("no snapshot has " + name)
	}
	for _, path := range all {
		err = errors.Join(err, do(path))
	}
	return err
}
