package api_test

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestDrainAgents(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, withEnrolment)
	as := func(role, fleet string) []string {
		return []string{"Authorization", mint(t, role, "default", role, func(c *api.Claims) { c.Fleet = fleet })}
	}
	root, operator := []string{"Authorization", mint(t, "root", "", "admin")}, as("operator", "edge")
	token := decoded[wire.JoinTokenCreated](r.put(joinTokenPath+"k?create=true", `{"uses":3}`, root...), 201).Token
	for n, id := range []string{"a", "b", "old"} {
		r.join(token, id)
		if id != "old" {
			connect(t, r.node.ledger, "default", "edge", id, "10.0.0.1:1", uint64(n+1))
		}
	}
	bReports := func(health string, age time.Duration) {
		now := time.Now()
		reports := []*fsmpb.AgentReport{
			{Proxy: "a", At: now.UnixNano(), Health: "serving", Facts: []byte(`{"health": {"address": ":8081"}}`)},
			{Proxy: "b", At: now.Add(-age).UnixNano(), Health: health},
			{Proxy: "old", At: now.UnixNano(), Facts: []byte(`{}`)},
		}
		for _, x := range reports {
			x.Tenant, x.Enrolment, x.Instance = "default", "of "+x.Proxy, "1"
		}
		r.node.set(func(n *node) {
			n.gather = func(*fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
				return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Agents{Agents: &fsmpb.AgentsAnswer{Agents: reports}}}}, nil
			}
		})
	}

	bReports("starting", 0)
	r.post(agentsPath+"/a/drain", "", as("operator", "mesh")...).refused(wire.CodeAgentNotFound)
	r.post(agentsPath+"/a/drain", "", as("viewer", "edge")...).refused(wire.CodeForbidden)
	r.post(agentsPath+"/a/drain", "", operator...).refused(wire.CodeLastMachine)
	if p := r.post(agentsPath+"/old/drain", "", operator...).refused(wire.CodeMachinesNotReady); !strings.Contains(p.Detail, "upgrade") {
		t.Errorf("no remedy: %s", p.Detail)
	}

	bReports("starting", time.Hour)
	if b := decoded[wire.Agent](r.get(agentsPath+"/b", operator...), 200); b.Health != "" {
		t.Errorf("an offline agent has the health %q", b.Health)
	}
	a := decoded[wire.Agent](r.post(agentsPath+"/a/drain?message=kernel", "", operator...), 200)
	if a.Drain == nil || a.Drain.Message != "kernel" || a.Drain.By != "operator" || a.Health != "serving" || a.Facts.Health.Address != ":8081" {
		t.Errorf("the drained agent is %+v", a)
	}
	r.post(agentsPath+"/b/drain", "", operator...).refused(wire.CodeLastMachine)
	r.post(agentsPath+"/b/drain?force=true", "", operator...).is(200)
	if a := decoded[wire.Agent](r.delete(agentsPath+"/a/drain", operator...), 200); a.Drain != nil {
		t.Errorf("the agent is still drained: %+v", a.Drain)
	}
	history := string(r.get("/api/v1/tenants/default/history?kind=agent_drained", root...).is(200).raw)
	if strings.Count(history, `"drained":true`) != 2 || !strings.Contains(history, `"drained":false`) {
		t.Errorf("the history is %s", history)
	}
}
