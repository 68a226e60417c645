package session

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds/content"
)

// A probe adds temporary clusters and a listener to the view of one stream. It must not affect a
// rollout or the proxy's status, so responses with only such resources leave typeState.last alone,
// and a NACK of a response that adds one is not recorded.

// CanProbe reports whether the proxy is likely to apply a probe now, and drops it if it loses all
// nodes.
func (m Moment) CanProbe() bool {
	clusters := m.role(content.RoleCluster)
	takesAll := m.Aggregated() && clusters != nil && clusters.sub.Wildcard && m.role(content.RoleListener) != nil
	if m.view == nil || !takesAll || !m.TTL {
		return false
	}
	rejects := slices.ContainsFunc(m.types, func(t *typeState) bool { return t.rejected != nil && !t.kind.Live })
	upToDate := clusters.answeredOnce && m.stale() == 0 && !m.Lags()
	return m.Started() && upToDate && !rejects
}

// HasSecret reports whether the proxy has accepted a secret.
func (s *Session) HasSecret(name string) bool {
	t := s.find(fsm.TypeSecret)
	return t != nil && t.sub.Has(name) && t.acked.Find(name).Satisfies(t.kind)
}

// rejectProbe processes the NACK of a response that adds a probe. The host ends the stream's probes,
// and the rest of the response is sent again. If the error was there, it counts then.
func (s *Session) rejectProbe(t *typeState, r *Request) {
	t.doubtInFlight()
	_, size := t.finish(true)
	s.unanswered -= size
	s.learn(ProbeRejected{t.kind, r.RejectText})
}

// busyWithProbe reports whether the response that is in flight or gated only concerns probes.
func (t *typeState) busyWithProbe() bool {
	switch t.state() {
	case stateInFlight:
		return t.inFlight.frame.OnlyProbes
	case stateGated:
		return t.waiting.OnlyProbes
	default:
		return false
	}
}
