// Package upgrade connects the Envoy upgrades in the replicated state with the agents' reports, which
// are only in the nodes' memory. It derives each agent's order, its readiness and its result. The
// leader's [Driver] and the REST API share these functions, so that they agree.
package upgrade

import (
	"cmp"
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
)

// The defaults upgrade 100 machines in three zones within ten minutes.
const (
	DefaultBatchPercent = 20
	DefaultBake         = 30 * time.Second
)

const (
	// waveSyncSeconds is the sync interval of the machines in the current and the next wave.
	waveSyncSeconds = 3
	// maxSilence is how long an Envoy upgrade waits for a machine that reports nothing about its order.
	// After that, the upgrade fails.
	maxSilence = 5 * time.Minute
	// stopGrace is the time for an agent to report an order that it received just before the stop.
	stopGrace = 5 * time.Second
	// stallAfter is how much longer than its two bakes a wave may take before it counts as stalled.
	stallAfter = 30 * time.Minute
)

// Instruct adds an agent's order, if it has one, to a sync response.
func Instruct(st *fsm.State, agent *fsmpb.Agent, out *agentapi.SyncResponse) {
	u, _ := st.Upgrade(agent.Tenant, agent.Fleet)
	m, running := fsm.UpgradeMachine(u, agent), u.GetState() == fsmpb.Upgrade_RUNNING
	restarting := m.GetState() == fsmpb.UpgradeMachine_RESTARTING
	if restarting || running && m.GetState() == fsmpb.UpgradeMachine_PENDING && m.Wave == u.Wave+1 {
		out.NextSyncSeconds = waveSyncSeconds
	}
	if restarting && running {
		out.Order = &agentapi.Order{ID: u.Order, Upgrade: u.Id, Revert: u.Revert, Version: fsm.UpgradeTarget(u, m), Bake: bake(u)}
	}
}

func bake(u *fsmpb.Upgrade) time.Duration { return time.Duration(u.BakeMs) * time.Millisecond }

// Stalled reports whether a running upgrade's wave is long overdue, which means that its machines are
// waiting for a stable revision or that the cluster is read-only.
func Stalled(u *fsmpb.Upgrade, now time.Time) bool {
	return u.State == fsmpb.Upgrade_RUNNING && now.Sub(time.Unix(0, u.WaveStartedAt)) > 2*bake(u)+stallAfter
}

// Installed returns the version that an agent would switch to, or "" if it is not known.
func Installed(r agentstatus.Report) string {
	return cmp.Or(r.GetUpgrade().GetInstalledVersion(), r.GetEnvoyVersion())
}

// View is the agents' reports at one moment.
type View struct {
	State   *fsm.State
	Reports agentstatus.Reports
	Now     time.Time
	// Since is when the observer began to watch. Earlier silence does not count, because the agents may
	// have had no node to report to.
	Since time.Time
}

// Readiness describes an agent for a StartUpgrade command. It returns nil if the agent is offline.
func (v View) Readiness(agent *fsmpb.Agent, c *fsmpb.StartUpgrade) *fsmpb.MachineReadiness {
	state, report := v.Reports.State(v.State, agent, v.Now), v.Reports.Of(agent)
	if state == wire.AgentOffline || state == wire.AgentDeparted {
		return nil
	}
	facts := report.GetUpgrade()
	out := &fsmpb.MachineReadiness{Enrolment: agent.Enrolment, Running: report.EnvoyVersion}
	switch {
	case !facts.GetOrders():
		out.Obstacle = "its ecp-agent is too old for fleet upgrades; install a newer one"
	case agentapi.OrderState(facts.OrderState) == agentapi.OrderRunning:
		out.Running, out.Obstacle = "", "it is still restarting for an earlier upgrade"
	case state == wire.AgentEnvoyUnresponsive:
		out.Running, out.Obstacle = "", "its Envoy is unresponsive"
	case state == wire.AgentEnvoyDown:
		out.Running = ""
	case !c.Revert && Installed(report) != c.Version:
		out.Obstacle = fmt.Sprintf("its installed Envoy is %s; a new installation is noticed within a minute", Installed(report))
	case facts.CannotOverlap != "":
		out.Obstacle = "it cannot restart without downtime: " + facts.CannotOverlap
	}
	return out
}

// Progress is the state of a machine according to its agent's report.
type Progress struct {
	State  fsmpb.UpgradeMachine_State
	Detail string
	// Waiting is set while the agent waits to begin, usually for a stable revision.
	Waiting bool
}

// Progress returns a machine's current state, which the upgrade may not have recorded yet.
func (v View) Progress(u *fsmpb.Upgrade, m *fsmpb.UpgradeMachine) Progress {
	recorded := Progress{State: m.State, Detail: m.Detail}
	if !watched(u, m) {
		return recorded
	}
	agent, _ := v.State.Access().Agent(u.Tenant, m.Id)
	if agent.GetEnrolment() != m.Enrolment {
		if m.State == fsmpb.UpgradeMachine_RESTARTING {
			return Progress{State: fsmpb.UpgradeMachine_SKIPPED, Detail: fsm.MachineLeft}
		}
		return recorded
	}
	if m.State == fsmpb.UpgradeMachine_RESTARTING {
		recorded = v.restartProgress(u, agent)
	}
	facts := v.Reports.Of(agent).GetUpgrade()
	if recorded.State == fsmpb.UpgradeMachine_UPGRADED && facts.GetCrashedAt() > u.StartedAt &&
		facts.CrashedVersion == fsm.UpgradeTarget(u, m) {
		return Progress{State: fsmpb.UpgradeMachine_FAILED, Detail: "Envoy " + facts.CrashedVersion + " crashed"}
	}
	return recorded
}

// watched reports whether an agent's report can change a machine's state.
func watched(u *fsmpb.Upgrade, m *fsmpb.UpgradeMachine) bool {
	return m.State == fsmpb.UpgradeMachine_RESTARTING ||
		m.State == fsmpb.UpgradeMachine_UPGRADED && u.State == fsmpb.Upgrade_RUNNING
}

// Watched returns the IDs of the agents whose reports Progress needs.
func Watched(u *fsmpb.Upgrade) (ids []string) {
	for _, m := range u.Machines {
		if watched(u, m) {
			ids = append(ids, m.Id)
		}
	}
	return ids
}

func (v View) restartProgress(u *fsmpb.Upgrade, agent *fsmpb.Agent) Progress {
	report := v.Reports.Of(agent)
	state, detail, heard := agentapi.OrderState(""), "waiting for its agent's next sync", u.WaveStartedAt
	if facts := report.GetUpgrade(); facts.GetOrder() == u.Order {
		state, detail, heard = agentapi.OrderState(facts.OrderState), facts.OrderDetail, report.At
	}
	elapsed := func(stamp int64) time.Duration { return min(v.Now.Sub(time.Unix(0, stamp)), v.Now.Sub(v.Since)) }
	stopped := u.State != fsmpb.Upgrade_RUNNING
	switch {
	case state == agentapi.OrderSucceeded:
		return Progress{State: fsmpb.UpgradeMachine_UPGRADED, Detail: detail}
	case state == agentapi.OrderFailed:
		return Progress{State: fsmpb.UpgradeMachine_FAILED, Detail: detail}
	case stopped && state != agentapi.OrderRunning && elapsed(u.EndedAt) >= stopGrace:
		return Progress{State: fsmpb.UpgradeMachine_PENDING}
	case stopped && elapsed(u.EndedAt) >= 2*bake(u)+maxSilence:
		return Progress{State: fsmpb.UpgradeMachine_FAILED, Detail: "its restart did not finish"}
	case v.Reports.State(v.State, agent, v.Now) == wire.AgentDeparted:
		return Progress{State: fsmpb.UpgradeMachine_SKIPPED, Detail: "its ephemeral agent has departed"}
	case elapsed(heard) >= maxSilence:
		return Progress{State: fsmpb.UpgradeMachine_FAILED, Detail: "its agent reported no progress for five minutes"}
	}
	return Progress{State: fsmpb.UpgradeMachine_RESTARTING, Detail: detail, Waiting: state == agentapi.OrderWaiting}
}
