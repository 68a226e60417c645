package agentstatus

import (
	"errors"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// An agent reports twice within seconds when Envoy starts, and the second report may go to another node.
func TestRecentReportMayBeSuperseded(t *testing.T) {
	now := time.Now()
	reported := now.Add(-10 * time.Second)
	restarting := &fsmpb.UpgradeReport{OrderState: string(agentapi.OrderRunning)}
	for state, c := range map[string]struct {
		report *fsmpb.AgentReport
		want   bool
	}{
		"running":      {&fsmpb.AgentReport{Instance: "1", EnvoyVersion: "1.40.2"}, false},
		"stopped":      {&fsmpb.AgentReport{Health: agentapi.HealthStopped}, false},
		"not running":  {&fsmpb.AgentReport{}, true},
		"starting":     {&fsmpb.AgentReport{Instance: "1"}, true},
		"unresponsive": {&fsmpb.AgentReport{Instance: "1", EnvoyVersion: "1.40.2", Unresponsive: true}, true},
		"restarting":   {&fsmpb.AgentReport{Instance: "1", EnvoyVersion: "1.40.2", Upgrade: restarting}, true},
	} {
		c.report.Proxy = "a"
		c.report.At = reported.UnixNano()
		pending := func(nodeStarted time.Time, failed map[string]error) bool {
			agents := &fsmpb.AgentsAnswer{Since: nodeStarted.UnixNano(), Agents: []*fsmpb.AgentReport{c.report}}
			answers := []*fsmpb.Answer{{Answer: &fsmpb.Answer_Agents{Agents: agents}}}
			return Merge(answers, failed).Pending(&fsmpb.Agent{Id: "a"}, now)
		}
		if got := pending(now.Add(-time.Hour), map[string]error{"n2": errors.New("down")}); got != c.want {
			t.Errorf("%s, with a stopped node: pending is %t", state, got)
		}
		if got := pending(reported.Add(time.Second), nil); got != c.want {
			t.Errorf("%s, before a node restarted: pending is %t", state, got)
		}
		if pending(reported.Add(-time.Second), nil) {
			t.Errorf("%s, after a node restarted: the report is pending", state)
		}
	}
}
