package review

import (
	"context"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
)

// action is what a review does with a check.
type action int

const (
	skip action = iota
	// report runs the check after the write.
	report
	// enforce runs the check before the write, which its findings may refuse.
	enforce
)

// check finds one kind of harm.
type check struct {
	find   func(*Review, context.Context) ([]wire.FieldError, error)
	policy func(*Review) action
	// refusal returns the error for the findings of an enforced check, or nil to leave that to [Review.Decide].
	refusal func(*Review, []wire.FieldError) error
	// applies, unless it is nil, spares a write the simulation for an enforced check that can find nothing.
	applies func(*Review) bool
	// everyAttempt repeats an enforced check if the write is translated again.
	everyAttempt bool
}

// checks is in the order of a response's findings. Those of probes follow.
var checks = [...]check{
	{
		find: (*Review).overtakenRevisions, policy: whileUnfinished, refusal: refuseUnfinished,
		applies: (*Review).hasSafeguard, everyAttempt: true,
	},
	{find: (*Review).lostCertificates, policy: unlessForced, refusal: refuseImmediately, everyAttempt: true},
	{find: (*Review).unusableLiveData, policy: unlessForcedOrRestored, refusal: refuseImmediately, everyAttempt: true},
	{find: (*Review).providersMovedForOthers, policy: ifProvidersAreSent, refusal: refuseImmediately, everyAttempt: true},
	{
		find: (*Review).openings, policy: unlessDeliberate, refusal: refuseOpenings,
		applies: (*Review).hasAccessControl, everyAttempt: true,
	},
	{find: (*Review).uncheckedOpenings, policy: onRequest},
	{find: (*Review).removals, policy: unlessNamed, refusal: refuseAfterProbes},
	{find: (*Review).planProbes, policy: byProbeMode},
	{find: (*Review).revertedBefore, policy: afterRevert},
	{find: (*Review).removedSites, policy: onRequest},
	{find: (*Review).oldTranslation, policy: onRequest},
	{find: (*Review).queued, policy: onRequest},
	{find: (*Review).skippedSteps, policy: onRequest},
	{find: (*Review).unrecordedProxies, policy: onRequest},
	{find: (*Review).bypasses, policy: onRequest},
	{find: (*Review).convertedPaths, policy: onRequest},
	{find: (*Review).exposedCredentials, policy: onRequest},
	{find: (*Review).pendingCertificates, policy: onRequest},
	{find: (*Review).unusableSecrets, policy: onRequest},
	{find: (*Review).missingKeys, policy: onRequest},
	{find: (*Review).replacedSecrets, policy: onRequest},
	{find: (*Review).unusableEndpoints, policy: onRequest},
	{find: (*Review).ineffectivePreferences, policy: onRequest},
	{find: (*Review).sharedServices, policy: onRequest},
	{find: (*Review).movedProviders, policy: evenWithoutProbes},
}

// onRequest is the policy for every new finding. Released clients fail on notices that they do not know.
func onRequest(r *Review) action {
	if r.WantsAll() {
		return report
	}
	return skip
}

// evenWithoutProbes is like onRequest, but probe=off does not hide the finding from a write to a fleet.
func evenWithoutProbes(r *Review) action {
	if r.intent.AllFindings && r.change.Fleet != "" {
		return report
	}
	return skip
}

func unlessForced(r *Review) action {
	switch {
	case r.intent.Kind == Rollback:
		return onRequest(r)
	case len(r.change.Certificates) == 0 && !r.change.WritesTLS:
		return skip
	case r.intent.Force:
		return onRequest(r)
	}
	return enforce
}

// unlessForcedOrRestored never reports, because the checks that follow the write find the same.
func unlessForcedOrRestored(r *Review) action {
	mayBeUnusable := len(r.change.Secrets) > 0 || len(r.change.RejectedServices) > 0
	if !mayBeUnusable || r.intent.Force || r.intent.Kind == Rollback {
		return skip
	}
	return enforce
}

// ifProvidersAreSent spares reverts and rollbacks, which restore endpoints that the fleet has had.
func ifProvidersAreSent(r *Review) action {
	if r.intent.Kind == Edit && r.change.SendsProviders && !r.intent.Force {
		return enforce
	}
	return skip
}

// unlessDeliberate leaves out the writes that name what they remove: a deletion, and a revert, which has a
// stricter guard of its own. An abort must never fail. The Kubernetes controller forces its writes.
func unlessDeliberate(r *Review) action {
	editsRules := r.intent.Kind == Edit && r.change.WritesRules
	if !r.intent.Force && (editsRules || r.change.Restores > 0) {
		return enforce
	}
	return skip
}

func unlessNamed(r *Review) action {
	in := r.intent
	switch {
	case r.change.Fleet == "", in.Kind == Deletion, in.Quick:
		return skip
	case in.Kind == Revert && r.refusal != "":
		return skip // clients would take the finding for a reason of the refusal, and ask about it
	case in.Kind == Revert, in.Kind == Edit && in.DryRun && in.KnownFindings:
		return report
	case r.threshold(r.fleet()) == preflight.Suspect:
		return enforce
	case in.heedsProbeMode() && in.Probe != "":
		return report
	}
	return onRequest(r)
}

func byProbeMode(r *Review) action {
	in := r.intent
	switch {
	case in.Urgent, r.change.Fleet == "" && len(r.change.Services) == 0:
		return skip
	case in.DryRun && (in.Probe == "" || in.Probe == wire.ProbeOff):
		return skip // the console previews a form while it is being filled in
	case in.DryRun:
		return report
	case r.probeMayRefuse():
		return enforce
	case in.heedsProbeMode() && in.Probe != "":
		return report
	}
	return onRequest(r)
}

func afterRevert(r *Review) action {
	in := r.intent
	switch {
	case len(r.revertedRollouts()) == 0:
		return skip
	case in.Kind == Rollback, in.DryRun && !in.KnownFindings, r.refusal != "":
		return onRequest(r)
	}
	return report
}

func refuseImmediately(_ *Review, found []wire.FieldError) error {
	return problem.New(found[0].Code, "%s", found[0].Detail)
}

// refuseAfterProbes lets one refusal list everything that the caller has to confirm.
func refuseAfterProbes(r *Review, found []wire.FieldError) error {
	r.refusal = found[0].Code
	return nil
}

// heedsProbeMode reports whether the probe mode of the request or of a fleet applies to the write.
func (in Intent) heedsProbeMode() bool {
	isOverridden := in.Force || in.Urgent || in.Probe == wire.ProbeOff
	if isOverridden || in.DryRun {
		return false
	}
	return in.Kind == Edit || in.Kind == Revert || in.Probe != ""
}

// threshold returns the mildest severity that refuses the write in a fleet, or 0 if none does.
func (r *Review) threshold(f *fsmpb.Fleet) preflight.Severity {
	// A read-only cluster refuses the write with a better reason.
	if !r.intent.heedsProbeMode() || r.change.Before.ReadOnly() != nil {
		return 0
	}
	switch {
	case r.intent.Probe == wire.ProbeRefuse, f.GetSettings().GetProbe() == fsmpb.FleetSettings_PROBE_REFUSE:
		return preflight.Suspect
	case f.GetSettings().GetProbe() == fsmpb.FleetSettings_PROBE_OFF, f != nil && rolloutstate.IsManaged(f):
		return 0
	case r.intent.Probe == wire.ProbeWait, r.intent.Probe == wire.ProbeRecheck:
		return preflight.Down
	case r.intent.Probe == "" && r.mayReplaceBackend(f):
		return preflight.Down
	}
	return 0
}

// mayReplaceBackend reports whether a fleet, which may be nil, can lose a backend that a proxy uses.
// Otherwise, a write that asks for no probe needs neither a simulation nor an up-to-date state.
func (r *Review) mayReplaceBackend(f *fsmpb.Fleet) bool {
	change := r.change
	writesBackends := change.WritesRules || change.WritesClusters || len(change.Services) > 0
	if f == nil || !writesBackends {
		return false
	}
	latest, _ := change.Before.Revision(f.GetTenant(), f.GetName(), 0)
	return latest.Len(fsm.TypeListener) > 0 && hasConnectedProxy(change.Before, f)
}

func (r *Review) probeMayRefuse() bool {
	if len(r.change.Services) > 0 && r.intent.heedsProbeMode() {
		for f := range r.change.Before.Fleets(r.change.Tenant, "") { // endpoints may reach any fleet
			if r.threshold(f) != 0 {
				return true
			}
		}
	}
	return r.threshold(r.fleet()) != 0
}
