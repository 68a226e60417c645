package xds

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/probe"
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

const (
	// maxCandidates is how many suitable streams are compared.
	maxCandidates = 32
	// lookupTimeout is how long a node waits for the others before it offers a stream.
	lookupTimeout = 700 * time.Millisecond
	// agentCheckTTL is how long an agent is assumed not to have been downgraded.
	agentCheckTTL = time.Minute
)

// candidate is a stream that can run a probe.
type candidate struct {
	*stream

	penalty time.Duration
	// uncheckedAgent is set if the proxy has an agent, which may be too old for probes.
	uncheckedAgent bool
}

// offerStream returns this node's best stream for a probe, or nil. Among equals it keeps to the
// oldest one, because each proxy that has probed keeps its log streams open.
func (s *Server) offerStream(ctx context.Context, key fleetKey, optional bool) *probepb.Stream {
	candidates := s.candidates(key, optional)
	if len(candidates) == 0 || s.hasOlderNodes(ctx) {
		return nil
	}
	if candidates[0].uncheckedAgent {
		candidates = s.withoutOlderAgents(ctx, key.tenant, candidates)
	}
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
		ideal := c.penalty == 0 && !c.uncheckedAgent
		if ideal || len(out) == maxCandidates {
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
	c := candidate{stream: st, uncheckedAgent: st.instance != ""}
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
	if now.Sub(st.probes.agentCheckedAt) < agentCheckTTL {
		c.uncheckedAgent = false
	}
	return c, true
}

// hasOlderNodes reports whether a node does not know probes. Their logs may reach any node, and such
// a node would count them as a site's failed requests.
func (s *Server) hasOlderNodes(ctx context.Context) bool {
	if state := s.reporter.state.Load(); state != nil && state.FeatureLevel() >= fsm.LevelProbes {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	_, failed := probe.Gather(s.gather).Ask(ctx, &probepb.Question{})
	for _, err := range failed {
		if fsm.CodeOf(err) == fsm.CodeInvalid {
			return true
		}
	}
	return false
}

// withoutOlderAgents removes the proxies whose agents have not announced that they ignore probes. An
// older agent would refuse to restart Envoy during a probe, and report its clusters as unhealthy.
func (s *Server) withoutOlderAgents(ctx context.Context, tenant string, candidates []candidate) []candidate {
	q := &fsmpb.AgentsQuery{Tenant: tenant}
	for _, c := range candidates {
		q.Proxies = append(q.Proxies, c.id.Proxy)
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	answers, _ := s.gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Agents{Agents: q}})
	newest := map[string]*fsmpb.AgentReport{} // by enrolment
	for _, a := range answers {
		for _, r := range a.GetAgents().GetAgents() {
			if r.GetAt() > newest[r.GetEnrolment()].GetAt() {
				newest[r.GetEnrolment()] = r
			}
		}
	}
	var supported []candidate
	for _, c := range candidates {
		if !c.uncheckedAgent || c.checkAgent(newest[c.about.GetEnrolment()]) {
			supported = append(supported, c)
		}
	}
	return supported
}

// checkAgent reports whether an agent's report, which may be nil, announces probes, and remembers that.
func (st *stream) checkAgent(r *fsmpb.AgentReport) bool {
	var facts agentapi.Facts
	if json.Unmarshal(r.GetFacts(), &facts) != nil || !facts.Probes {
		return false
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	st.probeState().agentCheckedAt = time.Now()
	return true
}
