package xds

import (
	"context"

	"github.com/org/envoy-control-plane/internal/yield"
)

// Any node can lag behind the one that a proxy was connected to before, by any amount. Readiness
// does not rule that out: it only means that the node has applied an index that was current at some
// time after its start. Versions do not always show it either. A state-of-the-world version has no
// order, a rollout step or a deletion leaves no version, and a restore brings back old ones.
//
// Every new stream is therefore treated as stale until it is confirmed, which happens when this node
// has applied a batch of reports that it proposed after the stream began. Whatever the proxy received
// earlier was committed before that batch, so the state is then at least as new, or belongs to a
// later epoch. Each new stream is reported anyway, so this adds nothing to the Raft log.
//
// A proxy that claims no versions has nothing to lose and is served immediately. For the others, see
// session/stale.go.

// ServeStale tells the server that its state, at a log index, may be outdated. That is so if the node
// has found no majority since its start: it serves the last state that its disk knows to be committed,
// and other nodes may have served newer ones. Until EndStale, no proxy is sent an older version than it
// claims to have. Resources that a proxy lacks are sent as usual.
//
// What a proxy keeps this way gets no heartbeats. If its time to live is shorter than the outage, it
// expires.
func (s *Server) ServeStale(index uint64) {
	s.stale.Store(max(index, 1))
}

// EndStale ends the effect of ServeStale, once streams are served the state of a log index. Each
// stream remains protected until it is confirmed.
func (s *Server) EndStale(ctx context.Context, index uint64) error {
	if err := s.Seen(ctx, index); err != nil {
		return err
	}
	s.stale.Store(0)
	for st := range yield.Paced(s.hub.streams("", "")) {
		st.pump(false)
	}
	return nil
}

// Seen waits until streams are served the state of a log index, or a newer one.
func (s *Server) Seen(ctx context.Context, index uint64) error { return s.seen.wait(ctx, index) }

// barrier confirms the streams up to a number, once this node has applied a log index.
type barrier struct{ stream, index uint64 }

// offerBarrier passes a barrier to confirmStreams, in place of an older one that is still queued.
func (r *reporter) offerBarrier(b barrier) {
	select {
	case <-r.barriers:
	default:
	}
	r.barriers <- b // there is room, because only the reporter's goroutine sends
}

// confirmStreams confirms new streams until the context ends.
func (s *Server) confirmStreams(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case b := <-s.reporter.barriers:
			if s.Seen(ctx, b.index) != nil {
				return
			}
			for st := range yield.Paced(s.takeUnconfirmed(b.stream)) {
				st.mu.Lock()
				st.staleAt = 0
				st.mu.Unlock()
				st.pump(false)
			}
		}
	}
}

// confirmed reports whether this node's state is newer than the beginning of the stream.
func (st *stream) confirmed() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.staleAt == 0
}

// takeUnconfirmed removes and returns the unconfirmed streams up to a number.
func (s *Server) takeUnconfirmed(through uint64) (streams []*stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for number, st := range s.unconfirmed {
		if number <= through {
			streams = append(streams, st)
			delete(s.unconfirmed, number)
		}
	}
	return streams
}
