package fsm

import (
	"cmp"
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxNotReadyListed is the number of machines that a machines_not_ready error names.
const maxNotReadyListed = 100

func (t *transition) startUpgrade(c *fsmpb.StartUpgrade) (*fsmpb.Result, *Error) {
	if _, err := t.fleet(c.GetTenant(), c.GetFleet()); err != nil {
		return nil, err
	}
	old, _ := t.Upgrade(c.Tenant, c.Fleet)
	noRoom := t.writable()
	if c.Revert {
		noRoom = t.writableForTraffic()
	}
	if err := cmp.Or(checkUpgradeStart(c, old), noRoom); err != nil {
		return nil, err
	}
	agents := t.agentsOf(c.Tenant, c.Fleet)
	u := &fsmpb.Upgrade{
		Tenant: c.Tenant, Fleet: c.Fleet, Id: c.Order, Order: c.Order, Version: c.Version, Revert: c.Revert,
		State: fsmpb.Upgrade_RUNNING, BakeMs: c.BakeMs, By: t.by, StartedAt: t.stamp,
		Batch: cmp.Or(c.Batch, max(1, uint32(len(agents))*min(c.BatchPercent, 100)/100)),
	}
	// A start after a revert is also the same upgrade, because the revert may have left machines out.
	if c.Revert || c.Version == old.GetVersion() {
		u.Id, u.Version = old.Id, old.Version
	} else {
		old = nil
	}
	online := map[string]*fsmpb.MachineReadiness{}
	for _, r := range c.Machines {
		online[r.Enrolment] = r
	}
	for _, agent := range agents {
		if was := UpgradeMachine(old, agent); !c.Revert || was.GetOrdered() {
			u.Machines = append(u.Machines, t.planMachine(u, old, agent, online[agent.Enrolment]))
		}
	}
	if err := refuseNotReady(u, c.Partial, old != nil && !old.Revert); err != nil {
		return nil, err
	}
	t.startWave(u)
	t.putUpgrade(u)
	return &fsmpb.Result{}, nil
}

func checkUpgradeStart(c *fsmpb.StartUpgrade, old *fsmpb.Upgrade) *Error {
	restarting := machinesIn(old, fsmpb.UpgradeMachine_RESTARTING)
	switch {
	case c.Order == "" || c.Order == old.GetOrder() || c.Revert != (c.Version == ""):
		return Refusal(CodeInvalid, "an upgrade needs a new order ID, and a version unless it is a revert")
	case old.GetState() == fsmpb.Upgrade_RUNNING:
		return Refusal(CodeUpgradeRunning, "fleet %q has a running upgrade; wait for it with `%s upgrades status --fleet %[1]s --wait`, "+
			"or stop it with `%[2]s upgrades cancel --fleet %[1]s`", c.Fleet, ecpctl(c.Tenant))
	case len(restarting) > 0:
		return Refusal(CodeUpgradeRunning, "the last upgrade of fleet %q has stopped, but %s is still restarting; "+
			"wait for it with `%s upgrades status --fleet %[1]s --wait`, and try again", c.Fleet, restarting[0].Id, ecpctl(c.Tenant))
	case c.Revert && old == nil:
		return Refusal(CodeNoUpgrade, "fleet %q has no upgrade to revert", c.Fleet)
	}
	return nil
}

// planMachine decides whether an agent takes part in an attempt. old is the previous attempt of the
// same upgrade, if any, and r is nil if the agent is offline.
func (t *transition) planMachine(u, old *fsmpb.Upgrade, agent *fsmpb.Agent, r *fsmpb.MachineReadiness) *fsmpb.UpgradeMachine {
	proxy, _ := t.Proxy(agent.Tenant, agent.Id)
	was := UpgradeMachine(old, agent)
	m := &fsmpb.UpgradeMachine{
		Id: agent.Id, Enrolment: agent.Enrolment, Zone: crashField(proxy.GetLocality().GetZone()),
		State: fsmpb.UpgradeMachine_SKIPPED, From: was.GetFrom(), Ordered: was.GetOrdered(),
	}
	if old.GetRevert() != u.Revert {
		was = nil // its result is for the opposite direction
	}
	switch running := r.GetRunning(); {
	case r == nil && was.GetState() == fsmpb.UpgradeMachine_UPGRADED, running != "" && running == UpgradeTarget(u, m):
		m.State = fsmpb.UpgradeMachine_UPGRADED
	case r == nil:
		m.Detail = "its agent is offline"
	case r.Obstacle != "":
		m.Detail = upgradeDetail(r.Obstacle)
	case !u.Revert && running == "": // a revert is the cure for an Envoy that keeps crashing
		m.Detail = "its Envoy is not running"
	case u.Revert && running != "" && running != u.Version:
		m.Detail = upgradeDetail("it has since been switched to Envoy " + running)
	default:
		m.State, m.Retry = fsmpb.UpgradeMachine_PENDING, was.GetState() == fsmpb.UpgradeMachine_FAILED
		if !u.Revert {
			m.From = crashField(running)
		}
	}
	return m
}

// refuseNotReady returns an error unless an attempt may skip the machines that are not ready. A new
// upgrade with nothing to do may not: a mistyped version would replace the one that can be reverted.
func refuseNotReady(u *fsmpb.Upgrade, partial, continued bool) *Error {
	skipped := machinesIn(u, fsmpb.UpgradeMachine_SKIPPED)
	anyReady := len(machinesIn(u, fsmpb.UpgradeMachine_PENDING)) > 0
	switch {
	case len(u.Machines) == 0 && u.Revert:
		return Refusal(CodeNoUpgrade, "the last upgrade of fleet %q changed none of its present machines", u.Fleet)
	case len(u.Machines) == 0:
		return Refusal(CodeMachinesNotReady, "fleet %q has no machines that have joined with ecp-agent", u.Fleet)
	case len(skipped) == 0, anyReady && (partial || u.Revert), partial && continued:
		return nil
	}
	action := "Envoy " + u.Version
	if u.Revert {
		action = "the revert"
	}
	err := Refusal(CodeMachinesNotReady, "%d of %d machines are not ready for %s, so nothing was changed", len(skipped), len(u.Machines), action)
	if anyReady {
		err.Detail += "; fix them, or skip them with --partial"
	}
	for _, m := range skipped[:min(len(skipped), maxNotReadyListed)] {
		err.Errors = append(err.Errors, &fsmpb.FieldError{Path: m.Id, Detail: m.Detail})
	}
	return err
}

// planWaves assigns the waves after the current one: one machine, then the rest of its zone, then the
// other zones. Machines that failed in the previous attempt go last, so that they do not block the
// others.
func (t *transition) planWaves(u *fsmpb.Upgrade, pending []*fsmpb.UpgradeMachine) {
	canary, drained := map[string]bool{}, map[string]bool{}
	for _, m := range pending {
		proxy, _ := t.Proxy(u.Tenant, m.Id)
		agent, _ := t.access.Agent(u.Tenant, m.Id)
		canary[m.Id], drained[m.Id] = proxy.GetLabels()["canary"] == "true", agent.GetDrain() != nil
	}
	first := slices.MinFunc(pending, func(a, b *fsmpb.UpgradeMachine) int {
		return cmp.Or(trueLast(drained[a.Id], drained[b.Id]), // without traffic, it would prove nothing
			trueLast(!canary[a.Id], !canary[b.Id]), trueLast(a.Retry, b.Retry), cmp.Compare(a.Id, b.Id))
	})
	slices.SortFunc(pending, func(a, b *fsmpb.UpgradeMachine) int {
		return cmp.Or(trueLast(a != first, b != first), trueLast(a.Retry, b.Retry),
			trueLast(a.Zone != first.Zone, b.Zone != first.Zone), cmp.Compare(a.Zone, b.Zone),
			trueLast(!canary[a.Id], !canary[b.Id]), cmp.Compare(a.Id, b.Id))
	})
	wave, size := u.Wave, uint32(0)
	for i, m := range pending {
		if i <= 1 || size == u.Batch || m.Zone != pending[i-1].Zone || m.Retry != pending[i-1].Retry {
			wave, size = wave+1, 0
		}
		m.Wave, size = wave, size+1
	}
}
