package cluster

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/store"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/history"
)

// hashEvery is how many entries lie between two comparisons of the nodes' states: hashing
// a state costs more than computing it.
const hashEvery = 16

// simChecks checks the invariants all the time.
type simChecks struct {
	mu      sync.Mutex
	leaders map[uint64]string // by term
	hashes  map[uint64]simHash
	errs    []error
	// stalls counts how often watchStalls has found a stalled leader.
	stalls atomic.Int64
}

type simHash struct {
	sum  [32]byte
	node string
}

func newSimChecks() *simChecks {
	return &simChecks{leaders: map[uint64]string{}, hashes: map[uint64]simHash{}}
}

// broken records a violation.
func (c *simChecks) broken(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.errs) < 20 {
		c.errs = append(c.errs, fmt.Errorf(format, args...))
	}
}

// forget discards the leaders and states seen so far: after a revert of all disks, terms and indexes
// are used again.
func (c *simChecks) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.leaders)
	clear(c.hashes)
}

// sent checks that a term has one leader at most.
func (c *simChecks) sent(m *simMessage) {
	var term uint64
	switch r := m.command.(type) {
	case *raft.AppendEntriesRequest:
		term = r.Term
	case *raft.InstallSnapshotRequest:
		term = r.Term
	default:
		return
	}
	c.mu.Lock()
	was, known := c.leaders[term]
	c.leaders[term] = m.hello.Source
	c.mu.Unlock()
	if known && was != m.hello.Source {
		c.broken("term %d has two leaders: %s and %s", term, was, m.hello.Source)
	}
}

// reached compares the states at an index, and checks that a node's state never goes
// back.
func (c *simChecks) reached(x *simNode, st *fsm.State) {
	if before := x.applied.Swap(st.Index()); before > st.Index() {
		c.broken("%s goes back from index %d to %d", x.host.id, before, st.Index())
	}
	if st.Index()%hashEvery == 0 && !x.crashed() {
		c.same(x.host.id, st)
	}
}

// checkedLog checks that a node deletes an applied entry only if its snapshot has it. Clients would notice
// such a loss only if the other copies failed before the leader had sent the entry again.
type checkedLog struct {
	raft.LogStore

	x *simNode
}

// checkedFiles opens a disk with a checkedLog.
func (x *simNode) checkedFiles(d *simDisk) store.Files {
	return func(dir string) (raft.LogStore, raft.StableStore, func() error, error) {
		log, stable, closeFiles, err := d.open(dir)
		return checkedLog{log, x}, stable, closeFiles, err
	}
}

// DeleteRange implements raft.LogStore.
func (l checkedLog) DeleteRange(first, last uint64) error {
	applied := min(last, l.x.applied.Load())
	if applied >= first && !l.x.crashed() {
		if rt := l.x.node.rt.Load(); rt != nil {
			if covered, _ := rt.stores.VerifiedSnapshot(); applied > covered {
				l.x.sim.checks.broken("%s erases the committed entry %d, but its snapshot ends at %d", l.x.host.id, applied, covered)
			}
		}
	}
	return l.LogStore.DeleteRange(first, last)
}

// same compares a state with that of another node at the same index.
func (c *simChecks) same(node string, st *fsm.State) {
	sum, err := st.Hash()
	if err != nil {
		c.broken("hash the state of %s: %v", node, err)
		return
	}
	c.mu.Lock()
	was, known := c.hashes[st.Index()]
	c.hashes[st.Index()] = simHash{sum, node}
	c.mu.Unlock()
	if known && was.sum != sum {
		c.broken("the states of %s and %s differ at index %d", was.node, node, st.Index())
	}
}

// verdict returns the violations, and checks the history against the final state. That
// takes real time, in which simulated time must stand still.
func (s *simulation) verdict(drawing string) error {
	ops := s.reverts.surviving(s.history.Take())
	errs := slices.Clone(s.checks.errs)
	if s.final != nil {
		errs = append(errs, history.Present(ops, s.writers()), s.archiveVerdict(ops))
	}
	errs = append(errs, history.Check(ops, drawing))
	return errors.Join(errs...)
}

// writers returns the revisions of all fleets in the final state, by the operation that wrote them.
// In a long schedule, the oldest have exceeded the history limit, and are only in the archive.
func (s *simulation) writers() map[int][]uint64 {
	const historyLimit = 100
	found := map[int][]uint64{}
	for f := range s.final.Fleets(fsm.DefaultTenant, "") {
		for r := range s.final.Revisions(fsm.DefaultTenant, f.Name, 0) {
			id := operationOf(r.Info.GetMessage())
			found[id] = append(found[id], r.Info.GetRevision())
		}
	}
	for _, ev := range s.archived {
		created := ev.GetRevisionCreated()
		f, _ := s.final.Fleet(ev.Tenant, ev.Fleet)
		if created == nil || created.Revision+historyLimit > f.GetRevision() {
			continue
		}
		if _, kept := s.final.Revision(ev.Tenant, ev.Fleet, created.Revision); !kept {
			id := operationOf(created.Message)
			found[id] = append(found[id], created.Revision)
		}
	}
	return found
}
