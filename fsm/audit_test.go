package fsm_test

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// recordedApprovals returns the approvals in the events of the last command.
func (m *machine) recordedApprovals() (approvals []fsmpb.Approval) {
	for _, ev := range m.events {
		approvals = append(approvals, ev.GetRolloutMoved().GetApproval(), ev.GetRevisionCreated().GetApproval())
	}
	return slices.DeleteFunc(approvals, func(a fsmpb.Approval) bool { return a == fsmpb.Approval_APPROVAL_UNSPECIFIED })
}

func TestEventsRecordApprovals(t *testing.T) {
	t.Parallel()
	given, skipped := []fsmpb.Approval{fsmpb.Approval_GIVEN}, []fsmpb.Approval{fsmpb.Approval_SKIPPED}
	write := func(body string, steps ...*fsmpb.StrategyStep) func(*rolling) {
		return func(m *rolling) {
			c := change("edge", resource(fsm.TypeListener, "l", body))
			if steps != nil {
				c.GetChangeFleet().Strategy = &fsmpb.Strategy{Steps: steps}
			}
			m.ok(c)
		}
	}
	operate := func(action fsmpb.ControlRollout_Action) func(*rolling) {
		return func(m *rolling) { m.ok(control("edge", action)) }
	}
	await := func(m *rolling) {
		m.ok(verdict("edge", m.rollout().To, m.rollout().Step, fsmpb.RolloutVerdict_PAUSE))
	}
	promote, promoteFull := operate(fsmpb.ControlRollout_PROMOTE), operate(fsmpb.ControlRollout_PROMOTE_FULL)
	all, approvedAll := &fsmpb.StrategyStep{Percent: 100}, &fsmpb.StrategyStep{Proxies: 5, Approval: true}
	ap, us := approvedRegion("ap"), approvedRegion("us")
	type steps = []*fsmpb.StrategyStep
	type commands = []func(*rolling)

	for name, c := range map[string]struct {
		fleet    steps
		commands commands
		want     []fsmpb.Approval // of the last command
	}{
		"a write that will wait":      {steps{ap}, commands{write("2")}, nil},
		"a promotion":                 {steps{ap}, commands{write("2"), await, promote}, given},
		"an early promotion":          {steps{ap}, commands{write("2"), promote}, given},
		"a promotion of another step": {steps{{Selector: "region=us"}, ap}, commands{write("2"), await, promote}, nil},
		"a resume":                    {steps{ap}, commands{write("2"), await, operate(fsmpb.ControlRollout_RESUME)}, nil},
		"the move after an approval":  {steps{ap, us}, commands{write("2"), await, promote, await}, nil},
		"the last step":               {nil, commands{write("2", approvedAll, all), await, promote}, given},
		"a full promotion":            {steps{ap}, commands{write("2"), await, promoteFull}, given},
		"an early full promotion":     {steps{ap}, commands{write("2"), promoteFull}, skipped},
		"a later approval":            {steps{ap, us}, commands{write("2"), await, promoteFull}, skipped},
		"another strategy":            {steps{ap}, commands{write("2", all)}, skipped},
		"another approval":            {steps{ap}, commands{write("2", approvedAll, all)}, skipped},
		"a stricter strategy":         {steps{ap}, commands{write("2", us, ap, all)}, nil},
		"a fleet without approvals":   {nil, commands{write("2", all)}, nil},
		"a superseding write":         {nil, commands{write("2", ap, all), await, write("3")}, skipped},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for level, want := range map[uint32][]fsmpb.Approval{fsm.LevelExperiments: nil, fsm.LevelRevocations: c.want} {
				m := inRegions(t, level, []string{"ap-1", "us-1"}, c.fleet...)
				for _, command := range c.commands {
					command(m)
				}
				if got := m.recordedApprovals(); !slices.Equal(got, want) {
					t.Errorf("at level %d, the events have %v, want %v", level, got, want)
				}
			}
		})
	}
}

func TestSkippingTheStableRevisionIsAnEvent(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint32]int{fsm.LevelExperiments: 0, fsm.LevelRevocations: 1} {
		m := inRegions(t, level, nil)
		m.change("2")
		m.ok(control("edge", fsmpb.ControlRollout_PROMOTE_FULL))
		if !m.rollout().SkipsStable || len(m.events) != want {
			t.Errorf("at level %d, the events are %v for %v", level, m.events, m.rollout())
		}
	}
}

func TestEventsRecordThePreviousGrant(t *testing.T) {
	t.Parallel()
	viewer := &fsmpb.Grant{Role: fsmpb.Grant_VIEWER, Tenant: "default"}
	admin := &fsmpb.Grant{Role: fsmpb.Grant_ADMIN, Tenant: "default", Fleet: "edge"}
	for _, level := range []uint32{fsm.LevelExperiments, fsm.LevelRevocations} {
		m := founded(t, level)
		for _, c := range []struct {
			command *fsmpb.Command
			want    *fsmpb.PreviousGrant
		}{
			{putBinding("b", "bob", viewer.Role, "default", ""), nil},
			{putBinding("b", "eve", admin.Role, "default", "edge"), &fsmpb.PreviousGrant{Grant: viewer, Subject: "bob"}},
			{deleteBinding("b"), &fsmpb.PreviousGrant{Grant: admin, Subject: "eve"}},
			{putToken("ci", 0, "default"), nil},
			{putToken("ci", 0, "default"), &fsmpb.PreviousGrant{Grant: viewer}},
			{revokeToken("ci"), &fsmpb.PreviousGrant{Grant: viewer}},
		} {
			m.ok(c.command)
			ev := m.events[0]
			var got *fsmpb.PreviousGrant
			for _, previous := range []*fsmpb.PreviousGrant{
				ev.GetBindingPut().GetPrevious(), ev.GetBindingDeleted().GetPrevious(),
				ev.GetTokenPut().GetPrevious(), ev.GetTokenRevoked().GetPrevious(),
			} {
				if previous != nil {
					got = previous
				}
			}
			if level < fsm.LevelRevocations {
				c.want = nil
			}
			// An event with a tenant would reach that tenant's viewers.
			if !proto.Equal(got, c.want) || ev.Tenant != "" {
				t.Errorf("at level %d, the event is %v, want the previous grant %v", level, ev, c.want)
			}
		}
	}
}
