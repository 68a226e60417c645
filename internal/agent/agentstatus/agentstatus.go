// Package agentstatus merges the agent reports that the nodes keep in memory, and derives each
// agent's state from them. The REST API and the metrics share it, so that they agree.
package agentstatus

import (
	"maps"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// offlineAfter is the silence after which an agent is offline. It allows for three missed syncs.
const offlineAfter = fsm.DepartedAfter

// Report is an agent's last contact and the node that received it. The zero value means that no
// node has heard from the agent.
type Report struct {
	*fsmpb.AgentReport

	Node string
}

type key struct{ tenant, proxy, enrolment string }

// Reports holds the newest report of each agent.
type Reports struct {
	newest map[key]Report
	// since is when the youngest node started. Earlier syncs may have been forgotten.
	since int64
	// Missing lists the nodes that did not respond and may have received a recent sync.
	Missing []string
}

// Merge combines the nodes' answers to an AgentsQuery. A node that has been unreachable for
// fsm.DepartedAfter is not missing: its agents have moved to other nodes, or are cut off from the
// cluster too. Otherwise, a zone outage would keep the zone's machines from being replaced.
func Merge(answers []*fsmpb.Answer, failed map[string]error) Reports {
	newest, since, missing := map[key]Report{}, int64(0), slices.Sorted(maps.Keys(failed))
	for _, a := range answers {
		since = max(since, a.GetAgents().GetSince())
		missing = slices.DeleteFunc(missing, func(node string) bool {
			return slices.Contains(a.GetAgents().GetLostNodes(), node)
		})
		for _, r := range a.GetAgents().GetAgents() {
			if k := (key{r.GetTenant(), r.GetProxy(), r.GetEnrolment()}); r.GetAt() > newest[k].GetAt() {
				newest[k] = Report{r, a.GetNode()}
			}
		}
	}
	return Reports{newest: newest, since: since, Missing: missing}
}

// Of returns an agent's report. Reports from an earlier machine with the same proxy ID do not count.
func (r Reports) Of(agent *fsmpb.Agent) Report {
	return r.newest[key{agent.GetTenant(), agent.GetId(), agent.GetEnrolment()}]
}

// State returns one of the agent states of package wire.
func (r Reports) State(st *fsm.State, agent *fsmpb.Agent, now time.Time) string {
	report := r.Of(agent)
	online := report.AgentReport != nil && now.Sub(time.Unix(0, report.At)) < offlineAfter &&
		report.Health != agentapi.HealthStopped
	switch {
	case online && report.Instance == "":
		return wire.AgentEnvoyDown
	case online && report.Unresponsive:
		return wire.AgentEnvoyUnresponsive
	case online:
		return wire.AgentOnline
	case agent.GetEphemeral() && r.UntilDeparted(st, agent, now) <= 0:
		return wire.AgentDeparted
	}
	return wire.AgentOffline
}

// Pending reports whether an agent's latest report may have been lost with a node's memory.
func (r Reports) Pending(agent *fsmpb.Agent, now time.Time) bool {
	report := r.Of(agent)
	if report.GetHealth() == agentapi.HealthStopped {
		return false
	}
	lostUntil := r.since
	if len(r.Missing) > 0 {
		lostUntil = now.UnixNano()
	}
	due := now.Add(-agentapi.MaxSyncGap).UnixNano()
	if lostUntil <= due || lostUntil <= report.GetAt() {
		return false
	}
	// Even a recent report may have a lost successor, which matters if it describes a passing state.
	return report.GetAt() < due || report.isTransient()
}

// isTransient reports whether Envoy was in a state that normally ends within seconds.
func (r Report) isTransient() bool {
	running := r.GetInstance() != "" && r.GetEnvoyVersion() != ""
	restarting := agentapi.OrderState(r.GetUpgrade().GetOrderState()) == agentapi.OrderRunning
	return !running || restarting || r.GetUnresponsive()
}

// Health returns one of the health states of package wire, or "" if the agent is offline or reports none,
// or if its Envoy is unresponsive. A stopped machine is drained, however long ago it said so.
func (r Reports) Health(agent *fsmpb.Agent, now time.Time) string {
	report := r.Of(agent)
	if report.GetHealth() == agentapi.HealthStopped {
		return wire.AgentDrained
	}
	known := []string{wire.AgentStarting, wire.AgentServing, wire.AgentDraining, wire.AgentDrained}
	if !slices.Contains(known, report.GetHealth()) || report.Unresponsive || now.Sub(time.Unix(0, report.At)) >= offlineAfter {
		return ""
	}
	return report.Health
}

// UntilDeparted returns how much longer an ephemeral agent must at least be silent to have departed.
func (r Reports) UntilDeparted(st *fsm.State, agent *fsmpb.Agent, now time.Time) time.Duration {
	if len(r.Missing) > 0 {
		return fsm.DepartedAfter
	}
	last := max(st.AgentLastActive(agent, now.UnixNano()), r.Of(agent).GetAt(), r.since)
	return fsm.DepartedAfter - now.Sub(time.Unix(0, last))
}

// Certificate returns the validity period of the certificate that a proxy will use for its next
// connection, or nil if it has none. An open connection keeps its certificate after the agent has
// renewed it, so the agent's report takes precedence.
func (r Reports) Certificate(p *fsmpb.Proxy) *fsmpb.Certificate {
	used := p.GetCredential()
	renewed := r.newest[key{p.GetTenant(), p.GetId(), p.GetEnrolment()}].GetCertificateNotAfter()
	if used == nil || renewed <= used.NotAfter {
		return used
	}
	return &fsmpb.Certificate{NotBefore: renewed - (used.NotAfter - used.NotBefore), NotAfter: renewed}
}

// AgentOf returns a proxy's agent, or nil. A proxy of another fleet can claim the same ID, and that
// fleet's viewers must not see the agent.
func AgentOf(st *fsm.State, row *fsmpb.Proxy) *fsmpb.Agent {
	if agent, ok := st.Access().Agent(row.GetTenant(), row.GetId()); ok && agent.GetFleet() == row.GetFleet() {
		return agent
	}
	return nil
}
