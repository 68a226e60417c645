package departure

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// checkInterval is also the longest time for which a replaced proxy counts as unavailable.
	checkInterval = 5 * time.Second
	// checkTimeout keeps an unresponsive node from delaying the next check for long.
	checkTimeout = 10 * time.Second
	// batchSize limits the proxies in one log entry, and thus in one event.
	batchSize = 500
)

// Cluster is the part of a node that a Retirer uses.
type Cluster interface {
	State() *fsm.State
	IsLeader() bool
	Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error)
	Gather(ctx context.Context, q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error)
}

// Retirer records the proxies that are not expected to return, while its node is the leader.
type Retirer struct {
	Log     *slog.Logger
	Cluster Cluster
}

// Run checks all fleets periodically until the context ends.
func (r *Retirer) Run(ctx context.Context) error {
	for wait.Sleep(ctx, checkInterval) {
		if !r.Cluster.IsLeader() {
			continue
		}
		if err := r.Check(ctx, time.Now()); err != nil && ctx.Err() == nil {
			r.Log.Warn("cannot record departed proxies as retired; will retry", "error", err)
		}
	}
	return nil
}

// Check retires the proxies that are not expected to return at the given time.
func (r *Retirer) Check(ctx context.Context, now time.Time) error {
	st := r.Cluster.State()
	agents := sync.OnceValue(func() agentstatus.Reports { return r.agentReports(ctx) })
	envoyDown := func(agent *fsmpb.Agent) bool { return agents().State(st, agent, now) == wire.AgentEnvoyDown }
	for _, key := range fleetsWithDepartures(st) {
		fleet := Fleet{State: st, Tenant: key.tenant, Name: key.name, Now: now, EnvoyDown: envoyDown}
		for ids := range slices.Chunk(fleet.Retirable(), batchSize) {
			result, err := r.Cluster.Propose(ctx, &fsmpb.Command{By: "cluster", Op: &fsmpb.Command_RetireProxies{
				RetireProxies: &fsmpb.RetireProxies{Tenant: key.tenant, Fleet: key.name, Ids: ids, Index: st.Index()},
			}})
			if err = errors.Join(err, fsm.ResultError(result)); err != nil {
				return fmt.Errorf("fleet %s/%s: %w", key.tenant, key.name, err)
			}
			if result.GetUnchanged() {
				break // probably, the archive's buffer is full
			}
		}
	}
	return nil
}

func (r *Retirer) agentReports(ctx context.Context) agentstatus.Reports {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	query := &fsmpb.Query{Query: &fsmpb.Query_Agents{Agents: &fsmpb.AgentsQuery{Brief: true}}}
	return agentstatus.Merge(r.Cluster.Gather(ctx, query))
}

type fleetKey struct{ tenant, name string }

// fleetsWithDepartures returns the fleets that have a disconnected proxy that is not retired.
func fleetsWithDepartures(st *fsm.State) []fleetKey {
	var fleets []fleetKey
	seen := map[fleetKey]bool{}
	for row := range st.AllProxies() {
		if len(row.GetStreams()) > 0 || row.GetRetiredAt() != 0 {
			continue
		}
		if key := (fleetKey{tenant: row.GetTenant(), name: row.GetFleet()}); !seen[key] {
			seen[key] = true
			fleets = append(fleets, key)
		}
	}
	return fleets
}
