package api_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestStaleReadsAreMarked(t *testing.T) {
	t.Parallel()
	var stale atomic.Bool
	r := newRig(t, func(_ *rig, _ *api.Config, d *api.Deps) { d.Stale = stale.Load }).withFleet()
	for _, want := range []string{"", "true"} {
		stale.Store(want != "")
		for _, path := range []string{fleetPath, fleetPath + "/status", snapshotPath} {
			if got := r.get(path).is(200).header.Get(wire.HeaderStale); got != want {
				t.Errorf("%s is marked with %q, want %q", path, got, want)
			}
		}
	}
	if r.get(fleetPath+"?consistency=strong").is(200).header.Get(wire.HeaderStale) != "" {
		t.Error("a strong read is marked")
	}
}

func TestLostAgentReportsArePending(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnrolment)
	r.join(decoded[wire.JoinTokenCreated](r.put(joinTokenPath+"k?create=true", ""), 201).Token, "a")
	down, recent := map[string]error{"n2": errors.New("down")}, time.Now().Add(time.Hour) // even on a slow machine
	report := func(at time.Time) []*fsmpb.AgentReport {
		return []*fsmpb.AgentReport{{Tenant: "default", Proxy: "a", Enrolment: "of a", At: at.UnixNano()}}
	}
	for name, c := range map[string]struct {
		answer *fsmpb.AgentsAnswer
		failed map[string]error
		want   bool
	}{
		"offline":        {&fsmpb.AgentsAnswer{}, nil, false},
		"stopped node":   {&fsmpb.AgentsAnswer{}, down, true},
		"restarted node": {&fsmpb.AgentsAnswer{Since: recent.UnixNano()}, nil, true},
		"long lost node": {&fsmpb.AgentsAnswer{LostNodes: []string{"n2"}}, down, false},
		"earlier report": {&fsmpb.AgentsAnswer{Agents: report(time.Now().Add(-time.Minute))}, down, true},
		"recent report":  {&fsmpb.AgentsAnswer{Agents: report(recent)}, down, false},
	} {
		r.node.set(func(n *node) {
			n.gather = func(*fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
				return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Agents{Agents: c.answer}}}, c.failed
			}
		})
		if got := decoded[partialList[wire.Agent]](r.get(agentsPath), 200).Items[0].ReportPending; got != c.want {
			t.Errorf("%s: report_pending is %t", name, got)
		}
	}
}

// A load balancer chooses a node only for a new connection.
func TestClientLeavesAStaleNodeBehindOneAddress(t *testing.T) {
	t.Parallel()
	stale := newRig(t, func(_ *rig, _ *api.Config, d *api.Deps) { d.Stale = func() bool { return true } }).withFleet()
	current := newRig(t).withFleet()
	current.change(cluster("web", ""))
	for _, http2 := range []bool{false, true} {
		var first atomic.Value
		balancer := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			first.CompareAndSwap(nil, r.RemoteAddr)
			if first.Load() == r.RemoteAddr {
				stale.server.Handler().ServeHTTP(w, r)
			} else {
				current.server.Handler().ServeHTTP(w, r)
			}
		}))
		balancer.EnableHTTP2 = http2
		balancer.StartTLS()
		t.Cleanup(balancer.Close)
		c, err := client.New(client.Options{
			Servers: []string{balancer.URL}, Transport: balancer.Client().Transport,
			OnStale: func(string) { t.Errorf("HTTP/2 %t: a stale response was accepted", http2) },
		})
		if err != nil {
			t.Fatal(err)
		}
		if f, err := c.GetFleet(t.Context(), "edge"); err != nil || f.Revision != 1 {
			t.Errorf("HTTP/2 %t: got %+v, %v", http2, f, err)
		}
	}
}

// A node that is cut off cannot record that its streams have ended.
func TestProxyThatLeftASilentNode(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	r.change(cluster("web", ""))
	const peer = "10.0.0.1:1"
	for _, n := range []uint64{1, 2} {
		report(t, r.ledger, n, &fsmpb.ProxyReport{Tenant: "default", Id: "p", Stream: n, Report: &fsmpb.ProxyReport_Connected_{
			Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge", Peer: peer, Protocol: "delta", Aggregated: true},
		}})
	}
	for reported, moved := range map[uint64]bool{1: false, 2: true} {
		r.node.answers(streams(stream("p", peer, reported, 1)))
		if got := decoded[wire.Proxy](r.get(proxiesPath+"/p"), 200); got.DuplicateID == moved || (got.Sync == wire.SyncSynced) != moved {
			t.Errorf("with a report of stream %d: %+v", reported, got)
		}
	}
}
