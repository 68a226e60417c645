package proxies

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/agents"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func (s *Service) listProxies(c *rest.Call, st *fsm.State) (any, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	f, err := parseFilter(c)
	if err != nil {
		return nil, err
	}
	p, err := c.Page("proxies")
	if err != nil {
		return nil, err
	}
	candidates := recordedMembers(st, t.GetName(), f.fleet, p.After)
	failed := map[string]error{}
	if f.needsCensus {
		all, err := s.takeCensus(c.Ctx, t.GetName())
		if err != nil {
			return nil, err
		}
		st = all.state
		candidates = all.after(p.After)
		maps.Copy(failed, all.failed)
	}
	members, next := rest.TakePage(p, candidates, func(m member) string { return m.row.GetId() }, f.selects)
	rows := make([]*fsmpb.Proxy, len(members))
	for i, m := range members {
		rows[i] = m.row
	}
	reports, unreported := s.StreamReports(c.Ctx, t.GetName(), rows...)
	maps.Copy(failed, unreported)
	agentReports := s.deps.Agents.Reports(c.Ctx, agents.BriefQuery(st, t.GetName(), rows...))
	p.Missing = rest.MissingNodes(failed, agentReports.Missing...)
	meant := FleetSuggester(c, st)
	return rest.EncodePage(p, rows, next, (*fsmpb.Proxy).GetId, func(row *fsmpb.Proxy) (wire.Proxy, error) {
		return s.ProxyJSON(c, st, row, reports[row.GetId()], agentReports, meant), nil
	})
}

// recordedMembers yields the proxies after an ID, without the nodes' reports. fleet may be "".
func recordedMembers(st *fsm.State, tenant, fleet, after string) iter.Seq[member] {
	rows := st.Proxies(tenant, after)
	if fleet != "" {
		rows = st.ProxiesOfAfter(tenant, fleet, after)
	}
	return rest.MapSeq(rows, func(row *fsmpb.Proxy) member { return member{row: row} })
}

// after yields the members whose IDs sort after one.
func (c census) after(id string) iter.Seq[member] {
	i, found := slices.BinarySearchFunc(c.members, id, func(m member, id string) int {
		return strings.Compare(m.row.GetId(), id)
	})
	if found {
		i++
	}
	return slices.Values(c.members[i:])
}

// listProxyGroups counts the proxies that the same filters would list, by the value of one attribute.
func (s *Service) listProxyGroups(c *rest.Call, st *fsm.State) (any, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	by := c.Query.Get("by")
	valueOf := attributeNamed(by)
	if valueOf == nil {
		return nil, problem.InvalidParameter("by", "must be region, zone, build, node, fleet, revision or label:NAME")
	}
	f, err := parseFilter(c)
	if err != nil {
		return nil, err
	}
	p, err := c.Page("proxy groups by " + by)
	if err != nil {
		return nil, err
	}
	all, err := s.takeCensus(c.Ctx, t.GetName())
	if err != nil {
		return nil, err
	}
	p.Missing = rest.MissingNodes(all.failed)
	groups := map[string]*wire.ProxyGroup{}
	for _, m := range all.members {
		if !f.selects(m) {
			continue
		}
		value := valueOf(m)
		if groups[value] == nil {
			groups[value] = &wire.ProxyGroup{Value: value}
		}
		addMember(groups[value], m)
	}
	// No key may be empty, because an empty cursor stands for the first page.
	key := func(g *wire.ProxyGroup) string { return "=" + g.Value }
	if by == "revision" {
		key = func(g *wire.ProxyGroup) string { return fmt.Sprintf("%020s", g.Value) }
	}
	sorted := rest.SortedAfter(p.After, maps.Values(groups), key)
	return rest.Paginate(p, sorted, key, nil, func(g *wire.ProxyGroup) wire.ProxyGroup { return *g }), nil
}

func addMember(g *wire.ProxyGroup, m member) {
	g.Proxies++
	if m.newest {
		g.Newest++
	}
	switch m.state() {
	case wire.StatusDisconnected:
		g.Disconnected++
	case wire.SyncRejected:
		g.Rejected++
	case wire.SyncSynced:
		g.Synced++
	default:
		g.Pending++
	}
}
