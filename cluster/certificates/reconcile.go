package certificates

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// reconcileRest is the least time between two passes, so that one covers a burst of revisions.
	reconcileRest = 50 * time.Millisecond
	// reconcileRetry is the pause after a proposal that has failed.
	reconcileRetry = time.Second
	// reconcileIdle is the longest pause. The last pass's state cannot be freed until the next one.
	reconcileIdle = time.Minute
	// maxReconciled is the number of certificates in one command.
	maxReconciled = 500
	// gracePerOrder is how long a write of many sites may take to order one certificate, and maxGrace
	// limits the total.
	gracePerOrder = 100 * time.Millisecond
	maxGrace      = 10 * time.Minute
)

// reconciler restores one invariant: a certificate that was ordered for a site is renewed exactly while
// a revision in service uses it. It examines only the certificates that a change may have affected, and
// all of them when the node becomes the leader.
type reconciler struct {
	Options

	// wake asks for a pass. It has capacity 1.
	wake chan struct{}

	// seen is the state of the last pass, or nil if the next one must examine everything. pending has the
	// certificates that may violate the invariant, each with a log index at which it was in service, or 0.
	// Only the goroutine of run uses them.
	seen    *fsm.State
	pending map[certificate]uint64

	mu sync.Mutex
	// applied is the newest state, or nil unless the node leads.
	applied *fsm.State
	// written has the certificates and secrets that have been written since the last pass.
	written []certificate
	// rescan is set after an event that can affect any certificate.
	rescan bool
}

func newReconciler(o Options) *reconciler {
	return &reconciler{Options: o, wake: make(chan struct{}, 1)}
}

// run makes passes until ctx ends, which it does with the node's leadership.
func (r *reconciler) run(ctx context.Context) {
	r.setLeading(true)
	defer r.setLeading(false)
	for ctx.Err() == nil {
		pause := r.pass(ctx)
		wait.Sleep(ctx, reconcileRest)
		select {
		case <-ctx.Done():
		case <-r.wake:
		case <-time.After(pause):
		}
	}
}

func (r *reconciler) setLeading(leading bool) {
	r.seen, r.pending = nil, nil
	r.mu.Lock()
	defer r.mu.Unlock()
	r.applied, r.written = nil, nil
	if leading {
		r.applied = r.Cluster.State()
	}
}

// observe notes what an entry has changed. It never blocks. Fleets are compared instead of following
// their events, because a revision can become stable, and so retire its predecessor, without one.
func (r *reconciler) observe(st *fsm.State, events []*fsmpb.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.applied == nil {
		return
	}
	r.rescan = r.rescan || events == nil
	for _, e := range events {
		switch data := e.GetData().(type) {
		case *fsmpb.Event_CertificatePut:
			r.written = append(r.written, certificate{e.Tenant, data.CertificatePut.GetName()})
		case *fsmpb.Event_SecretPut: // its fleets may have changed
			r.written = append(r.written, certificate{e.Tenant, data.SecretPut.GetName()})
		case *fsmpb.Event_StateRestored, *fsmpb.Event_LevelRaised, *fsmpb.Event_IssuerPut, *fsmpb.Event_ReadOnlySet:
			r.rescan = true
		}
	}
	if r.rescan || len(r.written) > 0 || !st.SameDeliveries(r.applied) {
		notify(r.wake)
	}
	r.applied = st
}

// pass proposes the releases and resumptions that are due. It returns the time until the next pass.
func (r *reconciler) pass(ctx context.Context) time.Duration {
	st := r.collect()
	if st.ReadOnly() != nil {
		return reconcileIdle
	}
	byTenant := map[string][]string{}
	for key := range r.pending {
		c, _ := st.Certificate(key.tenant, key.name)
		if fsm.IsReleasable(c) || st.CanResume(key.tenant, key.name) {
			byTenant[key.tenant] = append(byTenant[key.tenant], key.name)
		} else {
			delete(r.pending, key)
		}
	}
	pause := reconcileIdle
	for tenant, names := range byTenant {
		slices.Sort(names)
		due, graceLeft := r.due(st, tenant, names)
		pause = min(pause, graceLeft)
		// They stay pending until a later pass sees the result, because Apply may skip any of them.
		for chunk := range slices.Chunk(due, maxReconciled) {
			r.propose(ctx, st, tenant, chunk)
			pause = min(pause, reconcileRetry)
		}
	}
	return pause
}

// collect adds to pending what has changed since the last pass, and returns the state for this one.
func (r *reconciler) collect() *fsm.State {
	r.mu.Lock()
	written, rescan := r.written, r.rescan
	r.written, r.rescan = nil, false
	r.mu.Unlock()
	st := r.Cluster.State() // it includes those writes
	if r.seen == nil || rescan {
		r.pending = everyCandidate(st)
	} else {
		for tenant, name := range st.SecretUseChanges(r.seen) {
			// If it is out of service now, it was in service then.
			r.pending[certificate{tenant, name}] = r.seen.Index()
		}
	}
	for _, key := range written {
		if _, ok := r.pending[key]; !ok {
			r.pending[key] = 0
		}
	}
	r.seen = st
	return st
}

func everyCandidate(st *fsm.State) map[certificate]uint64 {
	all := map[certificate]uint64{}
	for t := range st.Tenants("") {
		for c := range st.Certificates(t.GetName(), "") {
			all[keyOf(c)] = 0
		}
		for secret := range st.SecretsOf(t.GetName(), "") {
			if secret.GetStoppedRenewal() != nil {
				all[certificate{secret.Tenant, secret.Name}] = 0
			}
		}
	}
	return all
}

// due returns the certificates to release or resume, and the time until the next grace period ends. It
// removes those that need neither from pending.
//
// A write orders its certificates before it creates its revision, so one that has not been in service
// since its order has a grace period. That only saves work: if the revision comes later, it resumes.
func (r *reconciler) due(st *fsm.State, tenant string, names []string) (due []string, graceLeft time.Duration) {
	used := st.SecretsInService(tenant, names)
	neverUsed := map[string]time.Time{}
	for _, name := range names {
		key := certificate{tenant, name}
		c, renewed := st.Certificate(tenant, name)
		switch {
		case renewed == used[name]:
			delete(r.pending, key)
		case renewed && c.Index > r.pending[key]:
			neverUsed[name] = time.Unix(0, c.At)
		default:
			due = append(due, name)
		}
	}
	grace := min(settle+time.Duration(len(neverUsed))*gracePerOrder, maxGrace)
	graceLeft = reconcileIdle
	for _, name := range slices.Sorted(maps.Keys(neverUsed)) {
		if left := grace - r.Now().Sub(neverUsed[name]).Abs(); left > 0 {
			graceLeft = min(graceLeft, left)
		} else {
			due = append(due, name)
		}
	}
	return due, graceLeft
}

// propose releases those of the certificates that are renewed in st, and resumes the others.
func (r *reconciler) propose(ctx context.Context, st *fsm.State, tenant string, names []string) {
	command := &fsmpb.ReconcileRenewals{Tenant: tenant}
	for _, name := range names {
		if c, renewed := st.Certificate(tenant, name); renewed {
			command.Release = append(command.Release, &fsmpb.ReconcileRenewals_Release{Name: name, Index: c.Index})
		} else {
			command.Resume = append(command.Resume, name)
		}
	}
	op := &fsmpb.Command_ReconcileRenewals{ReconcileRenewals: command}
	done, err := r.Cluster.Propose(ctx, &fsmpb.Command{By: fsm.ByCertificates, Op: op})
	if err = cmp.Or(err, fsm.ResultError(done)); err != nil && ctx.Err() == nil {
		r.Log.Warn("cannot stop or resume the renewal of certificates", "tenant", tenant, "error", err)
	}
}
