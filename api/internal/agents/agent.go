package agents

import (
	"context"
	"encoding/json"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
	"github.com/org/envoy-control-plane/internal/agent/upgrade"
)

func (s *Service) listAgents(c *rest.Call, st *fsm.State) (any, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	p, err := c.Page("agents")
	if err != nil {
		return nil, err
	}
	fleet := c.Query.Get("fleet")
	rows, next := rest.TakePage(p, st.Access().Agents(t.GetName(), p.After), (*fsmpb.Agent).GetId, func(row *fsmpb.Agent) bool {
		return c.HasRole(row.GetFleet()) && (fleet == "" || row.GetFleet() == fleet)
	})
	q := &fsmpb.AgentsQuery{Tenant: t.GetName(), Brief: true}
	for _, row := range rows {
		q.Proxies = append(q.Proxies, row.GetId())
	}
	reports := s.Reports(c.Ctx, q)
	p.Missing = rest.MissingNodes(nil, reports.Missing...)
	return rest.EncodePage(p, rows, next, (*fsmpb.Agent).GetId, func(row *fsmpb.Agent) (*wire.Agent, error) {
		return AgentJSON(c, st, row, reports), nil
	})
}

func (s *Service) getAgent(c *rest.Call, st *fsm.State) (any, error) {
	row, err := Lookup(c, st)
	if err != nil {
		return nil, err
	}
	reports := s.Reports(c.Ctx, &fsmpb.AgentsQuery{Tenant: row.GetTenant(), Proxies: []string{row.GetId()}})
	return AgentJSON(c, st, row, reports), nil
}

// Lookup returns the agent in the path, if the caller has any role in its fleet.
func Lookup(c *rest.Call, st *fsm.State) (*fsmpb.Agent, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	row, ok := st.Access().Agent(t.GetName(), c.Param("proxy"))
	if !ok || !c.Principal.Has(rest.Viewer, t.GetName(), row.GetFleet()) {
		missing := problem.New(wire.CodeAgentNotFound, "tenant %q has no agent %q", t.GetName(), c.Param("proxy"))
		return nil, c.NotFound(missing, ok, "agent "+c.Param("proxy"))
	}
	return row, nil
}

// writableAgent returns a confirmed state and the agent in the path, if the caller may change its fleet.
func (s *Service) writableAgent(c *rest.Call) (*fsm.State, *fsmpb.Agent, error) {
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, nil, err
	}
	row, err := Lookup(c, st)
	if err != nil {
		return nil, nil, err
	}
	if !c.HasRole(row.GetFleet()) {
		return nil, nil, c.Forbid(" for fleet " + row.GetFleet())
	}
	return st, row, nil
}

func (s *Service) removeAgent(c *rest.Call) (*rest.Response, error) {
	command := &fsmpb.RemoveAgent{Tenant: c.Param("tenant"), Id: c.Param("proxy"), Message: c.Query.Get("message")}
	if len(command.Message) > rest.MaxMessageBytes {
		return nil, problem.InvalidParameter("message", "must be at most %d bytes long", rest.MaxMessageBytes)
	}
	if !c.HasRole("") {
		_, row, err := s.writableAgent(c)
		if err != nil {
			return s.node.ReplayOrRefuse(c, nil, err, rest.DeletedBody)
		}
		command.Enrolment = row.GetEnrolment() // the ID may pass to another fleet before Apply
	}
	return s.node.Delete(c, &fsmpb.Command{Op: &fsmpb.Command_RemoveAgent{RemoveAgent: command}})
}

// Reports asks all nodes about the agents that a query names. An agent whose node does not
// respond has no report until it contacts another node.
func (s *Service) Reports(ctx context.Context, q *fsmpb.AgentsQuery) agentstatus.Reports {
	if len(q.Proxies) == 0 {
		return agentstatus.Reports{}
	}
	return agentstatus.Merge(s.node.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Agents{Agents: q}}))
}

// BriefQuery returns a brief query for the agents of some of a tenant's proxies.
func BriefQuery(st *fsm.State, tenant string, rows ...*fsmpb.Proxy) *fsmpb.AgentsQuery {
	q := &fsmpb.AgentsQuery{Tenant: tenant, Brief: true}
	for _, row := range rows {
		if agentstatus.AgentOf(st, row) != nil {
			q.Proxies = append(q.Proxies, row.GetId())
		}
	}
	return q
}

// AgentJSON converts an agent and its latest report for a response. It returns nil for a nil row.
func AgentJSON(c *rest.Call, st *fsm.State, row *fsmpb.Agent, reports agentstatus.Reports) *wire.Agent {
	if row == nil {
		return nil
	}
	proxy, _ := st.Proxy(row.GetTenant(), row.GetId())
	r := reports.Of(row)
	out := &wire.Agent{
		ID: row.GetId(), Tenant: row.GetTenant(), Fleet: row.GetFleet(), State: reports.State(st, row, time.Now()),
		Connected: len(proxy.GetStreams()) > 0 && proxy.GetFleet() == row.GetFleet(),
		Ephemeral: row.GetEphemeral(), JoinToken: row.GetJoinToken(), JoinedAt: rest.Time(row.GetAt()),
		LastCrash: crashJSON(row.GetCrash()), LastContact: rest.Time(r.GetAt()), Node: r.Node, Peer: r.GetPeer(),
		Version: r.GetAgentVersion(), EnvoyVersion: r.GetEnvoyVersion(), CertificateExpiry: rest.Time(r.GetCertificateNotAfter()),
		InstalledEnvoyVersion: upgrade.Installed(r),
	}
	out.Health, out.ReportPending = reports.Health(row, time.Now()), reports.Pending(row, time.Now())
	if d := row.GetDrain(); d != nil {
		out.Drain = &wire.AgentDrain{At: rest.Time(d.At), By: d.By, Message: d.Message}
	}
	var facts agentapi.Facts
	if json.Unmarshal(r.GetFacts(), &facts) != nil {
		return out // a brief report has none
	}
	out.Facts = factsJSON(&facts, r.AgentReport)
	if exit := facts.LastExit; exit != nil { // newer than the rate-limited summary in the state
		out.LastCrash = &wire.Crash{
			At: beforeReport(r.AgentReport, exit.AgeSeconds), ExitCode: exit.Code, Signal: exit.Signal,
			OOMKilled: exit.OOMKilled, Hang: exit.Hang, EnvoyVersion: exit.EnvoyVersion,
		}
		if c.Principal.Has(rest.Operator, row.GetTenant(), row.GetFleet()) { // logs can contain request data
			out.LastCrash.Log = exit.Log
		}
	}
	return out
}

func crashJSON(crash *fsmpb.Crash) *wire.Crash {
	if crash == nil {
		return nil
	}
	out := &wire.Crash{
		At: rest.Time(crash.At), Signal: crash.Signal, OOMKilled: crash.OomKilled, Hang: crash.Hang, EnvoyVersion: crash.EnvoyVersion,
	}
	if crash.ExitCode != nil {
		out.ExitCode = new(int(*crash.ExitCode))
	}
	return out
}

func factsJSON(facts *agentapi.Facts, r *fsmpb.AgentReport) *wire.AgentFacts {
	out := &wire.AgentFacts{
		StartedAt: beforeReport(r, facts.AgentUptimeSeconds), InstalledEnvoyVersion: facts.InstalledEnvoyVersion,
		Crashes: facts.Crashes, Problems: facts.Problems, Truncated: facts.Truncated,
	}
	if h := facts.Health; h != nil {
		out.Health = &wire.HealthFacts{Address: h.Address, InFlight: h.InFlight}
	}
	if cache := facts.Cache; cache != nil {
		out.CachedRevision, out.CachedAt = cache.Revision, beforeReport(r, cache.AgeSeconds)
	}
	if envoy := facts.Envoy; envoy != nil {
		out.Envoy = &wire.EnvoyFacts{
			Instance: r.GetInstance(), State: envoy.State, StartedAt: beforeReport(r, envoy.UptimeSeconds),
			MemoryBytes: envoy.MemoryBytes, FromCache: envoy.FromCache,
		}
		for _, x := range envoy.Clusters {
			out.Envoy.Clusters = append(out.Envoy.Clusters, wire.ClusterHealth{Name: x.Name, Healthy: x.Healthy, Total: x.Total})
		}
		for _, x := range envoy.UnhealthyHosts {
			out.Envoy.UnhealthyHosts = append(out.Envoy.UnhealthyHosts, wire.UnhealthyHost{Cluster: x.Cluster, Address: x.Address, Reason: x.Reason})
		}
	}
	return out
}

// beforeReport converts a reported age to a time. It limits the age, because JSON cannot represent
// every time that a machine with a wrong clock can produce.
func beforeReport(r *fsmpb.AgentReport, seconds int64) time.Time {
	at := time.Unix(0, r.GetAt()).Unix()
	return time.Unix(at-min(max(seconds, 0), at), 0).UTC()
}
