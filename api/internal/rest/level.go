package rest

import (
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// RequireLevelFor refuses a command that the cluster's feature level does not know. Apply
// would refuse it as unknown, without the reason.
//
// Levels up to [fsm.FloorLevel] need no check, because the cluster accepts no proposal below that.
func (n *Node) RequireLevelFor(c *Call, command *fsmpb.Command) error {
	need := fsm.RequiredLevel(command)
	if need <= max(fsm.FloorLevel, n.State().FeatureLevel()) {
		return nil
	}
	st, err := n.ConfirmedState(c.Ctx) // this node may lag
	if err != nil {
		return err
	}
	if st.FeatureLevel() >= need {
		return nil
	}
	return problem.New(wire.CodeNotFinalized,
		"this operation requires feature level %d, but the cluster is at level %d: finalize the upgrade with POST %s/finalize or `ecpctl cluster finalize`",
		need, st.FeatureLevel(), ClusterPath)
}
