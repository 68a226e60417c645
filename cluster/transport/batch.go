package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

// Raft limits a batch by the number of its entries, so one batch can have hundreds of megabytes. A
// follower stores nothing until a whole request has arrived, and a broken connection loses all of
// it. The transport therefore sends a large batch as several requests.
const (
	// maxRequestBytes limits the entries of one request. A larger entry gets its own request.
	maxRequestBytes = 1 << 20
	// maxBatchTime is how long the transport sends requests before it reports their result to Raft.
	// Reporting each request would make Raft read the rest of the batch from disk again each time.
	maxBatchTime = time.Second
)

// appendBatch sends the entries of req, or a prefix of them. It then removes the unsent entries
// from req, because Raft takes the follower's new position from the request.
func (t *Raft) appendBatch(
	id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	began := time.Now()
	next := *req
	for sent := 0; ; {
		next.Entries = firstRequest(req.Entries[sent:])
		sent += len(next.Entries)
		last := req.Entries[sent-1]
		next.LeaderCommitIndex = req.LeaderCommitIndex
		if sent < len(req.Entries) {
			// The follower's log is known to match the leader's only up to the end of this request.
			next.LeaderCommitIndex = min(req.LeaderCommitIndex, last.Index)
		}
		if err := t.Carrier.AppendEntries(id, to, &next, resp); err != nil || !resp.Success {
			return err
		}
		if sent == len(req.Entries) || time.Since(began) >= maxBatchTime {
			req.Entries = req.Entries[:sent]
			return nil
		}
		next.PrevLogEntry, next.PrevLogTerm = last.Index, last.Term
	}
}

// firstRequest returns the leading entries that fit into one request, and at least one.
func firstRequest(entries []*raft.Log) []*raft.Log {
	size := 0
	for i, e := range entries {
		size += len(e.Data)
		if i > 0 && size > maxRequestBytes {
			return entries[:i]
		}
	}
	return entries
}
