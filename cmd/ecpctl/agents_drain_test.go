package main

import (
	"crypto/sha256"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func TestDrainAgent(t *testing.T) {
	t.Parallel()
	s, l := startAPI(t, "")
	token, err := agentapi.ParseJoinToken(ecpctl(t, s, "", "join-tokens", "create", "k", "--fleet", "edge").exits(cli.ExitDone).out)
	if err != nil {
		t.Fatal(err)
	}
	hash := sha256.Sum256(token.Secret)
	join := &fsmpb.JoinAgent{TokenHash: hash[:], Id: "edge-1", KeyHash: hash[:], Enrolment: "e"}
	if r, err := l.Propose(t.Context(), &fsmpb.Command{Op: &fsmpb.Command_JoinAgent{JoinAgent: join}}); err != nil || r.Code != "" {
		t.Fatal(r, err)
	}
	reports := func(health, facts string) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.agents = []*fsmpb.AgentReport{{
			Tenant: "default", Proxy: "edge-1", Enrolment: "e", At: time.Now().UnixNano(), Instance: "1", Health: health, Facts: []byte(facts),
		}}
	}
	drain := func(flags ...string) []string {
		return append([]string{"agents", "drain", "edge-1", "-m", "kernel"}, flags...)
	}
	undrain := []string{"agents", "undrain", "edge-1", "--wait=1ms"}

	ecpctl(t, s, "", "agents", "drain", "edge-1").exits(cli.ExitUsage).complains("-m")
	ecpctl(t, s, "", drain("--wait", "5m")...).exits(cli.ExitUsage).complains("--wait=5m")
	ecpctl(t, s, "", drain()...).exits(cli.ExitFailed).complains("last_machine", "--force")
	ecpctl(t, s, "", drain("--force")...).exits(cli.ExitDone).prints("not drained yet", "offline").complains("agents undrain edge-1")
	ecpctl(t, s, "", "agents", "list").exits(cli.ExitDone).prints("drain pending").complains("kernel")

	reports("", `{}`)
	ecpctl(t, s, "", drain()...).exits(cli.ExitFailed).complains("machines_not_ready", "too old")
	ecpctl(t, s, "", drain("--force", "--wait")...).exits(cli.ExitFailed).complains("too old")
	reports("draining", `{"envoy": {}, "health": {"in_flight": 3}}`)
	ecpctl(t, s, "", drain("--wait=1ms")...).exits(cli.ExitWait).complains("no health URL", "connections (3)")
	reports("drained", `{"health": {"address": ":8081"}}`)
	ecpctl(t, s, "", drain("--wait")...).exits(cli.ExitDone).prints("edge-1 is drained")
	ecpctl(t, s, "", "agents", "get", "edge-1").exits(cli.ExitDone).prints("drained, at :8081", "kernel")

	ecpctl(t, s, "", undrain...).exits(cli.ExitWait).complains("next sync")
	reports("serving", `{"health": {}}`)
	ecpctl(t, s, "", undrain...).exits(cli.ExitDone).prints("edge-1 is serving")

	reports(agentapi.HealthStopped, `{"health": {}}`)
	ecpctl(t, s, "", drain("--force", "--wait=1ms")...).exits(cli.ExitDone).prints("edge-1 is drained")
	ecpctl(t, s, "", undrain...).exits(cli.ExitWait).complains("offline")
}
