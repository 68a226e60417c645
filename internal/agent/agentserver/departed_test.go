package agentserver

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func TestDepartedMachineIsReplaced(t *testing.T) {
	n := startNode(t)
	ephemeral := func(k *fsmpb.PutJoinToken) { k.Ephemeral = true }
	n.locked(func() { n.behind = 10 * time.Minute })
	request := agentapi.JoinRequest{Secret: n.token("edge", 9, ephemeral), DefaultID: "edge-1"}
	old, successor := n.client(newKey()), n.client(newKey())
	enrolment := must(old.Join(t.Context(), request)).Identity.Enrolment
	n.locked(func() { n.behind = 0 })

	// refused returns the error of a join while the nodes respond as given.
	refused := func(c *agentapi.Client, r agentapi.JoinRequest, a *fsmpb.AgentsAnswer, down string) *agentapi.Error {
		t.Helper()
		n.locked(func() {
			n.answers, n.failed = []*fsmpb.Answer{{Answer: &fsmpb.Answer_Agents{Agents: a}}}, nil
			if down != "" {
				n.failed = map[string]error{down: errors.New("no response")}
			}
		})
		e, _ := errors.AsType[*agentapi.Error](second(c.Join(t.Context(), r)))
		if e == nil || e.Code != agentapi.CodeIDTaken {
			t.Fatalf("got %v, want id_taken", e)
		}
		return e
	}
	synced := func(ago time.Duration) *fsmpb.AgentsAnswer {
		return &fsmpb.AgentsAnswer{Agents: []*fsmpb.AgentReport{
			{Tenant: "default", Proxy: "edge-1", Enrolment: enrolment, At: time.Now().Add(-ago).UnixNano()},
		}}
	}
	if e := refused(successor, request, synced(time.Minute), ""); e.HolderSilentSeconds < 60 ||
		e.HolderSilentSeconds >= 120 || !strings.Contains(e.Message, "seconds at the earliest") {
		t.Errorf("after a recent sync: %+v", *e)
	}
	if e := refused(successor, request, n.server.Answer(nil), ""); e.HolderSilentSeconds < 600 {
		t.Errorf("after a node has started: %+v", *e)
	}
	silent := synced(fsm.DepartedAfter)
	if e := refused(successor, request, silent, "cp-2"); e.HolderSilentSeconds == 0 || !strings.Contains(e.Message, "cp-2") {
		t.Errorf("while a node does not respond: %+v", *e)
	}
	silent.LostNodes = []string{"cp-2"}
	for c, secret := range map[*agentapi.Client][]byte{
		n.client(newKey()): n.token("edge", 1), n.client(newKey()): n.token("mesh", 1, ephemeral),
		n.enrol("edge", "edge-2"): request.Secret,
	} {
		if e := refused(c, agentapi.JoinRequest{Secret: secret, ID: "edge-1"}, silent, "cp-2"); e.HolderSilentSeconds != 0 {
			t.Errorf("a machine is told to wait in vain: %+v", *e)
		}
	}
	n.wantCounts(2, 3)

	must(successor.Join(t.Context(), request))
	wantCode(t, second(old.Sync(t.Context(), agentapi.SyncRequest{})), agentapi.CodeNotEnrolled)
	if e := refused(old, request, silent, ""); e.HolderSilentSeconds >= 120 {
		t.Errorf("after a recent join: %+v", *e)
	}
}
