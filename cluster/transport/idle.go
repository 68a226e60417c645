package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Raft sends each follower an empty request every few milliseconds, to tell it the commit index. It
// does so even if the follower knows the index, which costs an idle cluster of five nodes a third
// of a core. The transport therefore delays such repetitions until the leader appends an entry.
//
// A delay is always safe. Inventing a response, or delaying a real one, is not: Raft takes each
// response as proof that the follower has just accepted this leader.
const (
	// maxIdleDelay is about the interval of heartbeats. A follower that has restarted learns the
	// commit index within this time.
	maxIdleDelay = 50 * time.Millisecond
	// maxIdleRoundTrip exempts distant followers. A delayed request precedes the next entry, which
	// costs nothing only if its round trip overlaps with the leader's own write to disk.
	maxIdleRoundTrip = 5 * time.Millisecond
)

// idleFollowers tracks the followers that know that the leader's whole log is committed.
type idleFollowers struct {
	mu        sync.Mutex
	lastIndex uint64                   // of the latest append, which may be unfinished
	terms     map[raft.ServerID]uint64 // in which each follower has confirmed lastIndex as committed
	appending chan struct{}            // closed by the next append; nil if no request has waited
}

// Appending tells the transport that this server is about to store entries, up to lastIndex.
func (t *Raft) Appending(lastIndex uint64) {
	f := &t.idle
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastIndex, f.terms = lastIndex, nil
	if f.appending != nil {
		close(f.appending)
		f.appending = nil
	}
}

// AppendEntries implements raft.Transport.
func (t *Raft) AppendEntries(
	id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if len(req.Entries) > 0 {
		return t.appendBatch(id, to, req, resp)
	}
	// Heartbeats have no commit index.
	if req.LeaderCommitIndex == 0 || req.LeaderCommitIndex != req.PrevLogEntry {
		return t.Carrier.AppendEntries(id, to, req, resp)
	}
	if appending := t.idle.repeats(id, req); appending != nil {
		select {
		case <-appending:
		case <-time.After(maxIdleDelay):
		case <-t.done:
			return raft.ErrTransportShutdown
		}
	}
	sent := time.Now()
	err := t.Carrier.AppendEntries(id, to, req, resp)
	if err == nil && resp.Success && time.Since(sent) <= maxIdleRoundTrip {
		t.idle.confirmed(id, req)
	}
	return err
}

// repeats returns a channel that the next append closes, or nil unless the follower has just
// confirmed the same request.
func (f *idleFollowers) repeats(id raft.ServerID, req *raft.AppendEntriesRequest) <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if term, ok := f.terms[id]; !ok || term != req.Term || f.lastIndex != req.PrevLogEntry {
		return nil
	}
	delete(f.terms, id)
	if f.appending == nil {
		f.appending = make(chan struct{})
	}
	return f.appending
}

func (f *idleFollowers) confirmed(id raft.ServerID, req *raft.AppendEntriesRequest) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lastIndex != req.PrevLogEntry {
		return
	}
	if f.terms == nil {
		f.terms = map[raft.ServerID]uint64{}
	}
	f.terms[id] = req.Term
}
