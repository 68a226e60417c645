package api_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// population connects and disconnects the proxies of the fleet edge.
type population struct {
	*rig

	// nodeID names the node that reports the proxies.
	nodeID  string
	batch   uint64
	streams map[string]uint64
}

func newPopulation(t *testing.T) *population {
	r := newRig(t, withoutNetwork, new(diagnosed).install).withFleet()
	return &population{rig: r, nodeID: "n1", streams: map[string]uint64{}}
}

func (p *population) report(r *fsmpb.ProxyReport) {
	p.batch++
	r.Tenant = "default"
	r.Stream = p.streams[r.Id]
	result := p.ledger.apply(&fsmpb.Command{By: "xds", Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
		Node: p.nodeID, NodeStart: 1, Batch: p.batch, Reports: []*fsmpb.ProxyReport{r},
	}}})
	if err := fsm.ResultError(result); err != nil {
		p.t.Fatal(err)
	}
}

// arrive connects proxies, and returns their IDs.
func (p *population) arrive(prefix string, count int, zone, build string) (ids []string) {
	for i := range count {
		id := fmt.Sprintf("%s-%02d", prefix, i)
		ids = append(ids, id)
		p.streams[id] = p.batch + 1
		about := &fsmpb.ProxyReport_Connected{Fleet: "edge", Protocol: "delta", Build: build, Locality: &fsmpb.Locality{Zone: zone}}
		p.report(&fsmpb.ProxyReport{Id: id, Report: &fsmpb.ProxyReport_Connected_{Connected: about}})
	}
	return ids
}

func (p *population) depart(ids ...string) {
	for _, id := range ids {
		p.report(&fsmpb.ProxyReport{Id: id, Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}}})
	}
}

func TestProblemsOfLostZone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const lost = "warning ProxiesLost edge"
		p := newPopulation(t)
		p.arrive("a", 3, "a", "")
		large := p.arrive("b", 10, "zone b", "")
		small := p.arrive("c", 9, "c", "")
		time.Sleep(time.Hour)
		p.depart(large...)
		p.get(problemsPath).lists() // they may be restarting
		p.depart(small...)
		time.Sleep(time.Minute)
		p.get(problemsPath).lists(lost, lost)

		time.Sleep(24 * time.Hour)
		contains(t, p.get(problemsPath).lists(lost), "10 proxies", "ecpctl proxies delete --fleet edge --zone 'zone b'")
		p.arrive("moved", 9+4, "a", "")
		time.Sleep(10 * time.Minute)
		contains(t, p.get(problemsPath).lists(lost), "6 proxies")

		for _, id := range large {
			p.delete("/api/v1/tenants/default/proxies/" + id).is(200)
		}
		p.get(problemsPath).lists()
	})
}

// reportOverdue makes the node n1 report that these proxies owe an ACK for clusters. The node n2 has an
// older version.
func (r *rig) reportOverdue(sync fsmpb.ProxySync_State, ids ...string) {
	overdue := &fsmpb.OverdueAnswer{}
	streams := &fsmpb.StreamsAnswer{}
	for _, id := range ids {
		overdue.Proxies = append(overdue.Proxies, &fsmpb.ProxyKey{Tenant: "default", Id: id})
		row, _ := r.ledger.state().Proxy("default", id)
		stream := row.GetStreams()[0]
		streams.Streams = append(streams.Streams, &fsmpb.StreamReport{
			Proxy: id, NodeStart: stream.GetNodeStart(), Number: stream.GetNumber(), Peer: stream.GetPeer(), Sync: sync,
			Overdue: &fsmpb.Overdue{TypeUrl: fsm.TypeCluster, OwedMs: 90_400},
		})
	}
	r.node.set(func(n *node) {
		n.gather = func(q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
			if q.GetOverdue() == nil {
				return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Streams{Streams: streams}}}, nil
			}
			older := map[string]error{"n2": fsm.Refusal(fsm.CodeInvalid, "unknown query")}
			return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Overdue{Overdue: overdue}}}, older
		}
	})
}

func TestProblemsOfSilentProxies(t *testing.T) {
	t.Parallel()
	const lagging, unchecked = "warning ProxiesLagging edge", "note NotChecked cluster"
	const detail = "it has not acknowledged its cluster update for 1m30s"
	p := newPopulation(t)
	ids := p.arrive("p", 3, "", "")
	p.reportOverdue(fsmpb.ProxySync_PENDING)
	contains(t, p.get(problemsPath).lists(unchecked), "n2")

	p.reportOverdue(fsmpb.ProxySync_PENDING, ids[1:]...)
	contains(t, p.get(problemsPath).lists(lagging, unchecked),
		"proxy p-01 (and 1 more): "+detail, "ecpctl proxies --fleet edge --status pending")
	for id, want := range map[string]bool{"p-00": false, "p-01": true} {
		got := decoded[wire.Proxy](p.get("/api/v1/tenants/default/proxies/"+id), 200).Problem
		if (got != nil) != want || want && got.Detail != detail {
			t.Errorf("%s has the problem %+v", id, got)
		}
	}

	// A proxy that owes only an ACK for endpoints is synced, so the list of pending proxies omits it.
	p.reportOverdue(fsmpb.ProxySync_SYNCED, ids[1:]...)
	contains(t, p.get(problemsPath).lists(lagging, unchecked), "ecpctl proxies --fleet edge --status connected")

	// The command also lists all of them if only the first is pending.
	p.reportOverdue(fsmpb.ProxySync_SYNCED, ids...)
	p.node.set(func(n *node) {
		answers, _ := n.gather(&fsmpb.Query{})
		answers[0].GetStreams().GetStreams()[0].Sync = fsmpb.ProxySync_PENDING
	})
	contains(t, p.get(problemsPath).lists(lagging, unchecked), "(and 2 more)", "ecpctl proxies --fleet edge --status connected")
}

func TestOlderNodeIsNotCalledUnresponsive(t *testing.T) {
	t.Parallel()
	p := newPopulation(t)
	p.arrive("p", 1, "", "")
	p.node.set(func(n *node) {
		n.gather = func(q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
			failed := map[string]error{"n3": context.DeadlineExceeded}
			if q.GetTenant() != nil {
				failed["n2"] = fsm.Refusal(fsm.CodeInvalid, "unknown query")
			}
			return nil, failed
		}
	})
	type page struct {
		Items   []any              `json:"items"`
		Missing []wire.MissingNode `json:"missing"`
	}
	for _, path := range []string{"proxies?status=pending", "proxy-groups?by=zone"} {
		missing := decoded[page](p.get("/api/v1/tenants/default/"+path), 200).Missing
		if len(missing) != 2 || !strings.Contains(missing[0].Reason, "older version") || missing[1].Reason != "it does not answer" {
			t.Errorf("%s: the missing nodes are %v", path, missing)
		}
	}
}

func TestCausesNameWhatProxiesShare(t *testing.T) {
	t.Parallel()
	const current, old = "envoy/1.40.0", "envoy/1.37.2"
	for name, c := range map[string]struct {
		count             int
		node, zone, build string
		want              string
	}{
		"a build":                  {count: 2, node: "n1", zone: "a", build: old, want: "; all run " + old},
		"a zone and a node":        {count: 2, node: "n2", zone: "c", build: current, want: "; all are in zone c; all are connected to node n2"},
		"a zone with healthy ones": {count: 12, node: "n1", zone: "a", build: current, want: "; all are in zone a"},
		"a coincidence":            {count: 3, node: "n1", zone: "a", build: current},
		"no zone":                  {count: 12, node: "n1", build: current},
		"one proxy":                {count: 1, node: "n2", zone: "c", build: old},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPopulation(t)
			p.arrive("a", 3, "a", current)
			p.arrive("b", 3, "b", current)
			p.depart(p.arrive("disconnected", 3, "c", old)...)
			p.nodeID = c.node
			p.reportOverdue(fsmpb.ProxySync_PENDING, p.arrive("silent", c.count, c.zone, c.build)...)
			status := decoded[wire.Status](p.get(problemsPath+"?ignore=ProxiesLost"), 200)
			if len(status.Problems) != 1 || !strings.HasSuffix(status.Problems[0].Cause, "1m30s"+c.want) {
				t.Errorf("got %+v, want a cause that ends with %q", status.Problems, c.want)
			}
		})
	}
}
