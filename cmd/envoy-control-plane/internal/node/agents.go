package node

import (
	"context"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/agent/agentserver"
	"github.com/org/envoy-control-plane/xds"
)

// newAgentServer returns the server for proxy agents and joining nodes. It exists even without
// --pki-dir, because the proxy of an agent that uses another node may connect to this one.
func (s *server) newAgentServer(secrets xds.Opener) *agentserver.Server {
	deps := agentserver.Deps{
		Log: s.log.With("part", "agents"), Registry: s.registry, Cluster: lateCluster{s}, Secrets: secrets,
		CAs: s.cfg.Identity.CAs.Current, Chain: s.cfg.Identity.NodeChain, Addresses: s.publicAddresses,
		// Agents sync rarely, and a refusal costs them little, so a missing leader is reason enough.
		Behind: func() bool { return s.cluster.Behind() || s.cluster.LeaderID() == "" },
		Refused: func(e wire.AuditEntry) {
			if s.archive != nil {
				s.archive.Refused(e)
			}
		},
	}
	if s.cfg.Identity.Invites() {
		deps.JoinNode = s.joinNode
	}
	return agentserver.New(deps)
}

func (l lateCluster) ReadIndex(ctx context.Context) (uint64, error) {
	return l.s.cluster.ReadIndex(ctx)
}

func (l lateCluster) WaitApplied(ctx context.Context, index uint64) (*fsm.State, error) {
	return l.s.cluster.WaitApplied(ctx, index)
}
