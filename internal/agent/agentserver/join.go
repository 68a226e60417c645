package agentserver

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func (s *Server) join(ctx context.Context, r *request) (*response, error) {
	in, err := decode[agentapi.JoinRequest](r.body)
	if err != nil {
		return nil, err
	}
	hash := sha256.Sum256(in.Secret)
	op := &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{
		TokenHash: hash[:], KeyHash: r.keyHash, Id: in.ID, DefaultId: in.DefaultID, Enrolment: rand.Text(),
	}}
	var command *fsmpb.Command
	try := func(st *fsm.State) (*fsmpb.Result, error) {
		if token, ok := st.Access().JoinTokenByHash(hash[:]); ok {
			r.tenant, r.fleet, r.by = token.Tenant, token.Fleet, "join-token:"+token.Name
		}
		command = r.command()
		command.Op = op
		result := DryRun(st, command)
		return result, fsm.ResultError(result)
	}

	st := s.deps.Cluster.State()
	if err := s.admitJoin(st, r, hash[:]); err != nil {
		return nil, err
	}
	result, err := try(st)
	if err != nil || result.Unchanged { // this node may not have applied a new token or a removal yet
		if st, err = s.confirmedState(ctx); err == nil {
			result, err = try(st)
		}
	}
	if holder := ephemeralHolder(st, op.JoinAgent, err); holder != nil {
		if err = s.checkDeparted(ctx, st, holder); err == nil {
			op.JoinAgent.Departed = holder.Enrolment
			result, err = try(st)
		}
	}
	if err == nil && !result.Unchanged {
		result, err = s.propose(ctx, command)
	}
	if err != nil {
		return nil, quoteAdvice(s.deps.Cluster.State(), op.JoinAgent, err)
	}
	record := result.Agent
	if !result.Unchanged {
		s.deps.Log.Info("enrolled an agent",
			"tenant", record.Tenant, "fleet", record.Fleet, "proxy", record.Id, "peer", r.host)
	}
	return jsonResponse(agentapi.JoinResponse{
		Identity: identityOf(record), Cluster: s.clusterFor(record), Ephemeral: record.Ephemeral,
	})
}

// admitJoin limits a join by its token if that exists, and otherwise by its address.
func (s *Server) admitJoin(st *fsm.State, r *request, tokenHash []byte) error {
	if _, known := st.Access().JoinTokenByHash(tokenHash); !known {
		return s.admitHost(r)
	}
	return s.admitToken(tokenHash)
}

func (s *Server) joinNode(ctx context.Context, r *request) (*response, error) {
	in, err := decode[agentapi.JoinNodeRequest](r.body)
	if err != nil {
		return nil, err
	}
	hash := sha256.Sum256(in.Secret)
	if err := s.admitToken(hash[:]); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
	defer cancel()
	out, err := s.deps.JoinNode(ctx, r.command().Origin, r.keyHash, in)
	if fsm.CodeOf(err) == fsm.CodeTokenNotFound {
		return nil, cmp.Or(s.admitHost(r), err)
	} else if err != nil {
		return nil, err
	}
	s.deps.Log.Info("sent the cluster's keys to an invited node", "invited", in.NodeID, "peer", r.host)
	return jsonResponse(out)
}

func (s *Server) leave(ctx context.Context, c caller, r *request) (*response, error) {
	command := r.command()
	command.Op = &fsmpb.Command_RemoveAgent{RemoveAgent: &fsmpb.RemoveAgent{
		Tenant: c.Tenant, Id: c.Id, Enrolment: c.Enrolment, Left: true,
	}}
	if _, err := s.propose(ctx, command); err != nil && fsm.CodeOf(err) != fsm.CodeAgentNotFound {
		return nil, err
	}
	return jsonResponse(struct{}{})
}

func identityOf(a *fsmpb.Agent) agentapi.Identity {
	return agentapi.Identity{Tenant: a.Tenant, Fleet: a.Fleet, ID: a.Id, Enrolment: a.Enrolment}
}

// clusterFor returns the cluster as an agent reaches it. Addresses from its token take precedence,
// because the nodes' own may be unreachable from its network.
func (s *Server) clusterFor(a *fsmpb.Agent) agentapi.Cluster {
	cas, nodes := s.deps.CAs(), a.Xds
	if len(nodes) == 0 {
		nodes = s.deps.Addresses()
	}
	return agentapi.Cluster{TrustDomain: cas.Proxies.TrustDomain(), Nodes: nodes, CA: string(cas.NodeBundle)}
}
