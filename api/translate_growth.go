package api

import (
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// excuseGrowth keeps the output of a newer translator from causing would_grow. It forces a translated
// command that would pass all guards if the fleet had been retranslated before. That needs no feature
// level, so it works before an upgrade is finalized. The command applies only to the revision in st.
func (ch *changeRequest) excuseGrowth(c *call, st *fsm.State) error {
	to := ch.command
	if ch.excused { // for an earlier revision
		to.Force = false
		ch.excused = false
	}
	hasDrift := ch.plan != nil && len(ch.plan.Drift) > 0
	if to.Force || !hasDrift {
		return nil
	}
	simulate := func(before *fsm.State, change *fsmpb.ChangeFleet) (*fsm.State, error) {
		change.Tenant, change.Fleet = to.Tenant, to.Fleet
		change.Translated = true
		after, _, err := c.simulate(before, &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: change}})
		return after, err
	}
	change := &fsmpb.ChangeFleet{Upsert: to.Upsert, Delete: to.Delete}
	if _, err := simulate(st, change); fsm.CodeOf(err) != fsm.CodeWouldGrow {
		return nil
	}
	retranslated, err := simulate(st, &fsmpb.ChangeFleet{Upsert: withOtherHashes(ch.plan.Drift), Force: true, Strategy: to.Strategy})
	if err != nil {
		return err
	}
	switch _, err := simulate(retranslated, change); fsm.CodeOf(err) {
	case fsm.CodeWouldGrow: // the write reports it
	case fsm.CodeWouldShrink, fsm.CodeRejectedBefore:
		return err
	default:
		to.Force = true
		ch.excused = true
	}
	return nil
}

// withOtherHashes returns copies that a change still has to update, so that rejected_before recognizes it.
// It does not if the translator adds resources, because those then count as updated.
func withOtherHashes(resources []*fsmpb.Resource) []*fsmpb.Resource {
	copies := make([]*fsmpb.Resource, len(resources))
	for i, res := range resources {
		copies[i] = proto.CloneOf(res)
		copies[i].Hash = fsm.ResourceHash(res.GetHash(), nil, 0)
	}
	return copies
}
