package agentserver

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
)

// reportsTimeout is how long a join waits for the nodes' reports about the holder of its proxy ID.
const reportsTimeout = 2 * time.Second

// ephemeralHolder returns the agent that caused a join's rejection, if the join may replace that agent
// once it has departed. Otherwise it returns nil.
func ephemeralHolder(st *fsm.State, c *fsmpb.JoinAgent, rejection error) *fsmpb.Agent {
	if fsm.CodeOf(rejection) != fsm.CodeIDTaken {
		return nil
	}
	token, _ := st.Access().JoinTokenByHash(c.TokenHash)
	holder, _ := st.Access().Agent(token.GetTenant(), cmp.Or(c.Id, token.GetProxy(), c.DefaultId))
	_, enrolled := st.Access().AgentByKey(c.KeyHash)
	if enrolled || !token.GetEphemeral() || !holder.GetEphemeral() || holder.Fleet != token.Fleet {
		return nil
	}
	return holder
}

// checkDeparted asks all nodes about an agent. Unless it has departed, the error says how long to wait.
func (s *Server) checkDeparted(ctx context.Context, st *fsm.State, holder *fsmpb.Agent) error {
	ctx, cancel := context.WithTimeout(ctx, reportsTimeout)
	defer cancel()
	q := &fsmpb.AgentsQuery{Tenant: holder.Tenant, Proxies: []string{holder.Id}, Brief: true}
	reports := agentstatus.Merge(s.deps.Cluster.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Agents{Agents: q}}))
	now := time.Now()
	wait := reports.UntilDeparted(st, holder, now)
	if wait <= 0 {
		return nil
	}
	when := fmt.Sprintf("in %d seconds at the earliest", roundUp(wait))
	if len(reports.Missing) > 0 {
		when = "once these nodes respond or have been down as long: " + strings.Join(reports.Missing, ", ")
	}
	e := refusal(agentapi.CodeIDTaken, "proxy ID %q belongs to another ephemeral machine, which can be replaced "+
		"after two minutes without contact; try again %s, or choose another ID with --id", holder.Id, when)
	e.HolderSilentSeconds = max(1, roundUp(now.Sub(time.Unix(0, max(holder.At, reports.Of(holder).GetAt())))))
	return e
}

func roundUp(d time.Duration) (seconds int64) { return int64((d + time.Second - 1) / time.Second) }
