package metrics

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
)

const (
	// agentReportsTTL limits how often scrapes, which are not authenticated, can query all nodes.
	agentReportsTTL = 5 * time.Second
	// agentReportsTimeout keeps an unreachable node from failing the scrape.
	agentReportsTimeout = 2 * time.Second
	// recentHang is how long the replacement of a hung Envoy is counted, and so raises an alert.
	recentHang = 15 * time.Minute
)

// agentCollector counts the agents of the whole cluster by state.
type agentCollector struct {
	state  func() *fsm.State
	gather func(context.Context, *fsmpb.Query) ([]*fsmpb.Answer, map[string]error)
	agents *prometheus.Desc
	drains *prometheus.Desc
	hangs  *prometheus.Desc

	mu       sync.Mutex
	cached   agentstatus.Reports
	cachedAt time.Time
}

func newAgentCollector(
	state func() *fsm.State, gather func(context.Context, *fsmpb.Query) ([]*fsmpb.Answer, map[string]error),
) *agentCollector {
	return &agentCollector{state: state, gather: gather, agents: prometheus.NewDesc("ecp_agents",
		"Enrolled agents in the cluster, by state: online, envoy_down (the agent is online, but Envoy is not running), "+
			"envoy_unresponsive (Envoy is running, but does not respond to its agent), "+
			"offline (no contact for two minutes) or departed (ephemeral, and no join, sync or xDS stream for two minutes).",
		[]string{"state"}, nil), hangs: prometheus.NewDesc("ecp_agents_recently_hung",
		"Machines whose Envoy hung and was replaced in the last 15 minutes. The series without labels is always 0.",
		[]string{"tenant", "fleet"}, nil), drains: prometheus.NewDesc("ecp_agent_drained_seconds",
		"Time since the longest-drained machine of a fleet was drained. Fleets without any have no series.",
		[]string{"tenant", "fleet"}, nil)}
}

// reports returns the agents' recent reports. A cluster without agents is never queried.
func (a *agentCollector) reports() agentstatus.Reports {
	a.mu.Lock()
	defer a.mu.Unlock()
	for range a.state().Access().AllAgents() {
		if time.Since(a.cachedAt) >= agentReportsTTL {
			ctx, cancel := context.WithTimeout(context.Background(), agentReportsTimeout)
			answers, failed := a.gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Agents{Agents: &fsmpb.AgentsQuery{Brief: true}}})
			cancel()
			a.cached, a.cachedAt = agentstatus.Merge(answers, failed), time.Now()
		}
		return a.cached
	}
	return agentstatus.Reports{}
}

// Describe implements prometheus.Collector.
func (a *agentCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- a.agents
	ch <- a.hangs
	ch <- a.drains
}

// Collect implements prometheus.Collector.
func (a *agentCollector) Collect(ch chan<- prometheus.Metric) {
	reports, st, now := a.reports(), a.state(), time.Now()
	counts := map[string]int{
		wire.AgentOnline: 0, wire.AgentEnvoyDown: 0, wire.AgentEnvoyUnresponsive: 0, wire.AgentOffline: 0, wire.AgentDeparted: 0,
	}
	hangs := map[[2]string]int{{}: 0}
	drains := map[[2]string]time.Duration{}
	for agent := range st.Access().AllAgents() {
		counts[reports.State(st, agent, now)]++
		if d := agent.GetDrain(); d != nil {
			fleet := [2]string{agent.GetTenant(), agent.GetFleet()}
			drains[fleet] = max(drains[fleet], now.Sub(time.Unix(0, d.GetAt())))
		}
		if now.Sub(time.Unix(0, reports.Of(agent).GetHungAt())) < recentHang {
			hangs[[2]string{agent.GetTenant(), agent.GetFleet()}]++
		}
	}
	for fleet, age := range drains {
		ch <- prometheus.MustNewConstMetric(a.drains, prometheus.GaugeValue, age.Seconds(), fleet[:]...)
	}
	for fleet, n := range hangs {
		ch <- prometheus.MustNewConstMetric(a.hangs, prometheus.GaugeValue, float64(n), fleet[:]...)
	}
	for state, n := range counts {
		ch <- prometheus.MustNewConstMetric(a.agents, prometheus.GaugeValue, float64(n), state)
	}
}
