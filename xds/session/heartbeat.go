package session

import (
	"github.com/org/envoy-control-plane/xds/content"
)

// heartbeatState tracks the renewal of one type's TTLs.
type heartbeatState struct {
	// renewedAt is when the TTLs were last renewed, in nanoseconds since the Unix epoch, or 0 if
	// that is unknown.
	renewedAt int64
	// disabledFor is a content for which the proxy NACKed a heartbeat with resource bodies.
	disabledFor *content.Content
	// withBodies is set once the proxy has NACKed a heartbeat, and is never reset.
	withBodies bool
}

// heartbeat returns a heartbeat that is due, nil for none. It renews the times to live of what the
// proxy has accepted. A type with a response in flight gets none. It also sets g.heartbeatAt.
func (g *gates) heartbeat() *content.Frame {
	if !g.TTL {
		return nil
	}
	for _, t := range g.types {
		c := t.acked
		if c == nil || c.TTL == 0 || t.heartbeats.disabledFor == c {
			continue
		}
		if g.isolationOf(t) != nil && t.resumed && g.sendsWhole(t) && t.last.ackedAt.IsZero() {
			continue // it would remove the unknown versions that the proxy retains
		}
		every := c.HeartbeatEvery()
		tick := g.now.UnixNano() / every
		if next := (tick + 1) * every; g.heartbeatAt == 0 || next < g.heartbeatAt {
			g.heartbeatAt = next
		}
		if t.awaitsAnswer() || t.heartbeats.renewedAt/every >= tick {
			continue // the answer will pump the stream
		}
		f := g.config.Encoder.Heartbeat(c, content.HeartbeatKey{
			Protocol: g.Protocol, Sub: t.sub, After: t.heartbeats.renewedAt / every, Through: tick,
			Bodies: t.heartbeats.withBodies,
		})
		t.heartbeats.renewedAt = g.now.UnixNano()
		if f.Body != nil {
			t.sendHeartbeat(f, g.countResponse(f), g.now)
			return f
		}
	}
	return nil
}

// rejectHeartbeat switches to heartbeats with bodies. If the proxy rejects those too, the content
// gets no more heartbeats.
func (s *Session) rejectHeartbeat(t *typeState, f *content.Frame, r *Request) {
	if !f.NoBodies {
		t.heartbeats.disabledFor = t.acked
	}
	t.heartbeats.withBodies = true
	s.learn(HeartbeatRejected{t.kind, !f.NoBodies, r.RejectText})
}
