package rest

import (
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// RequireLevelFor refuses a command that the cluster's feature level does not know. Apply
// would refuse it as unknown, without the reason.
func (n *Node) RequireLevelFor(c *Call, command *fsmpb.Command) error {
	return n.requireLevel(c, fsm.RequiredLevel(command))
}

// requireLevel refuses a request unless the cluster has reached a feature level.
func (n *Node) requireLevel(c *Call, need uint32) error {
	if n.State().FeatureLevel() >= need {
		return nil
	}
	st, err := n.ConfirmedState(c.Ctx) // this node may lag
	if err != nil {
		return err
	}
	if st.FeatureLevel() >= need {
		return nil
	}
	return NotFinalizedError(need, st)
}

// NotFinalizedError returns the error for a request that needs a higher feature level than st has.
func NotFinalizedError(need uint32, st *fsm.State) error {
	return problem.New(wire.CodeNotFinalized,
		"this operation requires feature level %d, but the cluster is at level %d: finalize the upgrade with POST %s/finalize or `ecpctl cluster finalize`",
		need, st.FeatureLevel(), ClusterPath)
}
