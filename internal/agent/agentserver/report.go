package agentserver

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// agent is this node's unreplicated data about an enrolled machine.
type agent struct {
	tenant, fleet, id string

	limiter  *rate.Limiter
	requests atomic.Int32
	report   atomic.Pointer[fsmpb.AgentReport]  // nil until it syncs with this node
	standby  atomic.Pointer[fsmpb.StandbyQuery] // the latest announcement
	caSync   atomic.Pointer[caSync]
	health   atomic.Pointer[trafficpb.Agent] // the unhealthy hosts in report
}

func (s *Server) agentOf(record *fsmpb.Agent) *agent {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.agents[record.Enrolment]
	if a == nil {
		a = &agent{
			tenant: record.Tenant, fleet: record.Fleet, id: record.Id, limiter: rate.NewLimiter(agentRate, agentBurst),
		}
		s.agents[record.Enrolment] = a
	}
	return a
}

// forgetRemoved frees the data of agents that are no longer enrolled.
func (s *Server) forgetRemoved() {
	s.mu.Lock()
	defer s.mu.Unlock()
	access := s.deps.Cluster.State().Access()
	maps.DeleteFunc(s.agents, func(enrolment string, a *agent) bool {
		return !access.Enrolled(a.tenant, a.fleet, a.id, enrolment)
	})
}

// Answer returns the last report of each matching agent that has synced with this node.
func (s *Server) Answer(q *fsmpb.AgentsQuery) *fsmpb.AgentsAnswer {
	proxies := slices.Sorted(slices.Values(q.GetProxies()))
	answer := &fsmpb.AgentsAnswer{Since: s.started.UnixNano()}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.agents {
		r := a.report.Load()
		_, named := slices.BinarySearch(proxies, a.id)
		if r == nil || q.GetTenant() != "" && q.GetTenant() != a.tenant || len(proxies) > 0 && !named {
			continue
		}
		if q.GetBrief() {
			r = &fsmpb.AgentReport{
				Tenant: r.Tenant, Proxy: r.Proxy, Enrolment: r.Enrolment, At: r.At, Peer: r.Peer, Instance: r.Instance,
				Health:              r.Health,
				CertificateNotAfter: r.CertificateNotAfter, AgentVersion: r.AgentVersion, EnvoyVersion: r.EnvoyVersion,
				Unresponsive: r.Unresponsive, HungAt: r.HungAt,
				Upgrade: r.Upgrade,
			}
		}
		answer.Agents = append(answer.Agents, r)
	}
	return answer
}

// healthTTL is the age at which a report on unhealthy hosts is no longer shown. It allows for one missed
// sync.
const healthTTL = 5 * agentapi.SyncInterval / 2

// healthOf extracts the unhealthy hosts from a report, so that queries need not parse its facts.
func healthOf(record *fsmpb.Agent, envoy *agentapi.Envoy, now time.Time) *trafficpb.Agent {
	out := &trafficpb.Agent{Fleet: record.Fleet, Proxy: record.Id, At: now.UnixNano()}
	if envoy != nil {
		out.Unresponsive = envoy.State == agentapi.Unresponsive
		for _, h := range envoy.UnhealthyHosts[:min(len(envoy.UnhealthyHosts), agentapi.MaxUnhealthyHosts)] {
			out.Hosts = append(out.Hosts, &trafficpb.UnhealthyHost{Cluster: h.Cluster, Address: h.Address, Reason: h.Reason})
		}
	}
	return out
}

// UnhealthyHosts returns the recent reports of a query's agents, reduced to its clusters. For a
// query that selects rows but names no cluster, it returns only those of unresponsive Envoys.
func (s *Server) UnhealthyHosts(q *trafficpb.Query, now time.Time) (out []*trafficpb.Agent) {
	if len(q.GetUnhealthyIn()) == 0 && q.GetRows() == nil {
		return nil
	}
	fleets, clusters := slices.Sorted(slices.Values(q.GetFleets())), slices.Sorted(slices.Values(q.GetUnhealthyIn()))
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.agents {
		all := a.health.Load()
		_, named := slices.BinarySearch(fleets, a.fleet)
		if all == nil || a.tenant != q.GetTenant() || !named || now.Sub(time.Unix(0, all.At)) > healthTTL {
			continue
		}
		if len(clusters) == 0 && !all.Unresponsive {
			continue
		}
		report := &trafficpb.Agent{Fleet: all.Fleet, Proxy: all.Proxy, At: all.At, Unresponsive: all.Unresponsive}
		for _, h := range all.Hosts {
			if _, ok := slices.BinarySearch(clusters, h.Cluster); ok {
				report.Hosts = append(report.Hosts, h)
			}
		}
		out = append(out, report)
	}
	return out
}
