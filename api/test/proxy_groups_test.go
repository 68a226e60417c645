package api_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/syncsummary"
)

const groupsPath = "/api/v1/tenants/default/proxy-groups"

// modelProxy is the truth about a proxy, from which both its record and the nodes' reports follow.
type modelProxy struct {
	id, fleet, region, zone, build, rack string
	// streams are ordered from the oldest to the newest.
	streams []modelStream
	rejects bool
}

type modelStream struct {
	node     string
	state    fsmpb.ProxySync_State
	revision uint64
	// A stream that has just begun is not recorded yet, and one that has just ended is still recorded.
	recorded, open bool
}

// modelFleets has two fleets at revision 3, whose proxies are spread over three nodes.
type modelFleets struct {
	rig     *rig
	proxies []modelProxy
	// down is a node that does not respond, or "".
	down string
	// old makes the nodes list every proxy, as earlier releases do.
	old     atomic.Bool
	queries atomic.Int64
	batch   uint64
}

// newModelFleets returns random fleets. With churn, the records lag behind some streams.
func newModelFleets(t *testing.T, seed uint64, churn bool, options ...option) *modelFleets {
	t.Helper()
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	m := &modelFleets{rig: newRig(t, options...), down: pick("", "", "", "n3")}
	root := mint(t, "root", "", "admin")
	for _, fleet := range []string{"edge", "mesh"} {
		m.rig.put(fleetsURL+"/"+fleet, "", "Authorization", root).is(201)
		for v := range 3 {
			change := upserts(cluster("web", fmt.Sprintf(`,"v":%d`, v)))
			m.rig.post(fleetsURL+"/"+fleet+"/changes", change, "Authorization", root).is(201)
		}
	}
	// Some fleets are wholly synced, because that is where a wrong summary would do the most harm.
	trouble := random.IntN(3) * 15
	for i := range 30 {
		p := modelProxy{
			id: fmt.Sprint("p", i), fleet: pick("edge", "edge", "mesh"), zone: pick("a", "b", ""),
			build: pick("1.37", "1.40"), rack: pick("r7", "r70", ""), region: pick("eu", "eu-west", ""),
		}
		for range []int{0, 1, 1, 1, 1, 2, 3}[random.IntN(7)] {
			s := modelStream{node: pick("n1", "n2", "n3"), state: fsmpb.ProxySync_SYNCED, revision: 3, recorded: true, open: true}
			if random.IntN(100) < trouble {
				s.state = fsmpb.ProxySync_State(1 + random.IntN(3))
				s.revision = uint64(1 + random.IntN(3))
				p.rejects = p.rejects || s.state == fsmpb.ProxySync_REJECTED
			}
			if churn && random.IntN(20) == 0 {
				s.recorded = random.IntN(2) == 0
				s.open = !s.recorded
			}
			p.streams = append(p.streams, s)
		}
		m.record(t, p)
		m.proxies = append(m.proxies, p)
	}
	m.rig.node.set(func(n *node) { n.gather = m.gather })
	return m
}

// record writes a proxy's record. Every proxy has had one stream that has ended.
func (m *modelFleets) record(t *testing.T, p modelProxy) {
	t.Helper()
	send := func(node string, r *fsmpb.ProxyReport) {
		m.batch++
		r.Tenant = "default"
		r.Id = p.id
		reports := &fsmpb.ReportProxies{Node: node, NodeStart: 1, Batch: m.batch, Reports: []*fsmpb.ProxyReport{r}}
		result := m.rig.ledger.apply(&fsmpb.Command{By: "xds", Op: &fsmpb.Command_ReportProxies{ReportProxies: reports}})
		if result.GetCode() != "" {
			t.Fatalf("report: %v", result)
		}
	}
	begin := func(node string) uint64 {
		connected := &fsmpb.ProxyReport_Connected{
			Fleet: p.fleet, Peer: "10.0.0.1:1", Protocol: "delta", Build: p.build,
			Locality: &fsmpb.Locality{Region: p.region, Zone: p.zone},
		}
		if p.rack != "" {
			connected.Labels = map[string]string{"rack": p.rack}
		}
		number := m.batch + 1
		send(node, &fsmpb.ProxyReport{Stream: number, Report: &fsmpb.ProxyReport_Connected_{Connected: connected}})
		return number
	}
	ended := &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}}
	send("n1", &fsmpb.ProxyReport{Stream: begin("n1"), Report: ended})
	for _, s := range p.streams {
		if !s.recorded {
			continue
		}
		number := begin(s.node)
		if p.rejects {
			rejected := &fsmpb.ProxyReport_Rejected{TypeUrl: fsm.TypeListener, Version: "3-ab", Detail: "no", Revision: 3}
			send(s.node, &fsmpb.ProxyReport{Stream: number, Report: &fsmpb.ProxyReport_Rejected_{Rejected: rejected}})
		}
	}
}

func (m *modelFleets) report(node, fleet string, summarize bool) *fsmpb.FleetAnswer {
	var streams []syncsummary.Sync
	for _, p := range m.proxies {
		for _, s := range p.streams {
			if s.open && s.node == node && p.fleet == fleet {
				streams = append(streams, syncsummary.SyncOf(is(p.id, s.state, s.revision)))
			}
		}
	}
	return syncsummary.Report(streams, summarize && !m.old.Load())
}

func (m *modelFleets) gather(q *fsmpb.Query) (answers []*fsmpb.Answer, failed map[string]error) {
	for _, node := range []string{"n1", "n2", "n3"} {
		a := &fsmpb.Answer{Node: node}
		switch {
		case node == m.down:
			failed = map[string]error{node: errors.New("unknown query")}
			continue
		case q.GetFleet() != nil:
			a.Answer = &fsmpb.Answer_Fleet{Fleet: m.report(node, q.GetFleet().GetFleet(), q.GetFleet().GetSummarize())}
		case q.GetTenant() != nil:
			a.Answer = &fsmpb.Answer_Tenant{Tenant: &fsmpb.TenantAnswer{Fleets: map[string]*fsmpb.FleetAnswer{
				"edge": m.report(node, "edge", q.GetTenant().GetSummarize()),
				"mesh": m.report(node, "mesh", q.GetTenant().GetSummarize()),
			}}}
		}
		answers = append(answers, a)
	}
	if q.GetTenant() != nil {
		m.queries.Add(1)
	}
	return answers, failed
}

// attributes returns a proxy's status and everything by which it can be grouped.
func (m *modelFleets) attributes(p modelProxy) map[string]string {
	out := map[string]string{"fleet": p.fleet, "region": p.region, "zone": p.zone, "build": p.build, "label:rack": p.rack}
	var revisions []uint64
	allSynced := true
	for _, s := range p.streams {
		if s.recorded {
			out["node"] = s.node
		}
		if s.open && s.node != m.down {
			revisions = append(revisions, s.revision)
			allSynced = allSynced && s.state == fsmpb.ProxySync_SYNCED
		}
	}
	if out["node"] == "" {
		out["status"] = wire.StatusDisconnected
		return out
	}
	out["status"] = wire.SyncPending
	if len(revisions) > 0 {
		out["revision"] = strconv.FormatUint(slices.Min(revisions), 10)
	}
	if p.rejects {
		out["status"] = wire.SyncRejected
	} else if allSynced && out["revision"] == "3" {
		out["status"] = wire.SyncSynced
	}
	return out
}

func (m *modelFleets) wantGroups(by string) map[string]wire.ProxyGroup {
	groups := map[string]wire.ProxyGroup{}
	for _, p := range m.proxies {
		a := m.attributes(p)
		g := groups[a[by]]
		g.Value = a[by]
		g.Proxies++
		*countOf(&g, a["status"])++
		if a["revision"] == "3" {
			g.Newest++
		}
		groups[a[by]] = g
	}
	return groups
}

func countOf(g *wire.ProxyGroup, status string) *int {
	return map[string]*int{
		wire.SyncSynced: &g.Synced, wire.SyncPending: &g.Pending,
		wire.SyncRejected: &g.Rejected, wire.StatusDisconnected: &g.Disconnected,
	}[status]
}

// allPages returns the items of a list, which it reads in pages of two.
func allPages[T any](r *rig, path string, query url.Values) (items []T) {
	r.t.Helper()
	query.Set("limit", "2")
	for {
		page := decoded[partialList[T]](r.get(path+"?"+query.Encode()), 200)
		items = append(items, page.Items...)
		if page.Next == "" {
			return items
		}
		query.Set("cursor", page.Next)
	}
}

// TestSummariesGiveTheSameStatus compares a fleet's status from summaries with that from full reports.
func TestSummariesGiveTheSameStatus(t *testing.T) {
	t.Parallel()
	converged := map[bool]int{}
	for seed := range uint64(40) {
		m := newModelFleets(t, seed, seed%2 == 1)
		for _, query := range []string{"", "?revision=2", "?revision=3"} {
			m.old.Store(true)
			want := decoded[wire.FleetStatus](m.rig.get(fleetPath+"/status"+query), 200)
			m.old.Store(false)
			got := decoded[wire.FleetStatus](m.rig.get(fleetPath+"/status"+query), 200)
			if !reflect.DeepEqual(got, want) {
				t.Errorf("seed %d, status%s:\n got %+v\nwant %+v", seed, query, got, want)
			}
			converged[got.Converged]++
		}
	}
	if len(converged) != 2 {
		t.Errorf("the fleets do not cover both results: %v", converged)
	}
}

// TestProxyGroups compares the groups with the model, and each count with the length of its list.
func TestProxyGroups(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		m := newModelFleets(t, seed, seed%2 == 1)
		for _, by := range []string{"fleet", "region", "zone", "build", "node", "revision", "label:rack"} {
			groups := allPages[wire.ProxyGroup](m.rig, groupsPath, url.Values{"by": {by}})
			want := m.wantGroups(by)
			if len(groups) != len(want) {
				t.Errorf("seed %d, by %s: %+v, want %+v", seed, by, groups, want)
			}
			for _, g := range groups {
				if g != want[g.Value] {
					t.Errorf("seed %d, by %s: %+v, want %+v", seed, by, g, want[g.Value])
				}
				wantListsOf(t, m.rig, by, g)
			}
		}
	}
}

func wantListsOf(t *testing.T, r *rig, by string, g wire.ProxyGroup) {
	t.Helper()
	for _, status := range []string{wire.SyncSynced, wire.SyncPending, wire.SyncRejected, wire.StatusDisconnected} {
		query := url.Values{"status": {status}, by: {g.Value}}
		if by == "label:rack" {
			query = url.Values{"status": {status}, "label": {"rack=" + g.Value}}
		}
		if got := allPages[wire.Proxy](r, proxiesPath, query); len(got) != *countOf(&g, status) {
			t.Errorf("%s lists %d proxies, but the group is %+v", query.Encode(), len(got), g)
		}
	}
}

func TestProxyGroupsAskOnceAndNameMissingNodes(t *testing.T) {
	t.Parallel()
	m := newModelFleets(t, 1, false)
	m.down = "n2"
	got := decoded[partialList[wire.ProxyGroup]](m.rig.get(groupsPath+"?by=zone"), 200)
	if len(got.Missing) != 1 || got.Missing[0].Node != "n2" {
		t.Errorf("the missing nodes are %+v", got.Missing)
	}
	if n := m.queries.Load(); n != 1 {
		t.Errorf("the nodes were asked %d times, want 1", n)
	}
	m.rig.get(proxiesPath + "?status=rejected&zone=a&node=n1").is(200)
	if n := m.queries.Load(); n != 1 {
		t.Error("a filter that the records can decide has asked about all proxies")
	}
}

func TestProxyGroupsCountOnlyVisibleFleets(t *testing.T) {
	t.Parallel()
	m := newModelFleets(t, 2, false, withSecret)
	ann := mint(t, "ann", "default", "viewer", func(c *api.Claims) { c.Fleet = "mesh" })
	got := decoded[partialList[wire.ProxyGroup]](m.rig.get(groupsPath+"?by=fleet", "Authorization", ann), 200)
	if want := m.wantGroups("fleet")["mesh"]; !slices.Equal(got.Items, []wire.ProxyGroup{want}) {
		t.Errorf("the groups are %+v, want only %+v", got.Items, want)
	}
	for _, path := range []string{groupsPath + "?by=zone&fleet=edge", proxiesPath + "?fleet=edge&revision=3"} {
		if got := decoded[partialList[any]](m.rig.get(path, "Authorization", ann), 200); len(got.Items) > 0 {
			t.Errorf("%s shows %+v", path, got.Items)
		}
	}
}

func TestProxyFilterErrors(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for query, field := range map[string]string{
		"": "by", "by=rack": "by", "by=label:": "by", "by=zone&status=lost": "status", "by=zone&label=rack": "label",
		"by=zone&label==r7": "label", "by=zone&revision=-1": "revision", "by=zone&zone=a&zone=b": "zone",
	} {
		r.get(groupsPath+"?"+query).refused(wire.CodeInvalidParameter, "query."+field)
	}
	r.get(groupsPath + "?by=zone&label=a=1&label=b=2").is(200)
}
