package agentserver

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func TestFactsStayInMemory(t *testing.T) {
	n := startNode(t)
	c, other := n.enrol("edge", "edge-1"), n.enrol("edge", "edge-2")
	expiry := time.Now().Add(time.Hour)
	report := agentapi.SyncRequest{Instance: "a", Facts: agentapi.Facts{
		CertificateExpiry: expiry, Envoy: &agentapi.Envoy{Version: "1.40\x1b", MemoryBytes: 7},
	}}
	for range 3 {
		must(c.Sync(t.Context(), report))
		must(other.Sync(t.Context(), report))
	}
	n.wantCounts(2, 0) // the joins

	got := n.server.Answer(&fsmpb.AgentsQuery{Tenant: "default", Proxies: []string{"edge-1"}}).Agents
	var facts agentapi.Facts
	if len(got) != 1 || json.Unmarshal(got[0].Facts, &facts) != nil || facts.Envoy.MemoryBytes != 7 ||
		got[0].EnvoyVersion != "1.40" || got[0].Instance != "a" || got[0].CertificateNotAfter != expiry.UnixNano() {
		t.Errorf("reports: %v", got)
	}
	if got := n.server.Answer(&fsmpb.AgentsQuery{Brief: true}).Agents; len(got) != 2 || got[0].Facts != nil {
		t.Errorf("brief reports: %v", got)
	}
	if got := n.server.Answer(&fsmpb.AgentsQuery{Tenant: "other"}).Agents; len(got) > 0 {
		t.Errorf("reports of another tenant: %v", got)
	}
}

func TestCrashLoopsAreWrittenOnce(t *testing.T) {
	n := startNode(t)
	c := n.enrol("edge", "edge-1")
	crash := func(instance string) {
		must(c.Sync(t.Context(), agentapi.SyncRequest{Facts: agentapi.Facts{
			LastExit: &agentapi.Exit{Instance: instance, Signal: "SIGSEGV", AgeSeconds: 3600},
		}}))
	}
	n.locked(func() { n.noQuorum = true })
	crash("a")
	n.locked(func() { n.noQuorum = false })
	for _, instance := range []string{"a", "a", "b", "c"} {
		crash(instance)
	}
	n.wantCounts(2, 0)
	record, _ := n.State().Access().Agent("default", "edge-1")
	if got := record.Crash; got.GetSignal() != "SIGSEGV" || time.Since(time.Unix(0, got.GetAt())) < time.Hour {
		t.Errorf("recorded %v", got)
	}
}

func TestStallsAreWrittenOnlyIfTheyMatter(t *testing.T) {
	n := startNode(t)
	n.locked(func() { n.behind = time.Minute })
	c := n.newFleet()
	n.stabilize("edge")
	n.configure("edge", "loops")
	n.locked(func() { n.behind = 0 })
	report := func(want uint64, stalls ...agentapi.Stall) {
		t.Helper()
		before := n.State().Index()
		for _, stall := range stalls {
			must(c.Sync(t.Context(), agentapi.SyncRequest{Facts: agentapi.Facts{Stall: &stall}}))
		}
		if got := n.State().Index() - before; got != want {
			t.Errorf("%d writes for %v, want %d", got, stalls, want)
		}
	}
	report(0, agentapi.Stall{}, agentapi.Stall{AgeMillis: 3_600_000, Killed: true})
	report(1, agentapi.Stall{AgeMillis: 20_000})
	killed := agentapi.Stall{AgeMillis: 50_000, Killed: true}
	report(1, killed, killed)
	if r, _ := n.State().Rollout("default", "edge", 0); r.State != fsmpb.Rollout_DEGRADED {
		t.Errorf("got %v", r)
	}
}

func TestStandbyChangesAreAnnounced(t *testing.T) {
	n := startNode(t)
	c := n.enrol("edge", "edge-1")
	// The previous node's clock was ahead.
	n.server.AcceptStandby(&fsmpb.StandbyQuery{Tenant: "default", Proxy: "edge-1", At: time.Now().Add(time.Hour).UnixNano()})
	for _, standby := range [][]string{{"new"}, {"new"}, {"old"}, nil, nil} {
		must(c.Sync(t.Context(), agentapi.SyncRequest{Standby: standby}))
	}
	n.wantCounts(1, 3)
	if n.server.AcceptStandby(&fsmpb.StandbyQuery{Tenant: "default", Proxy: "edge-1", At: 1}) {
		t.Error("a late announcement was accepted")
	}
}
