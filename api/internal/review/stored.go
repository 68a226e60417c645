package review

import (
	"context"
	"errors"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// OfStored returns the review of the difference between two stored revisions, for whoever approves it. from
// may be nil. It is that of a forced dry run which names no removal, because a revision does not record
// which ones its author has named. Its steps are [Review.CheckStored] and [Review.ProbeStored].
func OfStored(deps Deps, hasFleet func(name string) bool, st *fsm.State, from, to *fsm.Revision) *Review {
	intent := Intent{DryRun: true, Force: true, KnownFindings: true, AllFindings: true, HasFleet: hasFleet}
	switch {
	case from != nil && from.Info.GetRevision()+1 != to.Info.GetRevision():
		// Any of several revisions may be an edit, which gets the most checks.
	case to.Info.GetRollbackOf() > 0:
		intent.Kind = Rollback
	case to.Info.GetRevertOf() > 0:
		intent.Kind = Revert
	}
	r := New(deps, intent)
	r.isStored = true
	scope := Scope{Tenant: to.Info.GetTenant(), Fleet: to.Info.GetFleet(), WritesTLS: true}
	r.attempt = attempt{change: Change{Scope: scope, Before: st}, after: st, from: from, to: to, changed: fsm.Diff(from, to)}
	return r
}

// CheckStored runs the checks that need no probe. A check that fails is an error, and never passes.
func (r *Review) CheckStored(ctx context.Context) error {
	c, err := r.compare(ctx)
	if err != nil {
		return err
	}
	r.uncompared = c.losses.Incomplete
	r.addSecretsToScope()
	return r.report(ctx)
}

// addSecretsToScope treats some secrets as written by the change: those that came with its revisions, and
// those that it starts to use, if they have changed since. Secrets that the fleet may not use stay unread.
func (r *Review) addSecretsToScope() {
	scope := &r.change.Scope
	added := fsm.AddedSecrets(r.from, r.to)
	for x := range r.after.SecretsOf(scope.Tenant, "") {
		if x.GetIndex() <= r.fromIndex() || !fsm.Serves(x, scope.Fleet) {
			continue
		}
		if _, isAdded := slices.BinarySearch(added, x.GetName()); !isAdded && !r.cameWithRevision(x) {
			continue
		}
		scope.Secrets = append(scope.Secrets, x.GetName())
		if len(x.GetInfo().GetCertificates()) > 0 {
			scope.Certificates = append(scope.Certificates, x.GetName())
		}
	}
}

// fromIndex returns the log index of the earlier revision, or 0.
func (r *Review) fromIndex() uint64 {
	if r.from == nil {
		return 0
	}
	return r.from.Info.GetIndex()
}

// earlierSecrets returns the secrets without the change.
func (r *Review) earlierSecrets() explain.SecretSource {
	if !r.isStored {
		return r.change.Before
	}
	return previousSecrets{st: r.after, names: r.change.Secrets, before: r.fromIndex()}
}

// previousSecrets has the secrets of a state, but for some names the versions from before a stored change.
type previousSecrets struct {
	st *fsm.State
	// names is sorted.
	names []string
	// before is the log index of the revision before the change.
	before uint64
}

// Secret implements [explain.SecretSource].
func (s previousSecrets) Secret(tenant, name string) (*fsmpb.Secret, bool) {
	if _, isChanged := slices.BinarySearch(s.names, name); !isChanged {
		return s.st.Secret(tenant, name)
	}
	for past := range s.st.PastSecrets(tenant, name) {
		if past.GetSecret().GetIndex() <= s.before {
			return past.GetSecret(), true
		}
	}
	return nil, false
}

// ProbeStored probes the new backends now, or adds a finding that says why it cannot. The results are not
// shared, because most proxies do not use these backends yet.
func (r *Review) ProbeStored(ctx context.Context, isOperator bool) error {
	if err := r.awaitTurn(); err != nil {
		return err
	}
	before := preflight.Fleet{Tenant: r.change.Tenant, Name: r.change.Fleet, State: r.after, Revision: r.from}
	after := before
	after.Revision = r.to
	plan := preflight.ForChange(preflight.Change{Before: before, After: after}, preflight.MaxRequests)
	if plan == nil {
		return nil
	}
	p := fleetProbe{fleet: r.change.Fleet, plan: plan}
	if obstacle := r.probeObstacle(isOperator); obstacle != nil {
		r.recordNoResult(p, obstacle)
		return nil
	}
	r.runProbes(ctx, []fleetProbe{p}, probe.MaxTime)
	return nil
}

// probeObstacle returns why stored revisions cannot be probed, or nil.
func (r *Review) probeObstacle(isOperator bool) error {
	latest, _ := r.after.Revision(r.change.Tenant, r.change.Fleet, 0)
	switch {
	case !isOperator: // a probe bypasses logins and allow lists
		return errors.New("only the fleet's operators may probe them")
	case latest != r.to:
		return errors.New("only the latest revision is probed")
	case r.deps.Probes == nil, r.fleet().GetSettings().GetProbe() == fsmpb.FleetSettings_PROBE_OFF:
		return errors.New("its probes are turned off")
	case !hasConnectedProxy(r.after, r.fleet()):
		return errors.New("no proxy is connected")
	}
	return nil
}
