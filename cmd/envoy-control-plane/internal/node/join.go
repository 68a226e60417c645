package node

import (
	"context"
	"encoding/hex"
	"slices"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/setup"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/agent/agentserver"
	"github.com/org/envoy-control-plane/internal/keys/rotation"
)

// joinNode redeems an invitation for the machine whose key has the given hash.
func (s *server) joinNode(ctx context.Context, from *fsmpb.Origin, keyHash []byte, r agentapi.JoinNodeRequest,
) (*agentapi.JoinNodeResponse, error) {
	const advice = "; create a new one with `envoy-control-plane invite`"
	cas := s.cfg.Identity.CAs.Current() // a reload must not give newer keys to an invitation from these
	v := setup.VerifyInvitation(cas.Nodes, r.NodeID, r.Secret)
	if v == nil {
		return nil, fsm.Refusal(fsm.CodeTokenNotFound, "the invitation was changed, or was not signed by this cluster's node CA"+advice)
	}
	if rotation.Trusting(cas) {
		return nil, &agentapi.Error{Code: agentapi.CodeRefused, Message: setup.ErrTrusting.Error()}
	}
	index, err := s.cluster.ReadIndex(ctx)
	if err != nil {
		return nil, err
	}
	st, err := s.cluster.WaitApplied(ctx, index)
	if err != nil {
		return nil, err
	}
	if v.ClusterID != st.Identity().GetClusterId() {
		return nil, fsm.Refusal(fsm.CodeTokenNotFound, "the invitation is for another cluster, or from before this one was restored"+advice)
	}
	response, err := setup.JoinResponse(s.cfg, cas, s.cluster.JoinAddresses())
	if err != nil {
		return nil, &agentapi.Error{Code: agentapi.CodeRefused, Message: "the inviting node cannot share its keys: " + err.Error()}
	}
	command := &fsmpb.Command{By: "invitation:" + v.NodeID, Origin: from, Op: &fsmpb.Command_RedeemInvitation{
		RedeemInvitation: &fsmpb.RedeemInvitation{
			Id: hex.EncodeToString(v.Digest()), Node: v.NodeID, KeyHash: keyHash,
			IssuedAt: v.Issued.UnixNano(), ExpiresAt: v.Issued.Add(setup.InvitationLife).UnixNano(),
		},
	}}
	result := agentserver.DryRun(st, command) // rejections and retries stay out of the log
	if result.GetCode() == "" && !result.GetUnchanged() {
		if s.isRunning(ctx, v.NodeID) {
			return nil, fsm.Refusal(fsm.CodeIDTaken, "node %s is a running member of the cluster; stop it to replace it, "+
				"or invite another ID", v.NodeID)
		}
		if result, err = s.cluster.Propose(ctx, command); err != nil {
			return nil, err
		}
	}
	if err := fsm.ResultError(result); err != nil {
		return nil, err
	}
	return response, nil
}

// isRunning reports whether a member with the node ID responds to a probe.
func (s *server) isRunning(ctx context.Context, nodeID string) bool {
	if !slices.ContainsFunc(s.cluster.State().Membership().GetMembers(), func(m *fsmpb.Member) bool { return m.GetNode() == nodeID }) {
		return false
	}
	report, _ := s.cluster.Report(ctx)
	return slices.ContainsFunc(report.GetNodes(), func(n *fsmpb.NodeReport) bool { return n.GetId() == nodeID && n.GetReachable() })
}
