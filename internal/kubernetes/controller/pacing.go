package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller/workload"
)

// Envoy keeps each replaced listener for its drain time, so a burst of good changes to a large
// listener would exhaust the memory of all proxies at once. A fleet with managed proxies is therefore
// paced while it has too many such copies (pacing_memory.go): changes that would add one wait for the
// next batch (pacing_selection.go), and deleted Ingresses keep their filter chains (ingress_tombstone.go).

const reasonWaitingForMemory = "WaitingForMemory"

// pacer is a fleet's state for pacing.
type pacer struct {
	drainLog

	// active means that listeners should not be replaced now.
	active bool
	// waiting has the changes that wait for the next batch.
	waiting documents
	// since is when the first change or tombstone began to wait. It is zero if none waits.
	since time.Time
}

// pause returns how long the fleet stays paced at least. Urgent changes cannot postpone a batch for
// more than one drain time.
func (p *pacer) pause(memory workload.Memory, now time.Time) time.Duration {
	delay := p.delay(memory, now)
	if p.since.IsZero() {
		return delay
	}
	return min(delay, p.since.Add(memory.DrainTime).Sub(now))
}

// proxyMemory returns the settings of the fleet's managed proxies, or the zero value.
func (f *fleet) proxyMemory() workload.Memory {
	gateway := f.gatewayOf(f.name)
	if gateway == nil {
		return workload.Memory{}
	}
	proxies := proxySet{leader: f.leader, gateway: gateway}
	deployment := f.objects.get(idOf(kindDeployment, gateway.Namespace, proxies.name()))
	if deployment == nil || !proxies.isOwn(deployment) {
		return workload.Memory{}
	}
	return deployment.memory
}

// updatePacing decides whether the fleet is paced. It never fails, because urgent changes must proceed.
func (f *fleet) updatePacing(ctx context.Context) {
	var pause time.Duration
	if memory := f.proxyMemory(); memory.Heap > 0 {
		if err := f.countReplacements(ctx, memory); err != nil && ctx.Err() == nil {
			f.Log.Warn("cannot estimate the memory of the proxies", "fleet", f.name, "error", err)
		}
		pause = f.pacer.pause(memory, time.Now())
	}
	if active := pause > 0; active != f.pacer.active {
		f.pacer.active = active
		f.plan = nil // its tombstones depend on this
	}
	if f.pacer.active {
		f.fleetQueue.AddAfter(f.name, pause)
	}
}

// pace returns the changes that may be written now, and gives each of the others an Event.
func (f *fleet) pace(changes []string, replacesListener func(changes []string) bool) []string {
	var waiting documents
	if f.pacer.active {
		waiting = f.chooseWaiting(changes, replacesListener)
	}
	for id, o := range waiting {
		if f.pacer.waiting[id] == nil {
			f.recorder.Eventf(o.reference(), corev1.EventTypeNormal, reasonWaitingForMemory,
				"This change waits for the next batch of fleet %s, for at most %v. The batch replaces a listener, and the proxies "+
					"are short of memory until earlier versions of it have drained. To shorten the wait, raise their memory limit "+
					"in the Gateway's EnvoyProxy", f.name, f.proxyMemory().DrainTime)
		}
	}
	f.pacer.waiting = waiting
	if len(waiting)+len(f.plan.view.tombstones) > 0 {
		f.pacer.since = cmp.Or(f.pacer.since, time.Now())
	} else if len(f.groups) == 0 { // the later groups of a search are still waiting
		f.pacer.since = time.Time{}
	}
	return without(changes, waiting)
}

// chooseWaiting returns the changes that a paced fleet leaves for the next batch.
func (f *fleet) chooseWaiting(changes []string, replacesListener func(changes []string) bool) documents {
	if len(changes) == 0 {
		return nil
	}
	all, waiting := documents{}, documents{}
	served := servedHosts(f.base)
	if f.delaysUrgentChange(changes, served) {
		return nil
	}
	urgent := f.plan.urgentScopes(f.base)
	for _, id := range changes {
		old, o := f.plan.previous[id], f.plan.postponed[id]
		if !f.plan.view.mayWait(old, o, served) {
			urgent = append(urgent, scopeOf(old, o))
			continue
		}
		all[id] = o
		if same(o, f.pacer.waiting[id]) || addsChain(o, served) {
			waiting[id] = o
		}
	}
	if len(f.groups) > 0 { // a search needs the verdict on its whole group
		if len(urgent) > 0 {
			return nil
		}
		if len(waiting) > 0 {
			return all
		}
	}
	waiting = f.plan.related(f.plan.scopes(waiting), all)
	if len(urgent) > 0 {
		// An urgent write takes along the changes that may replace what it removes. If that costs a copy,
		// the others are free.
		if len(f.plan.related(urgent, waiting)) > 0 {
			return nil
		}
		return waiting
	}
	rest := without(changes, waiting)
	if len(rest) == 0 || !replacesListener(rest) {
		return waiting
	}
	if len(f.groups) > 0 {
		return all
	}
	for _, id := range narrowDown(rest, replacesListener) {
		waiting[id] = all[id]
	}
	return f.plan.related(f.plan.scopes(waiting), all)
}

// delaysUrgentChange reports whether a change that must not wait can only follow the given ones, as it does
// during a search.
func (f *fleet) delaysUrgentChange(changes []string, served hostSets) bool {
	later := maps.Clone(f.plan.postponed)
	for _, id := range changes {
		delete(later, id)
	}
	for id, o := range later {
		isHeld := f.holds.current[id].object != nil
		if !isHeld && !f.plan.view.mayWait(f.plan.previous[id], o, served) {
			return true
		}
	}
	return false
}

// narrowDown halves changes that replace a listener for as long as only one half does. A complete search
// could take a dry run for each change, and would delay urgent ones.
func narrowDown(changes []string, replacesListener func(changes []string) bool) []string {
	for len(changes) > 1 {
		halves := split(changes, 2)
		halves = slices.DeleteFunc(halves, func(half []string) bool { return !replacesListener(half) })
		if len(halves) != 1 {
			break
		}
		changes = halves[0]
	}
	return changes
}

// replacesListener asks the nodes whether some changes would leave a copy behind. After an error, it
// reports false: the write then fails in the same way, and holds the invalid changes.
func (f *fleet) replacesListener(ctx context.Context, changes []string) bool {
	set, _ := f.changeSet(f.plan.with(changes), changes)
	changed, err := f.API.Change(ctx, f.name, set, client.ChangeOptions{Force: true, DryRun: true})
	return err == nil && f.pacer.footprint.cost(changed.Changed) > 0
}

func without(ids []string, omitted documents) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return omitted[id] != nil })
}
