package xds

import (
	"math"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// traffic is what the proxies that send metrics to this node have served of late, by fleet and proxy.
// A rollout compares those that try a change with the others.
type traffic struct {
	mu     sync.Mutex
	fleets map[fleetKey]map[string]served // nil at first
	swept  time.Time
}

// sweepAfter is how often proxies are forgotten that are no longer in the state.
const sweepAfter = 10 * time.Minute

// served is what one proxy has served.
type served struct {
	// step is when the rollout's step began that sum is about, 0 while all proxies of the fleet
	// should have the same revision.
	step int64
	sum  *fsmpb.Served
	at   time.Time // of the last message
}

// in returns what the proxy has served in a step, and before the rollout.
func (p served) in(step int64, now time.Time) *fsmpb.Served {
	if p.step == step {
		return &fsmpb.Served{Now: faded(p.sum.GetNow(), now.Sub(p.at)), Before: p.sum.GetBefore()}
	}
	before := p.sum.GetBefore()
	if p.step == 0 {
		before = p.sum.GetNow()
	}
	// A proxy that has stopped sending metrics, or sends them to another node, is not missed for ever.
	return &fsmpb.Served{Now: &fsmpb.Traffic{}, Before: faded(before, time.Unix(0, step).Sub(p.at))}
}

// faded returns what is left of a sum after a time: older requests count less and less. So a sum shows
// the last minute or two, and takes the same memory however long a step of a rollout lasts.
func faded(t *fsmpb.Traffic, after time.Duration) *fsmpb.Traffic {
	out := &fsmpb.Traffic{}
	fsm.AddTraffic(out, t, math.Exp(-max(0, after.Minutes())))
	return out
}

// add notes what a proxy has served since its last message.
func (t *traffic) add(st *fsm.State, id Identity, x *fsmpb.Traffic, now time.Time) {
	step := st.Delivery(id.Tenant, id.Fleet).Since()
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.swept) >= sweepAfter {
		t.sweep(st)
		t.swept = now
	}
	key := fleetKey{id.Tenant, id.Fleet}
	if t.fleets == nil {
		t.fleets = map[fleetKey]map[string]served{}
	}
	if t.fleets[key] == nil {
		t.fleets[key] = map[string]served{}
	}
	p := t.fleets[key][id.Proxy]
	sum := p.in(step, now)
	if p.step == step { // else part of x is from before the step
		fsm.AddTraffic(sum.Now, x, 1)
	}
	t.fleets[key][id.Proxy] = served{step, sum, now}
}

// sweep forgets proxies that have left their fleets; t.mu is held.
func (t *traffic) sweep(st *fsm.State) {
	for key, proxies := range t.fleets {
		for id := range proxies {
			if p, ok := st.Proxy(key.tenant, id); !ok || p.Fleet != key.fleet {
				delete(proxies, id)
			}
		}
		if len(proxies) == 0 {
			delete(t.fleets, key)
		}
	}
}

// compare returns what the proxies have served that should have a revision, and what the rest of
// their fleet has. It returns nil when all should have the same revision.
func (t *traffic) compare(st *fsm.State, q *fsmpb.RolloutQuery, now time.Time) (step, rest *fsmpb.Served) {
	d := st.Delivery(q.GetTenant(), q.GetFleet())
	if d.Since() == 0 {
		return nil, nil
	}
	step, rest = fsm.NewServed(), fsm.NewServed()
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, p := range t.fleets[fleetKey{q.GetTenant(), q.GetFleet()}] {
		row, ok := st.Proxy(q.GetTenant(), id)
		if !ok || row.Fleet != q.GetFleet() {
			continue
		}
		place := fsm.Place(row.Tenant, row.Fleet, id)
		if d.IsHeld(id, place, row) {
			continue // its errors would hide those of the step
		}
		to := rest
		if d.RevisionFor(id, place, row) == q.GetRevision() {
			to = step
		}
		fsm.AddServed(to, p.in(d.Since(), now))
	}
	return step, rest
}
