package session

import (
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
)

// Fact is what a session has learnt about its proxy: a Rejected, Recovered, Started,
// Warming, HeartbeatRejected or ProbeRejected.
type Fact any

// Rejected says that the proxy rejects a response.
type Rejected struct {
	*fsmpb.ProxyReport_Rejected

	Kind *content.Kind
	// Known: the proxy had rejected the type on an earlier stream.
	Known bool
}

// Recovered says that the proxy has all of a type again, up to a revision, after it had rejected some of it.
type Recovered struct {
	Kind     *content.Kind
	Revision uint64
}

// Started says that a proxy that has just started has accepted or rejected the stable revision.
type Started struct{}

// HeartbeatRejected says that the proxy does not take a renewal of times to live.
type HeartbeatRejected struct {
	Kind   *content.Kind
	Bodies bool
	Detail string
}

// ProbeRejected says that the proxy rejects a response that adds a probe. The host must remove all
// probes from the view before it calls Next.
type ProbeRejected struct {
	Kind   *content.Kind
	Detail string
}

// Facts returns what was learnt since the last call.
func (s *Session) Facts() []Fact {
	all := s.facts
	s.facts = nil
	return all
}

func (s *Session) learn(f Fact) { s.facts = append(s.facts, f) }
