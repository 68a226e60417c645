package certificates

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/renewal"
)

const (
	// maxOrders is the number of attempts that run at once, not counting slow ones.
	maxOrders = 4
	// slowAfter is when an attempt counts as slow. It is then waiting for DNS or for the CA, and
	// must not delay other certificates.
	slowAfter = 2 * time.Second
)

// maxRunningPerTenant is the number of a tenant's certificate orders that run at once. Further ones
// wait, but the newest orders and renewals may exceed it by half.
const maxRunningPerTenant = 64

// maxRunning is the number of certificate orders that run at once in a cluster. Further ones wait,
// with the same exception.
const maxRunning = 256

// purpose is why a certificate needs an attempt. Each has its own lane, so that a backlog of one
// does not delay the others.
type purpose int

const (
	firstOrder purpose = iota
	dueRenewal
	// renewalRetry and retry follow a failed attempt, unless a user has asked for them.
	renewalRetry
	retry
	// question is a request for renewal information. A new leader has one for every certificate.
	question
)

// isUrgent reports whether somebody may be waiting for the attempt.
func (p purpose) isUrgent() bool { return p < retry }

// task is an attempt that waits or runs.
type task struct {
	inputs

	purpose purpose
	// since is when the task became due.
	since time.Time
}

func taskOf(st *fsm.State, in inputs, now time.Time) task {
	order, progress := renewal.NextOrder(st, in.of), in.of.GetProgress()
	t := task{inputs: in, since: time.Unix(0, in.of.GetAt())}
	switch {
	case now.Before(order):
		t.purpose = question
		return t
	case progress.GetFailures() > 0 && progress.GetNext() != 0:
		t.purpose = retry
		if in.isRenewal() {
			t.purpose = renewalRetry
		}
	case in.isRenewal():
		t.purpose = dueRenewal
	}
	if order.After(t.since) {
		t.since = order
	}
	return t
}

func (t task) lane() laneKey { return laneKey{t.of.GetTenant(), t.purpose} }

type laneKey struct {
	tenant  string
	purpose purpose
}

// compareTasks puts urgent tasks first, and of those the newest. A site that is added behind a
// thousand others thus gets its certificate as quickly as it would alone.
func compareTasks(a, b task) int {
	if a.purpose.isUrgent() && b.purpose.isUrgent() {
		return b.since.Compare(a.since)
	}
	fewerFailures := cmp.Compare(a.of.GetProgress().GetFailures(), b.of.GetProgress().GetFailures())
	return cmp.Or(cmp.Compare(a.purpose, b.purpose), fewerFailures, a.since.Compare(b.since))
}

// lanesOf sorts the certificates that are due into lanes, in the order in which they should start.
func lanesOf(st *fsm.State, due []inputs, now time.Time) (lanes [][]task) {
	tasks := make([]task, len(due))
	for i, in := range due {
		tasks[i] = taskOf(st, in, now)
	}
	slices.SortStableFunc(tasks, compareTasks)
	positions := map[laneKey]int{}
	for _, t := range tasks {
		i, ok := positions[t.lane()]
		if !ok {
			i = len(lanes)
			positions[t.lane()] = i
			lanes = append(lanes, nil)
		}
		lanes[i] = append(lanes[i], t)
	}
	return lanes
}

// dispatch starts waiting tasks as far as the limits allow.
func (r *Renewer) dispatch(ctx context.Context, working *sync.WaitGroup) {
	st := r.Cluster.State()
	if st.ReadOnly() != nil {
		r.lanes = nil // the end of read-only mode triggers a pass
		return
	}
	for i, lane := range r.lanes {
		for len(lane) > 0 && r.admits(lane[0]) {
			t := lane[0]
			lane = lane[1:]
			c, _ := st.Certificate(t.of.Tenant, t.of.Name)
			if unchanged := c == t.of && t.isCurrent(st); unchanged && r.heldFor(t.inputs) <= 0 {
				r.start(ctx, t, working)
			} else {
				r.wakeUp() // it has changed, or its account was paused, since the pass read the state
			}
		}
		r.lanes[i] = lane
	}
	r.lanes = slices.DeleteFunc(r.lanes, func(lane []task) bool { return len(lane) == 0 })
}

// admits reports whether the limits allow a task to start.
//
// A backlog of orders that hang would fill any limit. So there is a reserve for the few newest urgent
// tasks of each lane. The rest of a backlog is older than those, and cannot use it.
func (r *Renewer) admits(t task) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	var recent, ofTenant, newer int
	now := time.Now()
	for key, a := range r.running {
		if now.Sub(a.started) < slowAfter {
			recent++
		}
		if key.tenant == t.of.Tenant {
			ofTenant++
		}
		if a.lane() == t.lane() && !a.since.Before(t.since) {
			newer++
		}
	}
	if t.purpose.isUrgent() && newer < maxOrders {
		return recent < 2*maxOrders && ofTenant < maxRunningPerTenant*3/2 && len(r.running) < maxRunning*3/2
	}
	return recent < maxOrders && ofTenant < maxRunningPerTenant && len(r.running) < maxRunning
}
