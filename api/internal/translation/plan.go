package translation

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway"
)

// Plan is a request expressed as a change to the resources of one revision.
type Plan struct {
	// Upsert starts with the raw resources, in request order. Apart from those, Upsert and Delete
	// contain only resources that change.
	Upsert []*fsmpb.Resource
	Delete []*fsmpb.ResourceKey
	// From is the log index of the revision, or 0 if the fleet has none.
	From uint64
	// Warnings and Notices are located in the request.
	Warnings, Notices []wire.FieldError
	// Retranslates is set if the generated resources change exactly as a retranslation would change them.
	Retranslates bool
	// Drift has the generated resources that a retranslation alone would add or update, and Obsolete
	// those that it would delete.
	Drift    []*fsmpb.Resource
	Obsolete []*fsmpb.ResourceKey

	// rawIndex holds the position in the request of each raw resource in Upsert.
	rawIndex []int
	// position holds the position of each document in the request, by ID.
	position map[string]int
	after    *snapshot // nil if no documents remain
}

// planner holds the intermediate results of planning one request.
type planner struct {
	Plan
	req      *Request
	cache    *Cache
	fleet    *fleet
	st       *fsm.State
	base     *fsm.Revision
	recorded *fsmpb.TranslationInputs // of base
	before   *snapshot                // of base; nil if it has no documents
	// changed holds the IDs of the documents that the request adds or updates.
	changed map[string]bool
}

// Plan translates a request against a fleet's latest revision. It returns nil if the request needs
// no translation. A request that must be refused gives a *wire.Problem.
func (c *Cache) Plan(ctx context.Context, st *fsm.State, req *Request) (*Plan, error) {
	base, _ := st.Revision(req.Tenant, req.Fleet, 0)
	if !req.needsTranslation(base) {
		return nil, nil
	}
	key := fleetKey{req.Tenant, req.Fleet}
	f, err := c.open(ctx, key)
	if err != nil {
		return nil, err
	}
	defer c.close(key, f)
	p := &planner{req: req, cache: c, fleet: f, st: st, base: base, changed: map[string]bool{}}
	if base != nil {
		p.From = base.Info.GetIndex()
	}
	if p.recorded, err = recordedInputs(base); err != nil {
		return nil, err
	}
	if p.before, err = f.loadCurrent(ctx, base); err != nil {
		return nil, err
	}
	if err := p.run(ctx); err != nil {
		return nil, err
	}
	return &p.Plan, nil
}

func (p *planner) run(ctx context.Context) error {
	entries, upserts, err := p.editDocuments(ctx)
	if err != nil {
		return err
	}
	edits := p.rawEdits()
	in := p.input(entries, edits)
	if err := p.translate(ctx, entries, in); err != nil {
		return err
	}
	if err := p.addRaw(); err != nil {
		return cmp.Or(p.explainCopies(ctx), err)
	}
	if err := p.report(ctx); err != nil {
		return err
	}
	if err := p.keepLostSecrets(ctx, in); err != nil {
		return err
	}
	p.Upsert = append(p.Upsert, upserts...)
	switch {
	case p.after == nil:
		p.Delete = append(p.Delete, &fsmpb.ResourceKey{TypeUrl: fsm.TypeTranslationInputs, Name: inputsName})
	case p.before == nil || !bytes.Equal(p.before.inputs.GetHash(), p.after.inputs.GetHash()):
		p.Upsert = append(p.Upsert, p.after.inputs)
	}
	generated, removed := p.generatedChanges()
	p.noteFirstPolicy(generated)
	p.Retranslates = len(generated)+len(removed) > 0 && p.after.sameOutput(p.before)
	p.Upsert, p.Delete = append(p.Upsert, generated...), append(p.Delete, removed...)
	return nil
}

// editDocuments returns the fleet's documents after the change, and the resources of those that are
// added or updated. It adds the removed ones to the plan.
func (p *planner) editDocuments(ctx context.Context) (entries []entry, upserts []*fsmpb.Resource, err error) {
	p.position = make(map[string]int, len(p.req.Documents))
	var edited []entry
	for i, a := range p.req.Documents {
		p.position[a.id] = i
		if p.before.decoded(a.version) != nil {
			continue
		}
		doc := cmp.Or(p.fleet.decoded(a.version), a.doc)
		if doc == nil {
			if doc, _ = p.cache.validator().Admit(ctx, a.raw); doc == nil {
				return nil, nil, cmp.Or(ctx.Err(), fmt.Errorf("document %s was valid before, but is not now", a.id))
			}
		}
		p.changed[a.id] = true
		edited, upserts = append(edited, entry{doc, a.hash}), append(upserts, documentResource(doc))
	}
	if p.before != nil {
		entries = p.keptDocuments()
	}
	// Merge the two sorted lists, since sorting thousands of entries again would cost more.
	slices.SortFunc(edited, func(a, b entry) int { return strings.Compare(a.doc.ID, b.doc.ID) })
	merged := make([]entry, 0, len(entries)+len(edited))
	for _, e := range edited {
		i, _ := findEntry(entries, e.doc.ID)
		merged, entries = append(append(merged, entries[:i]...), e), entries[i:]
	}
	return append(merged, entries...), upserts, nil
}

// keptDocuments returns the stored documents that the request neither changes nor removes. It adds
// the removed ones to the plan.
func (p *planner) keptDocuments() []entry {
	deleted := make(map[string]bool, len(p.req.DeleteDocuments))
	for _, id := range p.req.DeleteDocuments {
		deleted[id] = true
	}
	return slices.DeleteFunc(slices.Clone(p.before.entries), func(e entry) bool {
		id := e.doc.ID
		if _, listed := p.position[id]; listed {
			return p.changed[id]
		}
		if !deleted[id] && !p.req.prunes(e.doc) {
			return false
		}
		p.Delete = append(p.Delete, &fsmpb.ResourceKey{TypeUrl: fsm.TypeDocument, Name: id})
		return true
	})
}

// rawEdits returns the raw resources that the request upserts, and nil for those that it removes.
// It adds the removed ones to the plan.
func (p *planner) rawEdits() map[resourceID]*fsmpb.Resource {
	edits := make(map[resourceID]*fsmpb.Resource, len(p.req.Upsert))
	for _, res := range p.req.Upsert {
		edits[resourceID{res.GetTypeUrl(), res.GetName()}] = res
	}
	remove := func(k *fsmpb.ResourceKey) {
		id := resourceID{k.GetTypeUrl(), k.GetName()}
		if _, edited := edits[id]; !edited {
			edits[id], p.Delete = nil, append(p.Delete, k)
		}
	}
	for _, k := range p.req.Delete {
		remove(k)
	}
	for _, url := range p.base.Types() {
		if !p.req.Replace || !fsm.IsServed(url) {
			continue
		}
		for res := range p.base.Resources(url) {
			if p.storedGenerated(url, res.GetName()) == nil {
				remove(keyOf(res))
			}
		}
	}
	return edits
}

// input returns the translator's input for the new revision.
func (p *planner) input(entries []entry, edits map[resourceID]*fsmpb.Resource) gateway.Input {
	if p.req.onlyRetranslates() {
		in := gateway.Replay(documentsOf(entries), p.recorded)
		in.Features = p.features(entries)
		return in
	}
	env := &environment{st: p.st, tenant: p.req.Tenant, fleet: p.req.Fleet, base: p.base, edits: edits}
	written := make(map[string]bool, len(p.position))
	for id := range p.position {
		written[id] = true
	}
	return gateway.Input{
		Documents: documentsOf(entries), KubernetesSemantics: p.req.kubernetesSemantics(p.recorded),
		Environment: withSecrets{env, p.req.pendingSecrets(p.st)}, Written: written, Grace: p.before.oversized(),
		Features:      p.features(entries),
		OIDCProviders: gateway.OIDCProviders(p.recorded, p.req.OIDCProviders), RetiredSessionKeys: p.retireSessionKeys(entries),
		IngressHistory: p.before.ingressHistory(), InlineSites: p.recorded.GetInlineSites(),
	}
}

// initialFeatures returns the features that every new fleet gets.
func initialFeatures() []string {
	return []string{wire.FeaturePolicies, wire.FeatureRequests, wire.FeatureDiscoveredManagers}
}

// features returns the fleet's features after the change. Turning one on drains listeners, so only a
// fleet's first documents get them without asking. A policy asks for its filters.
func (p *planner) features(entries []entry) []string {
	features := slices.Concat(p.recorded.GetFeatures(), p.req.Enable)
	if !p.base.HasDocuments() {
		features = initialFeatures()
	}
	if p.startsServingIngresses(entries) {
		features = append(features, wire.FeatureIngressParity)
	}
	if !slices.Contains(features, wire.FeaturePolicies) && slices.ContainsFunc(entries, isPolicy) {
		features = append(features, wire.FeaturePolicies)
	}
	slices.Sort(features)
	return slices.Compact(features)
}

// translate sets the snapshot of the new revision, unless that has no documents.
func (p *planner) translate(ctx context.Context, entries []entry, in gateway.Input) error {
	if len(entries) == 0 {
		return nil
	}
	result, err := p.fleet.translate(ctx, &p.fleet.translator, in)
	if errors.Is(err, gateway.ErrTooLarge) {
		return problem.New(wire.CodeInvalidDocument, "%v; nothing was stored", err)
	}
	if err != nil {
		return err
	}
	inputs := newResource(fsm.TypeTranslationInputs, inputsName, result.Inputs)
	p.after = &snapshot{entries: entries, inputs: inputs, result: result}
	p.fleet.planned = p.after
	return nil
}

// keepLostSecrets keeps using the secrets that have become unavailable since the last translation.
// Running proxies still have them, so with strict semantics an unrelated change must not remove the
// listeners that work with them. Raw resources behave in the same way.
func (p *planner) keepLostSecrets(ctx context.Context, in gateway.Input) error {
	if p.before == nil || p.after == nil || in.KubernetesSemantics {
		return nil
	}
	lost := p.before.lostSecrets(in.Environment)
	// A secret that no policy needs any longer is not reported.
	maps.DeleteFunc(lost.keyed, func(name string, _ *gateway.KeyedSecret) bool { return !p.after.result.LacksKeyedSecret(name) })
	missing := func(name string) bool { return slices.Contains(p.after.result.Inputs.GetMissingSecrets(), name) }
	if len(lost.keyed) == 0 && !slices.ContainsFunc(lost.names(), missing) {
		return nil
	}
	effect := "its proxies will lose them when they restart"
	if len(lost.keyed) > 0 {
		effect = "the policies that need them will admit nobody"
	}
	p.Notices = append(p.Notices, wire.FieldError{Detail: fmt.Sprintf(
		"the fleet still uses secrets that are no longer available to it (%s), and %s; "+
			"store them again with `ecpctl secrets put`", list(lost.names()), effect)})
	in.Environment = withSecrets{in.Environment, lost}
	return p.translate(ctx, p.after.entries, in)
}

// addRaw adds the raw upserts to the plan, and refuses any use of the reserved prefix. A copy of a
// generated resource is accepted and ignored, so that the output of `get resources` can be applied.
func (p *planner) addRaw() error {
	var errs []wire.FieldError
	fail := func(path, typeURL, name, advice string) {
		if len(errs) < decode.MaxErrors {
			errs = append(errs, wire.FieldError{Path: path, Detail: fmt.Sprintf("%s %q %s", fsm.ShortType(typeURL), name, advice)})
		}
	}
	for i, res := range p.req.Upsert {
		url, name, path := res.GetTypeUrl(), res.GetName(), decode.ItemPath("upsert", i)
		if !reserved(name) {
			p.Upsert, p.rawIndex = append(p.Upsert, res), append(p.rawIndex, i)
			continue
		}
		stored := p.storedGenerated(url, name)
		switch generated := p.after.generated(url, name); {
		case bytes.Equal(stored.GetHash(), res.GetHash()), bytes.Equal(generated.GetHash(), res.GetHash()):
		case stored != nil:
			fail(path, url, name, "is generated from documents: change the documents instead")
		default:
			fail(path, url, name, "has the reserved prefix: give it another name")
		}
	}
	for i, k := range p.req.Delete {
		if url, name := k.GetTypeUrl(), k.GetName(); p.storedGenerated(url, name) != nil {
			fail(decode.ItemPath("delete", i), url, name, "is generated from documents: delete the documents instead")
		}
	}
	if errs == nil {
		return nil
	}
	refusal := problem.New(wire.CodeGeneratedResource,
		"in a fleet with documents, names that start with %q are reserved for generated resources; nothing was stored", fsm.GeneratedPrefix)
	refusal.Errors = errs
	return refusal
}

// explainCopies returns the errors in the documents of a request that addRaw has refused, or nil. A
// document with an error, such as a secret that is restricted to the fleet that it was copied from,
// generates other resources, so valid copies of those look like misuses of the reserved prefix. The
// code remains that of addRaw, because clients may depend on it.
func (p *planner) explainCopies(ctx context.Context) error {
	hasCopies := slices.ContainsFunc(p.req.Upsert, func(res *fsmpb.Resource) bool { return reserved(res.GetName()) })
	var cause *wire.Problem
	if !hasCopies || !errors.As(p.report(ctx), &cause) {
		return nil
	}
	refusal := problem.New(wire.CodeGeneratedResource, "%s", cause.Detail)
	refusal.Errors = cause.Errors
	return refusal
}

// storedGenerated returns a generated resource of the base revision, or nil.
func (p *planner) storedGenerated(typeURL, name string) *fsmpb.Resource {
	if p.before == nil || !reserved(name) {
		return nil
	}
	res, _ := p.base.Resource(typeURL, name)
	return res
}
