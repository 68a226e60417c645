package changes

import (
	"slices"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
)

// affected describes the impact of a change on a fleet's proxies. st is the state after the change.
func affected(st *fsm.State, tenant, fleet string, r *fsmpb.Result) *wire.Affected {
	a := &wire.Affected{Proxies: []string{}, Steps: []wire.RolloutStep{}, Draining: []string{}}
	served := slices.DeleteFunc(slices.Clone(r.GetChanged()), func(c *fsmpb.Change) bool { return !fsm.IsServed(c.GetTypeUrl()) })
	if len(served) == 0 {
		return a
	}
	if rollout, ok := st.Rollout(tenant, fleet, r.GetRevision()); ok {
		if rolloutstate.IsQueued(rollout) { // it has no steps yet, but the same strategy as the running one
			rollout, _ = st.Rollout(tenant, fleet, rollout.GetBehind())
		}
		for _, step := range rollout.GetSteps() {
			a.Steps = append(a.Steps, wire.RolloutStep{
				Proxies: step.GetProxies(), Gates: []wire.Gate{}, Approval: step.GetStep().GetApproval(),
			})
		}
	}
	rev, _ := st.Revision(tenant, fleet, r.GetRevision())
	previous, _ := st.Revision(tenant, fleet, r.GetRevision()-1)
	for _, change := range served {
		res, _ := rev.Resource(change.GetTypeUrl(), change.GetName())
		a.Bytes += len(res.GetBody())
		if change.GetTypeUrl() != fsm.TypeListener || change.GetOp() == fsmpb.Change_ADDED {
			continue
		}
		if old, _ := previous.Resource(fsm.TypeListener, change.GetName()); lint.Drains(old, res) {
			a.Draining = append(a.Draining, change.GetName())
		}
	}
	for p := range st.ProxiesOf(tenant, fleet) {
		if len(p.GetStreams()) == 0 {
			continue
		}
		if a.Connected++; len(a.Proxies) < rest.MaxListed {
			a.Proxies = append(a.Proxies, p.GetId())
		}
	}
	return a
}
