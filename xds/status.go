package xds

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Answer answers a query about the streams of this node.
func (s *Server) Answer(ctx context.Context, q *fsmpb.Query) (*fsmpb.Answer, error) {
	index := max(q.GetFleet().GetMinIndex(), q.GetProgress().GetMinIndex(), q.GetRollout().GetMinIndex())
	index = max(index, q.GetTenant().GetMinIndex())
	if s.handover.active.Load() && index > s.seen.get() {
		return nil, fsm.Refusal(fsm.CodeUnavailable, "this node is behind the cluster")
	}
	if err := s.seen.wait(ctx, index); err != nil {
		return nil, err
	}
	switch q := q.GetQuery().(type) {
	case *fsmpb.Query_Streams:
		return &fsmpb.Answer{Answer: &fsmpb.Answer_Streams{Streams: s.answerStreams(q.Streams)}}, nil
	case *fsmpb.Query_Fleet:
		return &fsmpb.Answer{Answer: &fsmpb.Answer_Fleet{Fleet: s.answerFleet(ctx, q.Fleet)}}, nil
	case *fsmpb.Query_Tenant:
		return &fsmpb.Answer{Answer: &fsmpb.Answer_Tenant{Tenant: s.answerTenant(q.Tenant)}}, nil
	case *fsmpb.Query_Progress:
		return &fsmpb.Answer{Answer: &fsmpb.Answer_Progress{Progress: s.answerProgress(ctx, q.Progress)}}, nil
	case *fsmpb.Query_Config:
		return &fsmpb.Answer{Answer: &fsmpb.Answer_Config{Config: s.answerConfig(q.Config)}}, nil
	case *fsmpb.Query_Rollout:
		return &fsmpb.Answer{Answer: &fsmpb.Answer_Rollout{Rollout: s.answerRollout(ctx, q.Rollout)}}, nil
	case *fsmpb.Query_Retry:
		return &fsmpb.Answer{Answer: &fsmpb.Answer_Retry{Retry: s.retry(q.Retry)}}, nil
	case *fsmpb.Query_Stranded:
		return &fsmpb.Answer{Answer: &fsmpb.Answer_Stranded{Stranded: s.answerStranded(q.Stranded)}}, nil
	case *fsmpb.Query_Overdue:
		return &fsmpb.Answer{Answer: &fsmpb.Answer_Overdue{Overdue: s.answerOverdue(q.Overdue)}}, nil
	case *fsmpb.Query_Secrets:
		return &fsmpb.Answer{Answer: &fsmpb.Answer_Secrets{Secrets: s.answerSecrets(q.Secrets)}}, nil
	case *fsmpb.Query_Standby:
		s.setStandby(q.Standby)
		return &fsmpb.Answer{}, nil
	case *fsmpb.Query_Probe:
		return s.answerProbe(ctx, q.Probe)
	case *fsmpb.Query_Asked:
		return &fsmpb.Answer{Answer: &fsmpb.Answer_Asked{Asked: s.answerAsked(q.Asked)}}, nil
	}
	return nil, fsm.Refusal(fsm.CodeInvalid, "unknown query")
}

func (s *Server) answerStreams(q *fsmpb.StreamsQuery) *fsmpb.StreamsAnswer {
	var streams []*stream
	if len(q.GetProxies()) > 0 && q.GetFleet() == "" {
		streams = s.hub.streamsOf(q.GetTenant(), q.GetProxies())
	} else {
		streams = s.hub.streams(q.GetTenant(), q.GetFleet())
	}
	wanted := map[string]struct{}{}
	for _, p := range q.GetProxies() {
		wanted[p] = struct{}{}
	}
	a := &fsmpb.StreamsAnswer{Refusals: s.refusalsOf(q.GetTenant(), q.GetProxies())}
	now := time.Now()
	for _, st := range streams {
		if _, ok := wanted[st.id.Proxy]; (ok || len(wanted) == 0) && !st.standby.Load() {
			a.Streams = append(a.Streams, st.report(now))
		}
	}
	slices.SortFunc(a.Streams, func(x, y *fsmpb.StreamReport) int {
		return cmp.Or(cmp.Compare(x.Proxy, y.Proxy), cmp.Compare(x.Number, y.Number))
	})
	return a
}

// report describes the stream.
func (st *stream) report(now time.Time) *fsmpb.StreamReport {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.reportLocked(now)
}

func (st *stream) reportLocked(now time.Time) *fsmpb.StreamReport {
	at := st.at(now)
	return &fsmpb.StreamReport{
		Tenant: st.id.Tenant, Proxy: st.id.Proxy, Fleet: st.id.Fleet,
		NodeStart: st.server.reporter.nodeStart(), Number: st.session.Number,
		Peer: st.peer, Protocol: st.session.Protocol.String(), Since: st.session.Since.UnixNano(),
		Revision: at.Revision(), WaitingFor: at.WaitingFor(), Sync: at.Sync(0).State, Types: st.session.Types(),
		Overdue: overdueOf(at),
	}
}

// answerConfig returns what proxies should have and what they have, by resource.
func (s *Server) answerConfig(q *fsmpb.ConfigQuery) *fsmpb.ConfigAnswer {
	a := &fsmpb.ConfigAnswer{}
	left := q.GetLimit()
	now := time.Now()
	for _, st := range s.hub.streamsOf(q.GetTenant(), q.GetProxies()) {
		if st.standby.Load() {
			continue
		}
		c := st.inspect(now)
		for _, t := range c.Types {
			if n := uint64(len(t.Resources)); q.GetLimit() > 0 && n > left {
				return &fsmpb.ConfigAnswer{Truncated: true}
			} else if q.GetLimit() > 0 {
				left -= n
			}
		}
		a.Streams = append(a.Streams, c)
	}
	slices.SortFunc(a.Streams, func(x, y *fsmpb.StreamConfig) int {
		return cmp.Or(cmp.Compare(x.Stream.Proxy, y.Stream.Proxy), cmp.Compare(x.Stream.Number, y.Stream.Number))
	})
	return a
}

// inspect describes the stream and each resource on it.
func (st *stream) inspect(now time.Time) *fsmpb.StreamConfig {
	st.mu.Lock()
	defer st.mu.Unlock()
	return &fsmpb.StreamConfig{Stream: st.reportLocked(now), Types: st.at(now).Inspect()}
}
