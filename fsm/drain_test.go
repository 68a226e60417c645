package fsm_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// drainAgent drains a machine whose enrolment ID is its proxy ID.
func drainAgent(id string, options ...func(*fsmpb.DrainAgent)) *fsmpb.Command {
	c := &fsmpb.DrainAgent{Tenant: "default", Id: id, Enrolment: id}
	for _, option := range options {
		option(c)
	}
	return &fsmpb.Command{Op: &fsmpb.Command_DrainAgent{DrainAgent: c}}
}

func undoDrain(c *fsmpb.DrainAgent)  { c.Undo = true }
func forceDrain(c *fsmpb.DrainAgent) { c.Force = true }

func TestDrainAgent(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.ok(putJoinToken("k", "edge", 3))
	for _, id := range []string{"a", "b", "never-connected"} {
		m.ok(joinAgent("k", id, id))
	}
	m.connectWith("a", "edge", 1, "a", "a")
	m.connectWith("b", "edge", 2, "b", "b")
	notServing := func(id string) func(*fsmpb.DrainAgent) {
		return func(c *fsmpb.DrainAgent) { c.NotServing = []string{"z", id} }
	}
	because := func(why string) func(*fsmpb.DrainAgent) { return func(c *fsmpb.DrainAgent) { c.Message = why } }

	m.refused(fsm.CodeAgentNotFound, drainAgent("c"))
	m.refused(fsm.CodeAgentNotFound, drainAgent("a", func(c *fsmpb.DrainAgent) { c.Enrolment = "former" }))
	m.refused(fsm.CodeInvalid, drainAgent("a", because(strings.Repeat("x", 257))))
	m.refused(fsm.CodeLastMachine, drainAgent("a", notServing("b")))
	if m.ok(drainAgent("a", because("kernel"))); kinds(m.events) != "agent_drained;" {
		t.Errorf("the events are %s", kinds(m.events))
	}
	if r := m.ok(drainAgent("a", because("again"))); !r.Unchanged || r.Agent.Drain.GetMessage() != "kernel" {
		t.Errorf("repeating the command gives %v", r)
	}
	m.refused(fsm.CodeLastMachine, drainAgent("b"))
	for _, option := range []func(*fsmpb.DrainAgent){forceDrain, notServing("b")} {
		m.ok(drainAgent("b", option))
		if r := m.ok(drainAgent("b", undoDrain)); r.Unchanged || r.Agent.Drain != nil {
			t.Errorf("undoing the drain gives %v", r)
		}
	}
	wantCounted(t, m.state)
	if a, _ := m.reread(m.state).Access().Agent("default", "a"); a.Drain == nil {
		t.Error("a snapshot loses the drain")
	}
	founded(t, fsm.LevelOperations-1).refused(fsm.CodeInvalid, drainAgent("a"))
}

func TestDrainWorksWhileTheOutboxIsFull(t *testing.T) {
	t.Parallel()
	m := withAgents(t, "a", "b")
	m.ok(archive(&fsmpb.ArchiveSettings{Enabled: true, MaxOutboxBytes: 4000}))
	for i := 0; m.state.OutboxBytes() < 4000; i++ {
		m.ok(putEndpoints("web", strconv.Itoa(i)))
	}
	m.refused(fsm.CodeOutboxFull, putTenant("acme"))
	m.ok(drainAgent("a"))
	m.ok(drainAgent("a", undoDrain))
}

func TestDrainedProxyIsTheLastChoiceAsCanary(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.change("2")
	id := m.proxiesFor(2)[0]
	m.spread()
	m.bake()
	m.ok(putJoinToken("k", "edge", 1))
	m.ok(joinAgent("k", id, id))
	m.ok(drainAgent(id))
	if m.change("3"); m.proxiesFor(3)[0] == id {
		t.Errorf("%s is still the canary", id)
	}
}
