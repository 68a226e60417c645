package diagnose

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/internal/proxies"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// hotRestartGrace is how long two Envoys may share an ID: Envoy's default --parent-shutdown-time-s.
const hotRestartGrace = 15 * time.Minute

// maxLaggingQueried is the number of a fleet's lagging proxies that are looked up. They stand for the others.
const maxLaggingQueried = 100

// proxyGroup has the proxies of a fleet that have the same kind of problem.
type proxyGroup struct {
	fleet  string
	code   diagnosis.Code
	rows   []*fsmpb.Proxy
	isNote bool
	// healthy has the fleet's connected proxies without a problem.
	healthy []*fsmpb.Proxy
}

// queried returns the proxies about which the nodes are asked. One is enough for the cause, but the
// command that lists lagging proxies depends on more of them.
func (g proxyGroup) queried() []*fsmpb.Proxy {
	if g.code == diagnosis.ProxiesLagging {
		return g.rows[:min(len(g.rows), maxLaggingQueried)]
	}
	return g.rows[:1]
}

// checkProxies lists one problem for each proxyGroup.
func (t *tenantCheckup) checkProxies(ctx context.Context) {
	groups := t.groupProxies()
	var examples []*fsmpb.Proxy
	for _, group := range groups {
		examples = append(examples, group.queried()...)
	}
	ctx, cancel := context.WithTimeout(ctx, checkupQueryTimeout)
	defer cancel()
	reports, _ := t.service.deps.Proxies.StreamReports(ctx, t.tenant, examples...) // the check of the nodes lists missing ones
	meant := proxies.FleetSuggester(t.view, t.st)
	for _, group := range groups {
		var known []wire.Proxy
		for _, row := range group.queried() {
			known = append(known, t.service.deps.Proxies.ProxyJSON(t.view, t.st, row, reports[row.GetId()], t.agents, meant))
		}
		if known[0].Problem != nil {
			t.addProxyGroup(group, known)
		}
	}
	t.checkAgents()
	t.checkCrashes()
	t.checkProxyQuota()
}

// addProxyGroup adds a group's problem. known describes its queried proxies.
func (t *tenantCheckup) addProxyGroup(group proxyGroup, known []wire.Proxy) {
	example := known[0]
	cause := fmt.Sprintf("proxy %s: %s", oneOfMany(example.ID, len(group.rows)), example.Problem.Detail)
	cause += sharedTraits(group.rows, group.healthy)
	next := t.ecpctl("proxies", "get", example.ID)
	if group.code == diagnosis.ProxiesLagging && len(group.rows) > 1 {
		// A proxy that owes only an ACK for endpoints or secrets is not pending.
		isNotPending := func(p wire.Proxy) bool { return p.Sync != wire.SyncPending }
		status := wire.SyncPending
		if slices.ContainsFunc(known, isNotPending) {
			status = wire.StatusConnected
		}
		next = t.ecpctl("proxies", "--fleet", group.fleet, "--status", status)
	}
	p := t.Add(group.code, diagnosis.Fleet(t.tenant, group.fleet), cause, next)
	if group.code == diagnosis.ProxiesReject {
		t.rejections[group.fleet] = p
	}
	if group.isNote {
		p.Severity = diagnosis.Note
	}
}

// groupProxies returns the groups of the fleets that the principal may see. None is empty.
func (t *tenantCheckup) groupProxies() (groups []proxyGroup) {
	fleets := map[string]map[diagnosis.Code][]*fsmpb.Proxy{}
	for row := range t.st.Proxies(t.tenant, "") {
		fleet := row.GetFleet()
		if !t.view.HasRole(fleet) {
			continue
		}
		t.checked.Proxies++
		t.noteGRPCClient(row)
		if fleets[fleet] == nil {
			fleets[fleet] = map[diagnosis.Code][]*fsmpb.Proxy{}
		}
		code := t.classifyProxy(row)
		fleets[fleet][code] = append(fleets[fleet][code], row)
	}
	for fleet, byCode := range fleets {
		healthy := byCode[""]
		delete(byCode, "")
		for _, code := range slices.Sorted(maps.Keys(byCode)) {
			group := proxyGroup{fleet: fleet, code: code, rows: byCode[code]}
			if code == diagnosis.ProxiesLost {
				group = t.checkDepartures(fleet)
			}
			if len(group.rows) > 0 {
				group.healthy = healthy
				groups = append(groups, group)
			}
		}
	}
	return groups
}

// classifyProxy returns the code for the problem that package proxies shows for a proxy, or "" if
// the proxy is healthy. Every disconnected proxy gets ProxiesLost, which checkDepartures narrows down.
func (t *tenantCheckup) classifyProxy(row *fsmpb.Proxy) diagnosis.Code {
	if len(row.GetStreams()) == 0 {
		return diagnosis.ProxiesLost
	}
	agent := agentstatus.AgentOf(t.st, row)
	_, hasFleet := t.st.Fleet(t.tenant, row.GetFleet())
	isRecent := func(s *fsmpb.Stream) bool { return t.age(s.GetSince()) < hotRestartGrace }
	isDuplicate := proxies.HasDuplicateID(row.GetBuild(), row.GetStreams())
	sharesID := agent == nil && isDuplicate && !slices.ContainsFunc(row.GetStreams(), isRecent)
	switch {
	case agent != nil && t.agents.State(t.st, agent, t.now) == wire.AgentEnvoyUnresponsive:
		return diagnosis.EnvoyUnresponsive
	case len(row.GetRejections()) > 0:
		return diagnosis.ProxiesReject
	case hasFleet && t.overdue.has(row):
		return diagnosis.ProxiesLagging
	case !hasFleet || sharesID:
		return diagnosis.ProxiesMisconfigured
	case fsm.ExpiresSoon(t.agents.Certificate(row), t.now) && (agent == nil || !t.agents.Pending(agent, t.now)):
		return diagnosis.CertificatesNotRenewed
	}
	return ""
}
