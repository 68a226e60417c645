package xds

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/probe/probepb"
	"github.com/org/envoy-control-plane/internal/wait"
	"github.com/org/envoy-control-plane/xds/content"
)

// A stream's penalty is the sum of its drawbacks as the sender of a probe. The first node that
// offers a stream wins, so that a node that is down delays no probe. Each node therefore holds back
// its offer for the stream's penalty.
const (
	// A state-of-the-world response makes Envoy parse all clusters again.
	penaltyWhole = 15 * time.Millisecond
	// An earlier revision may lack secrets that the probe needs.
	penaltyBehind = 30 * time.Millisecond
	// A proxy that has failed to probe, for example because it is not on Linux, is likely to fail again.
	penaltyFailed      = 60 * time.Millisecond
	penaltyRateLimited = 120 * time.Millisecond
)

// maxCandidates is how many suitable streams are compared.
const maxCandidates = 32

// candidate is a stream that can run a probe.
type candidate struct {
	*stream

	penalty time.Duration
}

// offerStream returns this node's best stream for a probe, or nil. Among equals it keeps to the
// oldest one, because each proxy that has probed keeps its log streams open.
func (s *Server) offerStream(ctx context.Context, key fleetKey, optional bool) *probepb.Stream {
	candidates := s.candidates(key, optional)
	if len(candidates) == 0 {
		return nil
	}
	best := candidates[0]
	if !wait.Sleep(ctx, best.penalty) {
		return nil
	}
	return &probepb.Stream{Node: s.config.NodeID, Number: best.session.Number, Proxy: best.id.Proxy}
}

// candidates returns some of a fleet's suitable streams, best first.
func (s *Server) candidates(key fleetKey, optional bool) []candidate {
	newest := s.hub.newest(key)
	if newest == nil || s.deps.RequestLog == nil || s.draining.Load() {
		return nil
	}
	var out []candidate
	now := time.Now()
	for _, st := range s.hub.streams(key.tenant, key.fleet) {
		c, ok := st.asCandidate(newest.Info.GetRevision(), now)
		if !ok || optional && c.penalty >= penaltyRateLimited {
			continue
		}
		out = append(out, c)
		if c.penalty == 0 || len(out) == maxCandidates {
			break
		}
	}
	slices.SortStableFunc(out, func(a, b candidate) int { return cmp.Compare(a.penalty, b.penalty) })
	return out
}

// asCandidate reports false if the stream cannot run a probe now.
func (st *stream) asCandidate(newest uint64, now time.Time) (candidate, bool) {
	if !strings.HasPrefix(st.about.GetBuild(), "envoy") || st.standby.Load() || st.justStarted.Load() {
		return candidate{}, false
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	at := st.at(now)
	if st.closed || !at.CanProbe() {
		return candidate{}, false
	}
	c := candidate{stream: st}
	if st.session.Protocol != content.Delta {
		c.penalty += penaltyWhole
	}
	if at.Revision() < newest {
		c.penalty += penaltyBehind
	}
	if st.probes == nil {
		return c, true
	}
	if st.probes.failed {
		c.penalty += penaltyFailed
	}
	if st.probes.limiter.TokensAt(now) < 1 {
		c.penalty += penaltyRateLimited
	}
	return c, true
}
