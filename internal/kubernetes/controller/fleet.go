package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// fleet reconciles one Gateway with its fleet. Other queues use only its atomic fields and its
// reporter; the rest belongs to the worker of the fleet queue.
type fleet struct {
	*leader
	bisection
	reporter reporter
	sites    siteCheck
	pacer    pacer

	name string
	// exists means that the tenant has the fleet, with the controller's label.
	exists atomic.Bool
	// dirty means that something that the fleet depends on has changed since plan was made.
	dirty atomic.Bool
	// dependencies has the IDs that plan was made from. It is nil while a plan is being made.
	dependencies atomic.Pointer[documents]
	// needs is nil until the first plan. Until then, the fleet keeps all endpoints and secrets.
	needs           atomic.Pointer[needs]
	credentialNeeds atomic.Pointer[credentialNeeds]
	// ingressSecrets has the names of the certificates of Ingresses. It is nil until the first plan.
	ingressSecrets atomic.Pointer[map[string]bool]
	// rejection is nil until [leader.syncPods] has asked the nodes.
	rejection atomic.Pointer[rejection]

	// stored has the documents of the fleet's latest revision, as of the log index.
	stored          documents
	index, revision uint64
	// owner is the UID in the fleet's labels. No other Gateway's secrets or documents may be written.
	owner string
	// base is the starting point for the next change. It is stored, except after a failure.
	base documents
	plan *plan
	// retranslated means that this term has tried to roll out the output of an upgraded translator.
	retranslated bool
	// refusedStubs is keyed by ID, and sentProviders has the time of each issuer's last written discovery.
	refusedStubs  map[string]refusedStub
	sentProviders map[string]time.Time
	// setbacks is keyed by the ID of a placeholder.
	setbacks map[string]setback
	// ingressGateway is that of the latest plan, or nil.
	ingressGateway *ingressGateway
	// exempted is the result of [readExemptions], and reportedExemptions is the subject of the last Event.
	exempted           map[string]bool
	reportedExemptions string
}

// needs holds the names of the tenant's resources that a fleet uses, or is about to use.
type needs struct{ endpoints, secrets map[string]bool }

// plan compares the cluster with the fleet's base.
type plan struct {
	// selection has every change postponed.
	*selection

	gateway *object // nil if the fleet must be removed
	// urgent means that the selection deletes something or may revoke access, which must not wait.
	urgent bool
}

func (f *fleet) wake() {
	f.dirty.Store(true)
	f.fleetQueue.Add(f.name)
}

func (f *fleet) dependsOn(ids []string) bool {
	all := f.dependencies.Load()
	return all == nil || slices.ContainsFunc(ids, func(id string) bool { _, ok := (*all)[id]; return ok })
}

func (l *leader) syncFleet(ctx context.Context, name string) error {
	f := l.track(name)
	remote, err := f.fetch(ctx)
	if remote == nil {
		return err
	}
	f.warnIfForbidden()
	if remote.Index != f.index {
		stored, err := f.load(ctx, remote.Revision)
		if err != nil {
			return err
		}
		f.setStored(stored, remote.Index, remote.Revision)
	}
	p, err := f.progress(ctx, remote)
	if err != nil {
		return err
	}
	f.reportFindings(p)
	if p.failed && p.To != f.handled {
		if err := f.recover(ctx, p); err != nil {
			return err
		}
	} else if !p.failed && p.To == f.handled && p.To > 0 { // a paused rollout has resumed
		f.base, f.plan, f.handled, f.rolledBack = f.stored, nil, 0, false
	}
	f.updatePacing(ctx)
	if f.dirty.Swap(false) || f.plan == nil {
		f.exempted = readExemptions(remote.Labels)
		if err := f.makePlan(ctx); err != nil {
			f.plan = nil
			return err
		}
		f.reportExemptions()
	}
	f.holdCulprits(p)
	if f.harm != nil {
		f.holdSuspects(f.harm, remote.Labels)
		f.harm = nil
	}
	if err := f.updateHolds(ctx, remote, p); err != nil {
		return err
	}
	f.stubHeldPolicies()
	if f.dependencies.Load() == nil { // only now does the view include those of the held changes
		f.dependencies.Store(new(maps.Clone(f.plan.view.seen)))
	}
	return f.advance(ctx, remote, p)
}

// fetch returns the fleet, and creates it if necessary. It returns nil if there is nothing to manage.
func (f *fleet) fetch(ctx context.Context) (*wire.Fleet, error) {
	gateway := f.gatewayOf(f.name)
	remote, err := f.API.GetFleet(ctx, f.name)
	if client.CodeOf(err) == wire.CodeFleetNotFound {
		if gateway == nil {
			f.forget()
			return nil, nil
		}
		f.bisection = bisection{}
		labels := map[string]string{labelManagedBy: f.Name, labelExempt + "0": noExemptions}
		if _, err = f.API.PutFleet(ctx, f.name, wire.FleetPut{Labels: labels}); err != nil {
			return nil, fmt.Errorf("create the fleet: %w", err)
		}
		f.Log.Info("created a fleet", "fleet", f.name, "gateway", gateway.id)
		remote, err = f.API.GetFleet(ctx, f.name)
	}
	if err != nil {
		return nil, fmt.Errorf("read the fleet: %w", err)
	}
	if f.exists.Store(remote.Labels[labelManagedBy] == f.Name); f.exists.Load() {
		if err := f.setSiteCheck(ctx, remote, gateway); err != nil {
			return nil, err
		}
		return f.recordOwner(ctx, remote, gateway)
	}
	if gateway == nil {
		f.forget()
		return nil, nil
	}
	f.index = 0
	f.dependencies.Store(&documents{})
	f.needs.Store(&needs{})
	f.credentialNeeds.Store(&credentialNeeds{})
	f.publish(&outcome{holds: map[string]heldObject{gateway.id: {gateway, hold{reasonFleetNotManaged, fmt.Sprintf(
		"tenant %s already has a fleet %s, which this controller does not manage; delete it, or give it the label %s=%s",
		f.API.Tenant(), f.name, labelManagedBy, f.Name)}}}})
	return nil, nil
}

// forget stops tracking a fleet that is gone.
func (f *fleet) forget() {
	f.mu.Lock()
	delete(f.fleets, f.name)
	f.mu.Unlock()
	f.metrics.held.DeleteLabelValues(f.name)
	f.metrics.blockedIngresses.DeleteLabelValues(f.name)
	f.metrics.skippedExtensions.DeleteLabelValues(f.name)
	f.collectGarbage()
	for id := range f.reporter.latest().statuses {
		f.statusQueue.Add(id)
	}
	if f.gatewayOf(f.name) != nil { // it has been created again meanwhile
		f.fleetQueue.Add(f.name)
	}
}

// load reads the documents of a revision.
func (f *fleet) load(ctx context.Context, revision uint64) (documents, error) {
	loaded := documents{}
	if revision == 0 {
		return loaded, nil
	}
	for text, err := range f.API.Documents(ctx, f.name, revision) {
		if err != nil {
			return nil, fmt.Errorf("read revision %d: %w", revision, err)
		}
		o, err := parseDocument(text)
		if err != nil {
			return nil, err
		}
		// Without the kind, its objects would seem to have been deleted. Without a Gateway, all are removed anyway.
		// So are Ingresses, once no Gateway may serve them.
		if i := f.objects[o.kind]; (i == nil || !i.HasSynced()) && f.gatewayOf(f.name) != nil && o.kind != kindIngress {
			return nil, fmt.Errorf("the fleet has the document %s, but the controller cannot list that kind; "+
				"install its CRD, or remove the document with `ecpctl delete document`", o.id)
		}
		loaded[o.id] = o
	}
	return loaded, nil
}

func (f *fleet) setStored(stored documents, index, revision uint64) {
	if f.index == 0 || revision != f.revision || f.base.equal(f.stored) {
		f.base = stored
	}
	f.stored, f.index, f.revision, f.plan = stored, index, revision, nil
}

// makePlan writes the fleet's secrets, and compares its documents.
func (f *fleet) makePlan(ctx context.Context) error {
	f.dependencies.Store(nil)
	current := f.gatewayOf(f.name)
	if current != nil && string(current.UID) != f.owner {
		return errNewOwner
	}
	gateway, previous := f.withoutRefusedIngresses(f.withDefaultBind(current)), maps.Clone(f.base)
	v := f.policyView(gateway, previous)
	v.readContent = func(o *object) *object { return f.readContent(ctx, o) }
	if err := f.needCredentials(ctx, v.neededCredentials(previous)); err != nil {
		return err
	}
	f.checkPolicies(v)
	owners, versions := v.listenerOwners(gateway, f.base)
	secrets := v.neededSecrets(v.ingressVersions(previous))
	f.ingressSecrets.Store(new(maps.Clone(secrets)))
	maps.Copy(secrets, v.neededSecrets(versions))
	old := f.needs.Load()
	if old != nil {
		f.need(old.endpoints, secrets)
	} else {
		f.need(selectDocuments(v, gateway, f.base, acceptNone).endpoints, secrets)
	}
	if err := f.secrets.syncAll(ctx, slices.Collect(maps.Keys(secrets))); err != nil {
		return err
	}
	for _, o := range owners {
		v.marked[o.id] = markSecrets(o, f.secretProblems(v, o))
		if old := previous[o.id]; old != nil { // a deleted Secret must leave a held Gateway too
			previous[o.id] = markSecrets(old, f.secretProblems(v, old))
		}
	}
	f.markIngresses(v, previous)
	f.setPlan(v, gateway, previous)
	f.need(f.plan.endpoints, secrets)
	return nil
}

func (f *fleet) setPlan(v *view, gateway *object, previous documents) {
	f.plan = &plan{selection: selectDocuments(v, gateway, previous, acceptNone), gateway: gateway}
	for id, o := range f.base {
		f.plan.urgent = f.plan.urgent || !same(o, f.plan.documents[id])
	}
	for _, o := range v.placeholders {
		f.plan.urgent = f.plan.urgent || f.base[o.id] == nil
	}
	for id := range v.policies {
		f.plan.urgent = f.plan.urgent || f.base[id] == nil && f.plan.documents[id] != nil
	}
	// A search tries these first anyway, and must wait for each verdict.
	for id, o := range f.plan.postponed {
		f.plan.urgent = f.plan.urgent || !f.searching && len(f.groups) == 0 && f.holds.current[id].object == nil && changesAccessRules(previous[id], o)
	}
}

func acceptNone(string) bool { return false }

// need records what the fleet uses, and queues whatever it has started or stopped using.
func (f *fleet) need(endpoints, secrets map[string]bool) {
	old := f.needs.Swap(&needs{endpoints, secrets})
	if old == nil {
		old = &needs{}
		f.collectGarbage()
	}
	for q, sets := range map[*queue][2]map[string]bool{
		f.endpoints.queue: {old.endpoints, endpoints}, f.secrets.queue: {old.secrets, secrets},
	} {
		for i, set := range sets {
			for name := range set {
				if !sets[1-i][name] {
					q.Add(name)
				}
			}
		}
	}
}

// advance makes the next write, if one is due.
func (f *fleet) advance(ctx context.Context, remote *wire.Fleet, p progress) error {
	if err := f.permitted(); err != nil {
		f.reportForbidden(p, err)
		return nil
	}
	// Each revision restarts the rollout, so changes are batched until the previous one is over.
	busy := p.running || f.awaitsVerdict(p)
	if !p.running {
		f.publish(f.outcome(p))
	}
	if wait := time.Until(f.notBefore); wait > 0 {
		f.fleetQueue.AddAfter(f.name, wait)
		return nil
	}
	if f.awaitsFirstACK(p) {
		// Abandon the bisection. A route that was tried before the repaired Gateway would be blamed for
		// the rejection of the old Gateway.
		f.groups = nil
		return nil
	}
	removals := !f.plan.documents.equal(f.base) || f.rolledBack && !f.base.equal(f.stored)
	switch {
	case removals && (f.plan.urgent || !busy) && (f.rolledBack || f.suspectAll || len(f.groups) > 0):
		return f.write(ctx, p, nil)
	case f.plan.urgent:
		// The waiting changes go along, because one of them may replace what is removed.
	case busy:
		f.fleetQueue.AddAfter(f.name, p.pollAfter())
		return nil
	case f.plan.gateway == nil && len(f.stored) == 0:
		return f.remove(ctx)
	case remote.NeedsRetranslation && !f.retranslated && f.plan.gateway != nil:
		return f.retranslate(ctx)
	}
	f.rolledBack = false
	changes := f.pace(f.nextChanges(), func(changes []string) bool { return f.replacesListener(ctx, changes) })
	if len(changes) > 0 || !f.plan.documents.equal(f.stored) || f.unsentProviders(f.plan.documents) != nil {
		return f.write(ctx, p, changes)
	}
	return nil
}

// awaitsFirstACK reports whether the fleet's first rollout is paused because proxies reject the
// Gateway itself, perhaps for a busy port. The Gateway then stays in the fleet although it is held:
// nothing can be served without it, and the nodes resend it until a proxy accepts it.
func (f *fleet) awaitsFirstACK(p progress) bool {
	if !p.failed || p.From > 0 || f.plan.gateway == nil {
		return false
	}
	held := f.holds.current[f.plan.gateway.id].object
	return held != nil && same(held, f.stored[held.id])
}

// write creates a revision with some of the postponed changes, and with all removals.
func (f *fleet) write(ctx context.Context, p progress, changes []string) error {
	if waits, err := f.awaitsDefinitions(ctx); waits {
		return err
	}
	target, err := f.prepare(ctx, changes)
	if err != nil {
		return err
	}
	set, upserted := f.changeSet(target, changes)
	t := f.newTrial(p, changes)
	if t.immediate = len(changes) == 0 && (f.rolledBack || f.plan.gateway == nil); t.immediate {
		set.Strategy = &wire.Strategy{Preset: "now"}
		if f.rolledBack && f.harmed { // a removal can be the cause, so it must not reach all proxies at once
			set.Strategy.Preset = "prove"
		}
	}
	changed, err := f.API.Change(ctx, f.name, set, client.ChangeOptions{Force: true})
	// A document that needs a higher feature level must not hold up the others either.
	isTooNew := client.CodeOf(err) == wire.CodeNotFinalized
	if (isRefusal(err) || isTooNew) && len(changes) > 0 {
		f.refused(t, upserted, err)
		f.fleetQueue.Add(f.name)
		return nil
	}
	refusal, _ := errors.AsType[*client.Error](err)
	if isRefusal(err) && (f.setBack(t, upserted, refusal) || f.refuseStubs(upserted, describe(refusal))) {
		f.wake()
		return nil
	}
	if len(changes)+len(t.placeholders) > 0 && f.tooSlow(ctx, err) {
		f.timedOut(t)
		f.fleetQueue.Add(f.name)
		return nil
	}
	if err != nil {
		return fmt.Errorf("change the documents: %w", err)
	}
	f.Log.Debug("changed a fleet", "fleet", f.name, "revision", changed.Revision, "documents", set.Message)
	index := changed.Index
	if changed.Revision == f.revision { // the documents differed only in their defaults
		index = f.index
	}
	f.markProvidersSent()
	f.base = f.stored
	f.setStored(target.documents, index, changed.Revision)
	f.started(t, p)
	f.fleetQueue.Add(f.name)
	return nil
}

// changeSet returns the request that turns the stored documents into target, and the IDs of its documents.
func (f *fleet) changeSet(target *selection, changes []string) (wire.ChangeSet, []string) {
	set := wire.ChangeSet{
		ExpectRevision: new(f.revision), Semantics: wire.SemanticsKubernetes,
		// Endpoints and secrets are written separately, and retried if that fails.
		With: &wire.LiveNames{Secrets: f.usableSecrets()}, OIDCProviders: f.unsentProviders(target.documents),
		KeepValid: f.edits(changes),
	}
	var upserted []string
	for id, o := range target.documents {
		if !same(o, f.stored[id]) {
			upserted = append(upserted, id)
			set.Documents = append(set.Documents, o.document)
		}
	}
	for id := range f.stored {
		if target.documents[id] == nil {
			set.DeleteDocuments = append(set.DeleteDocuments, id)
		}
	}
	set.Message = cmp.Or(summarize(slices.Concat(upserted, set.DeleteDocuments)), "OIDC discovery")
	return set, upserted
}

// with returns the selection that accepts some of the postponed changes.
func (p *plan) with(changes []string) *selection {
	accepted := map[string]bool{}
	for _, id := range changes {
		accepted[id] = true
	}
	// A new Service or policy that only a change leads to is part of that change.
	return selectDocuments(p.view, p.gateway, p.previous, func(id string) bool {
		return accepted[id] || p.postponed[id] == nil
	})
}

// prepare selects the documents for a write, and writes the endpoints that they add.
func (f *fleet) prepare(ctx context.Context, changes []string) (*selection, error) {
	if len(changes) == 0 {
		return f.plan.selection, nil
	}
	target := f.plan.with(changes)
	// The target has more dependencies, and one of them may have changed since it was read.
	f.dependencies.Store(nil)
	f.dirty.Store(true)
	endpoints := maps.Clone(f.plan.endpoints)
	var added []string
	for name := range target.endpoints {
		if !endpoints[name] {
			endpoints[name], added = true, append(added, name)
		}
	}
	f.need(endpoints, f.needs.Load().secrets)
	return target, f.endpoints.syncAll(ctx, added)
}

func (f *fleet) usableSecrets() (names []string) {
	for name := range f.needs.Load().secrets {
		if f.secrets.get(name).allows(f.name) {
			names = append(names, name)
		}
	}
	return names
}

// summarize returns the message of a revision.
func summarize(ids []string) string {
	const named = 5
	slices.Sort(ids)
	if len(ids) <= named {
		return strings.Join(ids, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(ids[:named], ", "), len(ids)-named)
}

// retranslate rolls out the effect of an upgrade on its own, so that no route is blamed for it.
func (f *fleet) retranslate(ctx context.Context) error {
	set := wire.ChangeSet{ExpectRevision: new(f.revision), Retranslate: true, Message: "retranslate after an upgrade"}
	changed, err := f.API.Change(ctx, f.name, set, client.ChangeOptions{Force: true})
	if f.retranslated = err == nil || isRefusal(err); err != nil {
		return fmt.Errorf("retranslate the documents: %w", err)
	}
	f.recorder.Eventf(f.plan.gateway.reference(), corev1.EventTypeNormal, "Retranslated",
		"The upgraded control plane generates different Envoy configuration, which revision %d rolls out", changed.Revision)
	f.fleetQueue.Add(f.name)
	return nil
}

// remove deletes an empty fleet. It stays while it has raw resources, connected proxies or agents.
func (f *fleet) remove(ctx context.Context) error {
	for _, err := range f.API.Resources(ctx, f.name, client.ResourceQuery{}) {
		if client.CodeOf(err) != wire.CodeRevisionNotFound {
			return err
		}
	}
	_, err := f.API.DeleteFleet(ctx, f.name, false)
	if client.CodeOf(err) == wire.CodeFleetHasProxies {
		return nil
	} else if err != nil {
		return fmt.Errorf("delete the fleet: %w", err)
	}
	f.Log.Info("deleted a fleet", "fleet", f.name)
	f.exists.Store(false)
	f.forget()
	return nil
}
