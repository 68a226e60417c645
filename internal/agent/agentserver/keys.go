package agentserver

import (
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/pki"
)

const (
	// confirmSeconds is how soon an agent syncs again during a CA rotation, to confirm its new files.
	confirmSeconds  = 2
	maxProblemBytes = 160
)

// caSync is an agent's last sync, as far as a CA rotation is concerned. An agent applies the CAs in a
// response before its next sync, and reports a problem if that fails. Two syncs with the same CAs
// therefore confirm them, even for agents that know nothing about rotations.
type caSync struct {
	at       time.Time
	cas      *pki.CAs
	repeated bool // the previous response had the same CAs
	problem  string
}

// noteCAs records a sync, and reports whether a rotation is waiting for the next one.
func (a *agent) noteCAs(cas *pki.CAs, facts *agentapi.Facts, now time.Time) bool {
	previous, next := a.caSync.Load(), &caSync{at: now, cas: cas}
	next.repeated = previous != nil && previous.cas == cas
	if len(facts.Problems) > 0 {
		next.problem = limitedText(facts.Problems[0], maxProblemBytes)
	}
	a.caSync.Store(next)
	return !next.repeated && strings.Count(string(cas.NodeBundle), "-----BEGIN") > 1
}

// DescribeSyncs adds to an answer whether each agent has confirmed the given CAs.
func (s *Server) DescribeSyncs(answer *fsmpb.KeysAnswer, cas *pki.CAs) {
	s.mu.Lock()
	defer s.mu.Unlock()
	answer.UptimeMs = time.Since(s.started).Milliseconds()
	for enrolment, a := range s.agents {
		if last := a.caSync.Load(); last != nil {
			answer.Agents = append(answer.Agents, &fsmpb.AgentKeys{
				Enrolment: enrolment, AgeMs: time.Since(last.at).Milliseconds(),
				Confirmed: last.repeated && last.cas == cas, Problem: last.problem,
			})
		}
	}
}
