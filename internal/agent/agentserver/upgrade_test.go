package agentserver

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func TestOrdersGoToTheCurrentWave(t *testing.T) {
	n := startNode(t)
	clients := []*agentapi.Client{n.enrol("edge", "a"), n.enrol("edge", "b"), n.enrol("edge", "c")}
	start := &fsmpb.StartUpgrade{Tenant: "default", Fleet: "edge", Order: "o1", Version: "1.40.2", Batch: 1, BakeMs: 5000}
	for record := range n.State().Access().AllAgents() {
		start.Machines = append(start.Machines, &fsmpb.MachineReadiness{Enrolment: record.Enrolment, Running: "1.39.3"})
	}
	n.do(&fsmpb.Command{Op: &fsmpb.Command_StartUpgrade{StartUpgrade: start}})
	request := agentapi.SyncRequest{Facts: agentapi.Facts{
		Orders: true, InstalledEnvoyVersion: "1.40.2", LastExit: &agentapi.Exit{EnvoyVersion: "1.39.3", AgeSeconds: 3600},
		Order: &agentapi.OrderResult{ID: "o0", State: agentapi.OrderFailed, Detail: "\x1b" + strings.Repeat("x", 1000)},
	}}
	for i, c := range clients {
		got := must(c.Sync(t.Context(), request))
		want := agentapi.Order{ID: "o1", Upgrade: "o1", Version: "1.40.2", Bake: 5 * time.Second}
		if (got.Order != nil && *got.Order == want) != (i == 0) || (got.NextSyncSeconds == 3) != (i < 2) {
			t.Errorf("wave %d has the order %+v, and syncs in %d seconds", i+1, got.Order, got.NextSyncSeconds)
		}
	}
	got := n.server.Answer(&fsmpb.AgentsQuery{Brief: true}).Agents[0].Upgrade
	if !got.GetOrders() || got.InstalledVersion != "1.40.2" || got.Order != "o0" || got.OrderState != "failed" ||
		got.OrderDetail != strings.Repeat("x", agentapi.MaxOrderDetail-1) ||
		got.CrashedVersion != "1.39.3" || time.Since(time.Unix(0, got.CrashedAt)) < time.Hour {
		t.Errorf("the report is %v", got)
	}
}
