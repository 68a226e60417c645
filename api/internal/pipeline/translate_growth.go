package pipeline

import (
	"fmt"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// unlimitedBudget is a state budget that no simulation reaches.
const unlimitedBudget = 1 << 50

// excuseGrowth keeps new sites and the output of a newer translator from causing would_grow. It forces
// a translated command that passes all other guards, if it adds sites, or would pass that one if the
// fleet had been retranslated before. The command applies only to the revision in st.
func (ch *ChangeRequest) excuseGrowth(c *rest.Call, st *fsm.State) error {
	to := ch.Command
	if ch.excused { // for an earlier revision
		to.Force = false
		ch.excused = false
	}
	hasDrift := ch.Plan != nil && len(ch.Plan.Drift) > 0
	if to.Force || !hasDrift && !ch.AddsSites {
		return nil
	}
	if base, _ := st.Revision(to.GetTenant(), to.GetFleet(), 0); base.AddsLittle(to.GetUpsert()) {
		return nil
	}
	// The padding below must not count towards the quota. The write itself still does.
	unlimited := &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Bytes: unlimitedBudget}}
	simulate := func(before *fsm.State, change *fsmpb.ChangeFleet) (*fsm.State, error) {
		change.Tenant, change.Fleet = to.Tenant, to.Fleet
		change.Translated = true
		after, _, err := c.Simulate(before, &fsmpb.Command{Op: unlimited}, &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: change}})
		return after, err
	}
	change := &fsmpb.ChangeFleet{Upsert: to.Upsert, Delete: to.Delete}
	if _, err := simulate(st, change); fsm.CodeOf(err) != fsm.CodeWouldGrow {
		return nil
	}
	// The first baseline tests the user's own growth. The second reaches the guards that follow would_grow.
	baselines := []*fsmpb.ChangeFleet{
		{Upsert: ch.Plan.Drift, Delete: ch.Plan.Obsolete, Force: true, Strategy: to.Strategy},
		{Upsert: paddingFor(to.Upsert), Force: true, Strategy: to.Strategy},
	}
	if ch.AddsSites {
		baselines = baselines[1:]
	}
	for _, baseline := range baselines {
		before, err := simulate(st, baseline)
		if err == nil {
			_, err = simulate(before, change)
		}
		if code := fsm.CodeOf(err); code == fsm.CodeWouldShrink || code == fsm.CodeRejectedBefore {
			return err
		} else if code != "" {
			return nil // the write reports would_grow
		}
	}
	to.Force = true
	ch.excused = true
	return nil
}

// paddingFor returns resources that make a fleet so large that an upsert adds at most half, which
// would_grow allows. No other guard counts their type, and the upsert remains the same change.
func paddingFor(upsert []*fsmpb.Resource) []*fsmpb.Resource {
	var padding []*fsmpb.Resource
	for _, res := range upsert {
		if !fsm.IsServed(res.TypeUrl) {
			continue
		}
		for range 2 {
			name := fmt.Sprintf("%spadding/%d/%s", fsm.GeneratedPrefix, len(padding), res.Name)
			padding = append(padding, &fsmpb.Resource{TypeUrl: fsm.TypeRuntime, Name: name, Body: res.Body, Hash: res.Hash})
		}
	}
	return padding
}
