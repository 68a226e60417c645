package backup

import (
	"cmp"
	"context"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// lineage has the known forks of the cluster's history, by the epoch that each one started.
//
// A clone of the cluster writes backups under the same cluster ID, and neither side knows which of
// them is production. So each side counts and removes only the backups of its own past.
type lineage map[string]fork

// fork is the point at which an epoch left its parent.
type fork struct {
	parent string
	// seq is the last shared event.
	seq uint64
	// at is the earliest time at which the epoch is known to have existed. An idle parent has no
	// events after seq, so only the time shows that its backups are from after the fork.
	at time.Time
}

// add records that an epoch existed at a time.
func (l lineage) add(id *fsmpb.Identity, at time.Time) {
	if id.GetParentEpoch() == "" {
		return
	}
	if reverted := time.Unix(0, id.Revert.GetAt()); id.Revert != nil && reverted.Before(at) {
		at = reverted
	}
	if known, ok := l[id.Epoch]; !ok || at.Before(known.at) {
		l[id.Epoch] = fork{parent: id.ParentEpoch, seq: id.ParentSeq, at: at}
	}
}

// addState records a state's epoch, and those in its events, which may have ended without a backup.
func (l lineage) addState(st *fsm.State) {
	now := time.Now()
	l.add(st.Identity(), now)
	for ev := range st.EventSummaries(0) {
		l.add(cmp.Or(
			ev.GetClusterInitialized().GetIdentity(),
			ev.GetStateRestored().GetIdentity(),
			ev.GetStateReverted().GetIdentity(),
		), now)
	}
}

// precedes reports whether a backup with the given header is known to be from a state's past.
func (l lineage) precedes(b Backup, h *fsmpb.Header, st *fsm.State) bool {
	epoch := st.Identity().GetEpoch()
	if h.Identity.GetEpoch() == epoch {
		// A clone has the same epoch until the archive notices it.
		return h.Seq <= st.Seq() && h.Index <= st.Index()
	}
	for range len(l) { // corrupt headers could form a cycle
		f, known := l[epoch]
		afterFork := h.Seq > f.seq || b.At.After(f.at)
		if !known || afterFork {
			return false
		}
		if f.parent == h.Identity.GetEpoch() {
			return true
		}
		epoch = f.parent
	}
	return false
}

// observe prepares isRival for the backups that a round has listed, and forgets the other headers.
func (t *term) observe(found []Backup) {
	t.state = t.cluster.State()
	t.lineage.addState(t.state)
	headers := map[string]*fsmpb.Header{}
	for _, b := range found {
		if h, known := t.headers[b.Name]; known {
			headers[b.Name] = h
		}
	}
	t.headers = headers
}

// loadHeader reads a backup's header once in a term. It may link the state to an earlier epoch.
func (t *term) loadHeader(ctx context.Context, b Backup) error {
	if _, known := t.headers[b.Name]; known {
		return nil
	}
	h, err := readHeader(ctx, t.cfg.Target, b.Name)
	if err != nil {
		return err
	}
	t.headers[b.Name] = h
	t.lineage.add(h.GetIdentity(), b.At)
	return nil
}

// isRival reports whether a backup, whose header is loaded, may belong to another branch of the
// history. A corrupt file is of no use to any branch.
func (t *term) isRival(b Backup) bool {
	h := t.headers[b.Name]
	return h != nil && !t.lineage.precedes(b, h, t.state)
}
