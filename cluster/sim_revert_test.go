package cluster

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/internal/test/history"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// revertDisks is the fault that copies disks while the nodes run, and puts the copies back at its
// end. It has two forms, with different guarantees:
//
//   - All disks go back to the same instant. The writes since then are lost, so the history is
//     linearizable only without them. The archive must start a new epoch if it has stored any.
//   - One disk of several goes back, after the other nodes have everything that it loses. Nothing
//     is lost: the node catches up, and the epoch stays.
//
// Other reverts are not simulated, because Raft guarantees nothing for them: a node that forgets an
// entry or a vote on which a quorum relied can cause two different logs to be committed.
func revertDisks(s *simulation, h *simHost, salt uint64) (end func()) {
	if !s.reverts.busy.TryLock() {
		return func() {}
	}
	if len(s.hosts) > 1 && salt%3 == 0 {
		return s.revertOne(h)
	}
	return s.revertAll(simRevertOptions{downBefore: salt&4 != 0, downAfter: salt&8 != 0, twice: salt&48 == 0})
}

// simReverts records the reverts of all disks.
type simReverts struct {
	// busy is held from a copy until it has been put back.
	busy chanMutex

	mu   sync.Mutex
	lost []simLostTime
}

// simLostTime is the time between a copy and its revert, on the clock of the history.
type simLostTime struct{ from, to int64 }

func (r *simReverts) all() []simLostTime {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.lost)
}

// count is the number of reverts so far.
func (r *simReverts) count() int { return len(r.all()) }

func (r *simReverts) add(lost simLostTime) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lost = append(r.lost, lost)
}

// surviving returns the history as the cluster knows it after its reverts. An operation that ended
// in a lost time had no effect, unless it is a write that began before the copy.
func (r *simReverts) surviving(ops []*history.Operation) []*history.Operation {
	for _, lost := range r.all() {
		for _, o := range ops {
			endedInLostTime := o.Return >= lost.from && o.Return <= lost.to
			switch {
			case !endedInLostTime || o.End == history.Nothing:
			case o.Call <= lost.from && o.Writes():
				o.End = history.Unknown
			default:
				o.End = history.Nothing
			}
		}
	}
	return ops
}

// abandoned reports whether all disks have been reverted since the node started. Its messages are
// then dropped, also those to clients: no connection outlives the restart of all machines.
func (x *simNode) abandoned() bool { return x.reverts != x.sim.reverts.count() }

// simCopy is a copy of a host's disk, including the files in its data directory.
type simCopy struct {
	image *simImage
	wipes int
	dir   string
}

// copyDisks copies disks at one instant.
func (s *simulation) copyDisks(hosts ...*simHost) map[*simHost]simCopy {
	synctest.Wait() // nothing else runs until this goroutine blocks
	copies := map[*simHost]simCopy{}
	for _, h := range hosts {
		c := simCopy{wipes: h.wipes, dir: fmt.Sprintf("%s.%d", h.config().DataDir, time.Now().UnixNano())}
		h.disk.Load().set(func(d *simDisk) { c.image = d.image.clone() })
		s.copyDir(c.dir, h.config().DataDir)
		copies[h] = c
		s.trace.note(h.id, "disk is copied at index %d", c.image.last)
	}
	return copies
}

// copyDir replaces a directory with a copy of another, which need not exist.
func (s *simulation) copyDir(to, from string) {
	err := os.RemoveAll(to)
	if _, missing := os.Stat(from); err == nil && missing == nil {
		err = os.CopyFS(to, os.DirFS(from))
	}
	if err != nil {
		s.checks.broken("copy a data directory: %w", err)
	}
}

func (i *simImage) clone() *simImage {
	return &simImage{
		logs: maps.Clone(i.logs), first: i.first, last: i.last, kv: maps.Clone(i.kv), before: map[string]func(*simImage){},
	}
}

// putBack replaces the disk of a stopped host; h.busy is held.
func (h *simHost) putBack(c simCopy) {
	h.wipes = c.wipes
	h.disk.Load().set(func(d *simDisk) { d.image = c.image.clone() })
	h.sim.copyDir(h.config().DataDir, c.dir)
	h.sim.trace.note(h.id, "disk is reverted to index %d", c.image.last)
}

type simRevertOptions struct {
	// downBefore makes the database unreachable before the copy, which then has an outbox.
	downBefore bool
	// downAfter keeps it unreachable after the revert, until the cluster has more events than it lost.
	downAfter bool
	// twice puts the same copy back a second time.
	twice bool
}

func (s *simulation) revertAll(o simRevertOptions) (end func()) {
	if o.downBefore {
		s.archive.setDown(true)
		time.Sleep(2 * time.Second)
	}
	copies := s.copyDisks(s.hosts...)
	copied := s.now()
	s.archive.setDown(false)
	revert := func() {
		// No other fault may start a node with its old disk beside one with a reverted disk.
		for _, h := range s.hosts {
			h.busy.Lock()
			h.crash()
		}
		time.Sleep(time.Millisecond) // the clients record what they have received
		s.reverts.add(simLostTime{copied, s.now()})
		s.checks.forget()
		s.archive.setDown(o.downAfter)
		for _, h := range s.hosts {
			h.putBack(copies[h])
			h.busy.Unlock()
		}
		s.down(func(*simHost) {}, s.hosts...)()
	}
	return func() {
		defer s.reverts.busy.Unlock()
		lost := time.Duration(s.now() - copied)
		revert()
		if o.twice {
			time.Sleep(5 * time.Second)
			revert()
		}
		if o.downAfter {
			time.Sleep(lost + 5*time.Second)
			s.archive.setDown(false)
		}
	}
}

// now is the time on the clock of the history.
func (s *simulation) now() int64 { return s.history.Begin(-1, "", "").Call }

func (s *simulation) revertOne(h *simHost) (end func()) {
	old := s.copyDisks(h)[h]
	return func() {
		defer s.reverts.busy.Unlock()
		s.down(func(h *simHost) {
			h.crash()
			for began := time.Now(); time.Since(began) < 3*time.Second; time.Sleep(100 * time.Millisecond) {
				if h.wipes == old.wipes && s.othersCover(h) {
					h.putBack(old)
					return
				}
			}
		}, h)()
	}
}

// othersCover reports whether every other disk has an entry of a later term than a stopped host
// has seen, or else that host's last entry in its current term. Then the host's entries and its vote
// no longer decide anything.
func (s *simulation) othersCover(h *simHost) bool {
	term, last := h.disk.Load().position()
	return !slices.ContainsFunc(s.hosts, func(other *simHost) bool {
		_, theirs := other.disk.Load().position()
		covers := theirs.Term > term || theirs.Term == term && theirs.Index >= last.Index
		return other != h && !covers
	})
}

// position returns the current term on a disk, and its last entry.
func (d *simDisk) position() (term uint64, last raft.Log) {
	d.mu.Lock()
	store := &simStore{disk: d, image: d.image}
	if entry := d.image.logs[d.image.last]; entry != nil {
		last = *entry
	}
	d.mu.Unlock()
	term, _ = store.GetUint64([]byte("CurrentTerm")) // 0 on an empty disk
	return term, last
}

// TestSimulatedReverts runs each form of the fault alone, where its effect is certain.
func TestSimulatedReverts(t *testing.T) {
	type form struct {
		begin  func(s *simulation, h *simHost) (end func())
		epochs int
	}
	all := func(o simRevertOptions, epochs int) form {
		return form{func(s *simulation, _ *simHost) func() { return s.revertAll(o) }, epochs}
	}
	forms := map[string]form{
		"all":              all(simRevertOptions{}, 2),
		"all twice":        all(simRevertOptions{twice: true}, 3),
		"all with outages": all(simRevertOptions{downBefore: true, downAfter: true}, 2),
		"the leader":       {(*simulation).revertOne, 1},
		"a follower": {func(s *simulation, leader *simHost) func() {
			return s.revertOne(s.hosts[(slices.Index(s.hosts, leader)+1)%len(s.hosts)])
		}, 1},
	}
	seed := testkit.Seed(t)
	for _, hosts := range []int{1, 3, 5} {
		for name, f := range short.Cases(forms) {
			if hosts == 1 && f.epochs == 1 {
				continue
			}
			t.Run(fmt.Sprintf("%s of %d", name, hosts), func(t *testing.T) {
				t.Parallel()
				var sim *simulation
				fault := simFault{name, func(s *simulation, h *simHost, _ uint64) func() {
					sim = s
					s.reverts.busy.Lock()
					return f.begin(s, h)
				}}
				plan := simPlan{hosts: hosts, founders: hosts, timers: Timers{Commit: 150 * time.Millisecond}}
				plan.steps = []simStep{{fault: fault, target: simLeader, after: 3 * time.Second, hold: 3 * time.Second}}
				if err := simulate(t, seed, plan, simArtifacts()); err != nil {
					t.Fatal(err)
				}
				if got := len(sim.archive.epochs); got != f.epochs {
					t.Errorf("the archive has %d epochs, want %d", got, f.epochs)
				}
			})
		}
	}
}
