package api_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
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
		if got := decoded[wire.List[wire.Agent]](r.get(agentsPath), 200).Items[0].ReportPending; got != c.want {
			t.Errorf("%s: report_pending is %t", name, got)
		}
	}
}
