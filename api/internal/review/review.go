package review

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic"
)

const (
	// maxFindings is the number of findings of one kind, such as removed protections, that a response
	// lists. The rest are only counted.
	maxFindings = 20
	// reportTimeout limits the checks that follow a write.
	reportTimeout = 5 * time.Second
)

// Deps is what the checks need besides the two states.
type Deps struct {
	// Probes is nil if the node cannot probe.
	Probes   probe.Sender
	LogProbe func(fleet string, plan *preflight.Plan)
	// ShareProbe receives the results of the probes of a write that has been applied.
	ShareProbe func(ctx context.Context, tenant, fleet string, probed []preflight.ProbedBackend)
	// Traffic returns the recent statistics of the old rules.
	Traffic func(ctx context.Context, tenant, fleet string, changes []impact.Change) traffic.Routes
	// Sites caches the site lists of stored revisions, and Explained returns the input for such a list.
	Sites        *sitelist.Cache
	Explained    func(st *fsm.State, fleet string, rev *fsm.Revision) explain.Fleet
	Translations *translation.Cache
	// SameValue compares the decrypted content of two versions of a secret.
	SameValue func(a, b *fsmpb.Secret) bool
	// Reserve waits until the request may decode stored bytes. EndTurn lets other expensive requests run.
	Reserve func(size int) error
	EndTurn func()
}

// Review is the review of one write. Its steps are Enforce for each attempt, Decide if that IsDue, the
// write itself, Report and Probe.
type Review struct {
	deps   Deps
	intent Intent
	// isStored marks a review from [OfStored], whose states before and after are both the present one.
	isStored bool
	attempt

	// found has the findings of each check that has run, by its position. A check runs only once: if the
	// write has to be translated again, somebody else has changed the fleet, and not this write.
	found map[int][]wire.FieldError
	// early has the probes that may refuse the write, and late those that follow it. They move to
	// finished when they have run.
	early, late, finished []fleetProbe
	// probed has the findings of the probes, and passed describes the other backends.
	probed []wire.FieldError
	passed []string
	// refusal is the code of a finding that refuses the write, or "".
	refusal wire.Code
}

// attempt has what the checks of one [Change] share.
type attempt struct {
	change Change
	// after is nil until a check runs. from and to are then the fleet's latest revisions, which may be nil.
	after    *fsm.State
	from, to *fsm.Revision
	// changed is the difference between from and to.
	changed  []*fsmpb.Change
	compared *comparison
	// removes is the result of [Review.mayRemove], or nil.
	removes *bool
	// uncompared says why [Review.openings] may have missed something, or is "".
	uncompared string
}

// New returns the review of a write.
func New(deps Deps, intent Intent) *Review {
	return &Review{deps: deps, intent: intent, found: map[int][]wire.FieldError{}}
}

// WantsAll reports whether the caller gets every finding.
func (r *Review) WantsAll() bool {
	return r.intent.AllFindings && (r.intent.DryRun || r.intent.Probe != wire.ProbeOff)
}

// MayRefuse reports whether a write needs an up-to-date state, because a check may refuse it.
func (r *Review) MayRefuse(st *fsm.State, scope Scope) bool {
	trial := &Review{intent: r.intent, attempt: attempt{change: Change{Scope: scope, Before: st}}}
	return trial.needs(enforce)
}

// Enforce begins an attempt, and runs the checks that may refuse it. It sends no probe.
func (r *Review) Enforce(ctx context.Context, change Change) error {
	r.attempt = attempt{change: change}
	for i, c := range checks {
		_, hasRun := r.found[i]
		isDue := (!hasRun || c.everyAttempt) && c.policy(r) == enforce
		applies := isDue && (c.applies == nil || c.applies(r))
		if !applies || !r.simulate() {
			continue
		}
		found, err := c.find(r, ctx)
		if err == nil && len(found) > 0 {
			err = c.refusal(r, found)
		}
		if err != nil {
			return err
		}
		r.found[i] = found
	}
	return nil
}

// Precondition returns the facts on which the current attempt's review rests, or nil if Apply need not
// or cannot compare them.
func (r *Review) Precondition() *fsmpb.ExpectSafeguards {
	if r.change.Before.FeatureLevel() < fsm.LevelSafeDefaults {
		return nil
	}
	// Otherwise, a rollback could remove a login that another job adds in the meantime.
	needsRevision := r.change.Restores > 0 && unlessDeliberate(r) == enforce
	if !needsRevision && !r.heedsSafeguards() {
		return nil
	}
	expected := &fsmpb.ExpectSafeguards{Fleet: r.change.Fleet}
	if needsRevision {
		expected.Revision = r.fleet().GetRevision()
	}
	isConsidered := whileUnfinished(r) == enforce || !r.heedsSafeguards()
	if isConsidered && r.simulate() {
		expected.Override = r.change.Override()
		expected.KeptSince = r.running().GetKeptSince()
	}
	return expected
}

// IsDue reports whether [Review.Decide] must precede the write.
func (r *Review) IsDue() bool { return len(r.early) > 0 || r.refusal != "" }

// Decide runs the probes that may refuse the write, and returns the refusal.
func (r *Review) Decide(ctx context.Context) error {
	r.runProbes(ctx, r.early, probe.MaxTime)
	r.early = nil
	if r.refusal == "" {
		return nil
	}
	reason := "the change removes something that it does not name; to confirm it, repeat the request with probe=off"
	if r.refusal == wire.CodeBackendUnreachable {
		reason = "a new backend fails where the previous one works; correct it, or repeat the request with probe=off"
	}
	r.Report(ctx) // a confirmed write has probe=off, and gets no findings
	p := problem.New(r.refusal, "nothing was written: %s", reason)
	p.Errors = r.Findings()
	return p
}

// HasReport reports whether [Review.Report] may have anything to do.
func (r *Review) HasReport() bool { return r.needs(report) }

func (r *Review) needs(a action) bool {
	return slices.ContainsFunc(checks[:], func(c check) bool { return c.policy(r) == a })
}

// Report runs the remaining checks. They compare whole revisions, and the proxies of a large fleet can
// apply the change in the meantime.
func (r *Review) Report(ctx context.Context) {
	if !r.intent.DryRun {
		// A write that has succeeded just before its deadline must not lose its findings.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
		defer cancel()
	}
	_ = r.report(ctx) // a notice must not fail a write
}

// report runs all remaining checks, even if one fails.
func (r *Review) report(ctx context.Context) (failure error) {
	for i, c := range checks {
		if _, hasRun := r.found[i]; hasRun || c.policy(r) != report {
			continue
		}
		if r.simulate() {
			found, err := c.find(r, ctx)
			r.found[i] = found
			failure = cmp.Or(failure, err)
		}
	}
	return failure
}

// Probe runs the probes whose findings are only notices, and shares the results of all. A dry run waits
// as long as a refusal would, and shares nothing, because no site has its backends.
func (r *Review) Probe(ctx context.Context) {
	if r.intent.DryRun {
		r.runProbes(ctx, r.late, probe.MaxTime)
		return
	}
	r.runProbes(ctx, r.late, maxReportWait)
	r.late = nil
	for _, p := range r.finished {
		r.deps.ShareProbe(ctx, r.change.Tenant, p.fleet, p.plan.Probed())
	}
}

// Findings returns the findings so far.
func (r *Review) Findings() (all []wire.FieldError) {
	for i := range checks {
		all = append(all, r.found[i]...)
	}
	all = append(all, r.probed...)
	for i := range all {
		all[i].Finding = r.intent.AllFindings
	}
	return all
}

// Passed describes the probed backends without a finding.
func (r *Review) Passed() []string { return r.passed }

// simulate reports whether the write has an effect to review. A rejected or repeated command gets its
// result from the real write.
func (r *Review) simulate() bool {
	if r.after != nil {
		return true
	}
	if r.after = r.change.Simulate(); r.after == nil {
		return false
	}
	r.from, _ = r.change.Before.Revision(r.change.Tenant, r.change.Fleet, 0)
	r.to, _ = r.after.Revision(r.change.Tenant, r.change.Fleet, 0)
	if r.from != r.to {
		r.changed = r.to.Info.GetChanged()
	}
	return true
}

// fleet returns the changed fleet before the write, or nil.
func (r *Review) fleet() *fsmpb.Fleet {
	f, _ := r.change.Before.Fleet(r.change.Tenant, r.change.Fleet)
	return f
}

// users returns the sorted names of the fleets that use some services or secrets after the write.
func (r *Review) users(kind fsmpb.Reference_Kind, names ...string) (fleets []string) {
	for _, users := range r.after.FleetsUsing(r.change.Tenant, kind, names) {
		fleets = append(fleets, users...)
	}
	if r.isStored { // an approval delivers nothing to other fleets
		fleets = slices.DeleteFunc(fleets, func(name string) bool { return name != r.change.Fleet })
	}
	slices.Sort(fleets)
	return slices.Compact(fleets)
}

// list returns a finding for each of the first details. rest describes the others, which are counted.
func list(code wire.Code, details []string, rest string) (out []wire.FieldError) {
	for _, detail := range details[:min(len(details), maxFindings)] {
		out = append(out, wire.FieldError{Code: code, Detail: detail})
	}
	if more := len(details) - len(out); more > 0 {
		out = append(out, wire.FieldError{Code: code, Detail: fmt.Sprintf("%s: %d", rest, more)})
	}
	return out
}
