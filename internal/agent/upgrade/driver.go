package upgrade

import (
	"context"
	"log/slog"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
)

const (
	pollInterval = time.Second
	// callTimeout limits a query or a write, so that an unreachable node only slows upgrades down.
	callTimeout = 2 * time.Second
)

// Cluster is the part of a node that a Driver uses.
type Cluster interface {
	WhileLeading(ctx context.Context, do func(ctx context.Context, term uint64) error) error
	State() *fsm.State
	Gather(ctx context.Context, q *fsmpb.Query) (answers []*fsmpb.Answer, failed map[string]error)
	Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error)
}

// Driver records the results of upgrades while its node leads. Agents repeat their
// results, so a new leader continues where the last one stopped.
type Driver struct {
	Log     *slog.Logger
	Cluster Cluster
}

// Run drives the upgrades whenever the node leads, until ctx ends.
func (d Driver) Run(ctx context.Context) error {
	return d.Cluster.WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
		since := time.Now()
		var known []*fsmpb.AgentReport
		for tick := time.Tick(pollInterval); ; {
			select {
			case <-tick:
				known = d.poll(ctx, since, known)
			case <-ctx.Done():
				return nil
			}
		}
	})
}

// poll records the results that are due, and returns the newest reports for the next call. Without
// them, the restart of one node would make the agents that had reported to it look silent.
func (d Driver) poll(ctx context.Context, since time.Time, known []*fsmpb.AgentReport) []*fsmpb.AgentReport {
	st := d.Cluster.State()
	q := &fsmpb.AgentsQuery{Brief: true}
	for u := range st.Upgrades() {
		q.Proxies = append(q.Proxies, Watched(u)...)
	}
	if len(q.Proxies) == 0 || st.ReadOnly() != nil {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	answers, failed := d.Cluster.Gather(asking, &fsmpb.Query{Query: &fsmpb.Query_Agents{Agents: q}})
	answers = append(answers, &fsmpb.Answer{Answer: &fsmpb.Answer_Agents{Agents: &fsmpb.AgentsAnswer{Agents: known}}})
	view := View{State: st, Reports: agentstatus.Merge(answers, failed), Now: time.Now(), Since: since}
	var newest []*fsmpb.AgentReport
	for u := range st.Upgrades() {
		for _, id := range Watched(u) {
			agent, _ := st.Access().Agent(u.Tenant, id)
			if r := view.Reports.Of(agent); r.AgentReport != nil {
				newest = append(newest, r.AgentReport)
			}
		}
		if results := view.dueResults(u); len(results) > 0 {
			d.record(ctx, u, results)
		}
	}
	return newest
}

// dueResults returns the results to record now: those of a whole wave, or a failure that stops the
// upgrade. A wave therefore costs at most two writes.
func (v View) dueResults(u *fsmpb.Upgrade) (results []*fsmpb.UpgradeMachine) {
	restarting, stops := false, false
	for _, m := range u.Machines {
		p := v.Progress(u, m)
		restarting = restarting || p.State == fsmpb.UpgradeMachine_RESTARTING
		if p.State != m.State {
			results = append(results, &fsmpb.UpgradeMachine{Id: m.Id, State: p.State, Detail: p.Detail})
			stops = stops || p.State == fsmpb.UpgradeMachine_FAILED && u.State == fsmpb.Upgrade_RUNNING
		}
	}
	if restarting && !stops {
		return nil
	}
	return results
}

func (d Driver) record(ctx context.Context, u *fsmpb.Upgrade, results []*fsmpb.UpgradeMachine) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := d.Cluster.Propose(ctx, &fsmpb.Command{By: "upgrade", Op: &fsmpb.Command_AdvanceUpgrade{
		AdvanceUpgrade: &fsmpb.AdvanceUpgrade{Tenant: u.Tenant, Fleet: u.Fleet, Order: u.Order, Results: results},
	}})
	if err != nil {
		d.Log.Debug("cannot advance an upgrade yet", "tenant", u.Tenant, "fleet", u.Fleet, "error", err)
		return
	}
	for _, m := range results {
		if m.State == fsmpb.UpgradeMachine_FAILED {
			d.Log.Warn("an Envoy upgrade failed", "tenant", u.Tenant, "fleet", u.Fleet, "proxy", m.Id, "reason", m.Detail)
		}
	}
}
