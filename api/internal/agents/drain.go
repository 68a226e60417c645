package agents

import (
	"context"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
)

func (s *Service) drainAgent(c *rest.Call) (*rest.Response, error) {
	force, err := c.QueryBool("force")
	if err != nil {
		return nil, err
	}
	return s.setDrain(c, &fsmpb.DrainAgent{Message: c.Query.Get("message"), Force: force})
}

func (s *Service) undrainAgent(c *rest.Call) (*rest.Response, error) {
	return s.setDrain(c, &fsmpb.DrainAgent{Undo: true})
}

// setDrain completes and proposes a command for the agent in the path.
func (s *Service) setDrain(c *rest.Call, command *fsmpb.DrainAgent) (*rest.Response, error) {
	st, row, err := s.writableAgent(c)
	if err != nil {
		return s.node.ReplayOrRefuse(c, nil, err, func(first *fsmpb.Result) any {
			return AgentJSON(c, s.node.State(), first.GetAgent(), agentstatus.Reports{})
		})
	}
	command.Tenant, command.Id, command.Enrolment = row.GetTenant(), row.GetId(), row.GetEnrolment()
	reports := s.Reports(c.Ctx, &fsmpb.AgentsQuery{Tenant: row.GetTenant(), Proxies: []string{row.GetId()}})
	if !command.Undo && !command.Force {
		if facts := AgentJSON(c, st, row, reports).Facts; facts != nil && facts.Health == nil {
			return nil, problem.New(wire.CodeMachinesNotReady, "the agent of %q is too old to drain its machine, so nothing was changed; "+
				"upgrade the ecp-agent package there, which does not interrupt Envoy", row.GetId())
		}
		command.NotServing = s.notServing(c.Ctx, st, row)
	}
	r, err := s.node.Propose(c, nil, &fsmpb.Command{Op: &fsmpb.Command_DrainAgent{DrainAgent: command}})
	if err != nil {
		return nil, err
	}
	return &rest.Response{Body: AgentJSON(c, st, r.GetAgent(), reports)}, nil
}

// notServing returns the machines in an agent's fleet that report that they do not serve. An offline
// agent reports nothing, and its Envoy may well be serving, unless it was stopped cleanly.
func (s *Service) notServing(ctx context.Context, st *fsm.State, of *fsmpb.Agent) (ids []string) {
	q := &fsmpb.AgentsQuery{Tenant: of.GetTenant(), Brief: true}
	var rows []*fsmpb.Agent
	for row := range st.Access().Agents(of.GetTenant(), "") {
		if row.GetFleet() == of.GetFleet() && row.GetDrain() == nil {
			rows, q.Proxies = append(rows, row), append(q.Proxies, row.GetId())
		}
	}
	reports, now := s.Reports(ctx, q), time.Now()
	for _, row := range rows {
		state, health := reports.State(st, row, now), reports.Health(row, now)
		serving := state == wire.AgentOnline && (health == "" || health == wire.AgentServing)
		if !serving && state != wire.AgentOffline || health == wire.AgentDrained {
			ids = append(ids, row.GetId())
		}
	}
	return ids
}
