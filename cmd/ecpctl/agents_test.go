package main

import (
	"crypto/sha256"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func TestJoinTokensAndAgents(t *testing.T) {
	t.Parallel()
	s, l := startAPI(t, "")
	ecpctl(t, s, "", "join-tokens", "create", "k").exits(cli.ExitUsage).complains("--fleet")
	ecpctl(t, s, "", "join-tokens", "create", "k", "--fleet", "edge", "--uses", "0").exits(cli.ExitUsage)
	ecpctl(t, s, "", "join-tokens", "create", "k", "--fleet", "edge", "--xds", "cp").exits(cli.ExitFailed).complains("HOST:PORT")
	out := ecpctl(t, s, "", "join-tokens", "create", "k", "--fleet", "edge", "--uses", "2", "--xds", "a:1, b:2").
		exits(cli.ExitDone).complains("fleet edge created", "2 machines", "a:1, b:2", "ecp-agent join").out
	token, err := agentapi.ParseJoinToken(out)
	if err != nil || out != token.Encode()+"\n" {
		t.Fatalf("standard output is not just the token: %q: %v", out, err)
	}
	hash := sha256.Sum256(token.Secret)
	for _, c := range []*fsmpb.Command{
		{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{TokenHash: hash[:], Id: "edge-1", KeyHash: hash[:], Enrolment: "e"}}},
		{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{Node: "cp-0", Reports: []*fsmpb.ProxyReport{{
			Tenant: "default", Id: "edge-1",
			Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge", Protocol: "delta"}},
		}}}}},
	} {
		if r, err := l.Propose(t.Context(), c); err != nil || r.Code != "" {
			t.Fatal(r, err)
		}
	}
	ecpctl(t, s, "", "agents", "list").exits(cli.ExitDone).prints("edge-1", "offline", "connected")
	l.mu.Lock()
	l.agents = []*fsmpb.AgentReport{{
		Tenant: "default", Proxy: "edge-1", Enrolment: "e", At: time.Now().UnixNano(), Instance: "1", EnvoyVersion: "1.40.2",
		Facts: []byte(`{"envoy": {"state": "live", "memory_bytes": 52428800, "clusters": [{"name": "web", "healthy": 1, "total": 2}],
			"unhealthy_hosts": [{"cluster": "web", "address": "10.0.0.2:80"}]},
			"problems": ["the disk is full"], "last_exit": {"signal": "SIGSEGV", "log": ["\u001b[2Jbacktrace"]}}`),
	}}
	l.mu.Unlock()
	for _, args := range [][]string{{"proxies", "edge-1"}, {"agents", "get", "edge-1"}} {
		r := ecpctl(t, s, "", args...).exits(cli.ExitDone).
			prints("online", "1.40.2", "50 MiB", "1/2", "10.0.0.2:80", "the disk is full", "signal SIGSEGV", "backtrace")
		if strings.Contains(r.out, "\x1b") {
			t.Errorf("a log line controls the terminal: %q", r.out)
		}
	}
	ecpctl(t, s, "", "agents", "remove", "edge-1", "-m", "stolen").exits(cli.ExitDone).prints("agent edge-1 removed")
	ecpctl(t, s, "", "agents", "remove", "edge-1").exits(cli.ExitFailed).complains("agent_not_found")

	ecpctl(t, s, "", "join-tokens", "create", "k", "--fleet", "mesh").exits(cli.ExitDone)
	ecpctl(t, s, "", "join-tokens", "list").exits(cli.ExitDone).prints("1/2", "mesh")
	ecpctl(t, s, "", "join-tokens", "revoke", "k").exits(cli.ExitUsage).complains("edge, mesh")
	ecpctl(t, s, "", "join-tokens", "revoke", "k", "--fleet", "mesh").exits(cli.ExitDone)
	ecpctl(t, s, "", "join-tokens", "revoke", token.Encode(), "--fleet", "edge").exits(cli.ExitUsage).complains("not the token")
	ecpctl(t, s, "", "join-tokens", "revoke", "k").exits(cli.ExitDone).prints("of fleet edge")
	ecpctl(t, s, "", "join-tokens", "revoke", "k").exits(cli.ExitFailed).complains("no join token")
}
