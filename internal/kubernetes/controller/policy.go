package controller

import (
	"cmp"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// This file finds Envoy Gateway's policies for a fleet. access.go keeps those that control access
// from failing open.

// policyKinds attach to Gateways, ListenerSets and routes in their own namespace.
var policyKinds = []string{
	policyapi.KindSecurityPolicy, policyapi.KindClientTrafficPolicy, policyapi.KindBackendTrafficPolicy,
}

// policy is the typed field of an object of policyKinds.
type policy struct {
	policyapi.Targets

	// access means that the policy's targets must never be served without it.
	access bool
	// settings has only [policyapi.AnnotationSettings], or is nil.
	settings fields
	// invalid is the message of a stub.
	invalid string
	// issuer is set if the policy needs OIDC discovery.
	issuer string
	// ownBackend means that the OIDC provider is reached through backendRefs.
	ownBackend bool
	// urls are those that are not covered by backendRefs.
	urls []string
	// selectorErr is set if one of the selectors has a field that the controller would ignore.
	selectors   []targetSelector
	selectorErr error
	// failsOpen and merges are set only for an EnvoyExtensionPolicy.
	failsOpen, merges bool
}

func readPolicy(o *object, spec fields) *policy {
	doc := decode[struct {
		Metadata struct{ Annotations map[string]string }
		Spec     policyapi.SecurityPolicySpec // the other kinds have the same fields for targets
	}](o.document)
	p := &policy{Targets: doc.Spec.Targets, invalid: doc.Metadata.Annotations[policyapi.AnnotationInvalid]}
	if value, set := doc.Metadata.Annotations[policyapi.AnnotationSettings]; set {
		p.settings = fields{policyapi.AnnotationSettings: value}
	}
	tls, _ := spec["tls"].(fields)
	p.access = o.kind == policyapi.KindSecurityPolicy || p.invalid != "" || p.settings != nil ||
		spec["clientIPDetection"] != nil || tls["clientValidation"] != nil
	if o.kind == kindExtensionPolicy {
		p.failsOpen = policyapi.MayFailOpen(spec)
		p.merges = spec["mergeType"] != nil
	}
	p.selectors = decode[struct{ Spec selectors }](o.document).Spec.TargetSelectors
	p.selectorErr = runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(
		fields{"targetSelectors": spec["targetSelectors"]}, &selectors{}, true)
	if doc.Spec.JWT != nil {
		for _, provider := range doc.Spec.JWT.Providers {
			if keys := provider.RemoteJWKS; len(keys.BackendRefs) == 0 {
				p.urls = append(p.urls, keys.URI)
			}
		}
	}
	if doc.Spec.OIDC != nil {
		provider := doc.Spec.OIDC.Provider
		if provider.AuthorizationEndpoint == "" || provider.TokenEndpoint == "" {
			p.issuer = provider.Issuer
		}
		if p.ownBackend = len(provider.BackendRefs) > 0; !p.ownBackend {
			p.urls = append(p.urls, provider.AuthorizationEndpoint, provider.TokenEndpoint, provider.EndSessionEndpoint)
		}
	}
	return p
}

// policyOf returns the description of a policy. It is empty for nil and for other kinds.
func policyOf(o *object) *policy { return cmp.Or(typed[*policy](o), &policy{}) }

func targetID(policy *object, ref policyapi.TargetRef) string {
	return idOf(ref.Kind, policy.Namespace, ref.Name)
}

// withSpec returns a version of an object that has another document, but the same source.
func (o *object) withSpec(annotations, spec fields) *object {
	metadata := decode[struct{ Metadata fields }](o.document).Metadata
	if delete(metadata, "annotations"); annotations != nil {
		metadata["annotations"] = annotations
	}
	edited := &object{ObjectMeta: o.ObjectMeta, kind: o.kind, id: o.id, status: o.status}
	edited.setDocument(resources[o.kind].APIVersion(), metadata, fields{"spec": spec})
	edited.readSpec(spec)
	edited.source = o.source
	return edited
}

// findPolicies records a Gateway, which may be nil, its ListenerSets and their routes in v.targets,
// and the policies for those in v.policies.
func (v *view) findPolicies(gateway *object, previous documents) {
	v.targets, v.policies, v.byTarget = documents{}, documents{}, map[string][]string{}
	index, namespaces := labelIndex{}, map[string]bool{}
	var add func(o *object)
	add = func(o *object) {
		if o == nil || v.targets[o.id] != nil {
			return
		}
		v.targets[o.id], namespaces[idOf(kindNamespace, "", o.Namespace)], namespaces[anyNamespace] = o, true, true
		index.add(o)
		if hasListeners(o.kind) {
			for _, kind := range attachedKinds {
				for _, child := range v.attached(kind, o.id) {
					add(child)
				}
			}
		}
	}
	add(gateway)
	for namespace := range namespaces {
		for _, kind := range policyKinds {
			for _, o := range v.attached(kind, namespace) {
				v.addPolicy(o, index, previous)
			}
		}
	}
	v.findExtensions(index, namespaces)
}

// addPolicy records a policy if it has targets in the fleet.
func (v *view) addPolicy(o *object, index labelIndex, previous documents) {
	if v.policies[o.id] != nil {
		return
	}
	o, targets := v.resolveSelectors(o, index, previous)
	// A stub can close only the targets in its own namespace.
	if problem := v.problems[o.id]; problem != "" && (targets != nil || !policyOf(o).access) {
		v.omitted[o.id] = heldObject{o, hold{reasonUnsupported, problem}}
	}
	o = v.keepOldSections(o, previous)
	for _, ref := range v.targetsOf(o) {
		targets = append(targets, targetID(o, ref))
	}
	if targets == nil {
		delete(v.omitted, o.id)
	}
	for _, id := range targets {
		v.policies[o.id], v.byTarget[id] = o, append(v.byTarget[id], o.id)
	}
}

// targetsOf returns a policy's references to objects of the fleet.
func (v *view) targetsOf(o *object) (refs []policyapi.TargetRef) {
	for _, ref := range policyOf(o).Refs() {
		if v.targets[targetID(o, ref)] != nil {
			ref.Group = kinds.GatewayGroup
			refs = append(refs, ref)
		}
	}
	return refs
}

func (o *object) withTargets(refs []policyapi.TargetRef) *object {
	spec := specOf(o)
	delete(spec, "targetRef")
	delete(spec, "targetSelectors")
	spec["targetRefs"] = decode[any](encode(refs))
	return o.withSpec(policyOf(o).settings, spec)
}

// policiesFor returns the policies that name an object, which may be nil, or one of its parents.
func (v *view) policiesFor(o *object) (found []*object) {
	if o == nil {
		return nil
	}
	for _, id := range v.byTarget[o.id] {
		found = append(found, v.policies[id])
	}
	for _, id := range o.parents {
		found = append(found, v.policiesFor(v.targets[id])...)
	}
	return found
}
