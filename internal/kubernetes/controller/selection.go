package controller

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// attachedKinds are the kinds that name a Gateway or ListenerSet as their parent.
var attachedKinds = append([]string{kindListenerSet}, kinds.Names(kinds.Route)...) //nolint:gochecknoglobals // never changes

// documents holds objects by ID. A map that has been shared is not modified again.
type documents map[string]*object

func (d documents) equal(other documents) bool { return maps.EqualFunc(d, other, same) }

// view is one fleet's view of the cache. It returns the same version of an object each time, and
// records the IDs that the fleet depends on.
type view struct {
	objects     objects
	readContent func(*object) *object
	// marked holds Gateways and ListenerSets after [markSecrets], and routes after [closeRoute].
	marked   documents
	seen     documents
	children map[[2]string][]*object

	// targets and policies are the result of [view.findPolicies]. byTarget has the IDs of the latter.
	targets, policies documents
	byTarget          map[string][]string
	extensions        extensions
	// ingresses are those of ingressGateway, which is nil unless the Gateway serves any.
	ingresses      documents
	ingressGateway *object
	// tombstones are the ingresses that stand for deleted ones.
	tombstones documents
	// problems and held say, by ID, why a policy is invalid, and why an access policy is held. The
	// Gateway counts as one if its defaults for Ingresses control access.
	problems, held map[string]string
	// placeholders has those of the held objects, by the ID of the object.
	placeholders documents
	// omitted has the policies and Ingresses that are not sent at all, and the routes that are closed because of that.
	omitted map[string]heldObject
	// providers has the results of OIDC discovery by issuer.
	providers map[string]discovered
	// unlisted has the kinds of Envoy Gateway that the cache did not have when the view was created.
	unlisted []string
}

func newView(all objects) *view {
	v := &view{
		objects: all, marked: documents{}, seen: documents{}, children: map[[2]string][]*object{},
		problems: map[string]string{}, omitted: map[string]heldObject{}, providers: map[string]discovered{},
	}
	for kind, i := range all {
		if affectsRoutes(kind) && (!i.HasSynced() || i.undefined.Load()) {
			v.unlisted = append(v.unlisted, kind)
		}
	}
	return v
}

// get returns the object with an ID, or nil if it is missing or has no document.
func (v *view) get(id string) *object {
	o, seen := v.seen[id]
	if !seen {
		if o = v.objects.get(id); typed[*content](o) != nil && o.kind == kindConfigMap {
			o = v.readContent(o)
		}
		if o != nil && o.document == nil {
			o = nil
		}
		v.seen[id] = o
	}
	return o
}

// attached returns the objects of a kind that attach to an ID.
func (v *view) attached(kind, id string) []*object {
	key := [2]string{kind, id}
	found, seen := v.children[key]
	if !seen {
		v.get(id) // records the dependency
		found = v.objects.indexed(kind, byParent, id)
		for _, o := range found {
			v.seen[o.id] = o
		}
		v.children[key] = found
	}
	return found
}

// grants reports whether a reference is permitted, and returns the ReferenceGrants that permit it. The
// nodes make the same check; this one keeps other teams' Secrets and endpoints out of the fleet.
func (v *view) grants(from *object, to reference) (grants []*object, permitted bool) {
	if from.Namespace == to.namespace || to.inherited {
		return nil, true
	}
	toKind := strings.Replace(to.kind, kindOpaque, kindSecret, 1)
	fromKind := strings.Replace(from.kind, kindIngress, policyapi.KindClientTrafficPolicy, 1) // which it expands to
	for _, g := range v.attached(kindGrant, idOf(kindNamespace, "", to.namespace)) {
		spec := typed[*gatewayv1.ReferenceGrant](g).Spec
		fromMatches := slices.ContainsFunc(spec.From, func(x gatewayv1.ReferenceGrantFrom) bool {
			return string(x.Group) == resources[fromKind].Group && string(x.Kind) == fromKind && string(x.Namespace) == from.Namespace
		})
		toMatches := slices.ContainsFunc(spec.To, func(x gatewayv1.ReferenceGrantTo) bool {
			return string(x.Group) == resources[toKind].Group && string(x.Kind) == toKind &&
				cmp.Or(string(ptr.Deref(x.Name, "")), to.name) == to.name
		})
		if fromMatches && toMatches {
			grants = append(grants, g)
		}
	}
	return grants, grants != nil
}

// fingerprint identifies the current version of an object together with that of its dependencies. A
// route that fails because of its Service's policy is thus tried again when the policy is fixed.
func (v *view) fingerprint(o *object) string {
	closure := documents{}
	var add func(o *object)
	add = func(o *object) {
		if o == nil || closure[o.id] != nil {
			return
		}
		closure[o.id] = o
		for _, ref := range o.refs {
			add(v.get(ref.id))
		}
		if isBackend(o.kind) {
			for _, policy := range v.attached(kindPolicy, o.id) {
				add(policy)
			}
		}
	}
	add(o)
	if isRoute(o.kind) { // a policy has no effect, and so cannot fail, until it has a route
		for _, policy := range v.policiesFor(o) {
			add(policy)
		}
	}
	parts := [][]byte{[]byte(o.id)}
	if o.kind == kindIngress {
		parts = append(parts, v.ingressGateway.source) // it has the defaults
	}
	for _, id := range slices.Sorted(maps.Keys(closure)) {
		if id != o.id && slices.Contains(policyKinds, kindOf(id)) {
			parts = append(parts, closure[id].source) // its document lists the other targets of its selectors
		} else if kindOf(id) == kindIngress {
			parts = append(parts, o.source) // its document can depend on other holds
		} else {
			parts = append(parts, closure[id].document)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(v.permittedSecrets(o))) {
		if secret := v.secret(name); secret != nil { // it has no document
			parts = append(parts, []byte(secret.ResourceVersion))
		}
	}
	return hash(parts...)
}

// selection is a complete and consistent set of documents for a fleet.
type selection struct {
	documents documents
	// postponed holds the current version of the objects for which documents has the previous
	// version, or none.
	postponed documents
	endpoints map[string]bool

	view     *view
	previous documents
	accept   func(id string) bool
	// revokes means that a ReferenceGrant in previous has been changed or deleted.
	revokes bool
	// guests caches the result of [selection.isGuest].
	guests map[string]bool
}

// selectDocuments collects a Gateway, which may be nil, with everything that attaches to it and
// everything that those objects may refer to. An object that differs from its version in previous is
// postponed unless accept returns true. References are followed from the version that is selected,
// so a postponed route keeps its backends.
//
// Removals are never postponed. Neither are changes to Namespaces and ReferenceGrants, which can
// revoke access. A new grant is an ordinary change, unless it may replace a revoked one.
func selectDocuments(v *view, gateway *object, previous documents, accept func(id string) bool) *selection {
	s := &selection{
		documents: make(documents, len(previous)), postponed: documents{}, endpoints: map[string]bool{},
		view: v, previous: previous, accept: accept,
	}
	for id, o := range previous {
		s.revokes = s.revokes || o.kind == kindGrant && !same(o, v.get(id))
	}
	s.add(gateway)
	for _, o := range v.ingresses {
		s.add(o)
	}
	for id, policy := range v.policies {
		if v.omitted[id].object == nil {
			s.add(policy)
		}
	}
	s.addStubs()
	s.addPlaceholders()
	return s
}

func isBackend(kind string) bool { return kind == kindService || kind == policyapi.KindBackend }

func (s *selection) add(current *object) {
	if current == nil || s.documents[current.id] != nil || s.postponed[current.id] != nil {
		return
	}
	current = s.view.withHeldDefaults(cmp.Or(s.view.marked[current.id], current))
	o, urgent := current, current.kind == kindNamespace || current.kind == kindGrant && s.revokes
	if previous := s.view.withHeldDefaults(s.previous[o.id]); !same(previous, o) && !urgent && !s.accept(o.id) {
		s.postponed[o.id], o = current, previous
	}
	if o != nil {
		s.documents[o.id] = o
		s.addDependencies(o)
	}
	// Each route is a change of its own, even under a new parent, so that it can be held on its own.
	if hasListeners(current.kind) {
		for _, kind := range attachedKinds {
			for _, child := range s.view.attached(kind, current.id) {
				s.add(child)
			}
		}
	}
}

func (s *selection) addDependencies(o *object) {
	switch {
	case isRoute(o.kind) || o.kind == kindListenerSet || o.kind == kindIngress:
		s.add(s.view.get(idOf(kindNamespace, "", o.Namespace)))
	case isBackend(o.kind):
		for _, policy := range s.view.attached(kindPolicy, o.id) {
			s.add(policy)
		}
	}
	for _, ref := range o.refs {
		grants, permitted := s.view.grants(o, ref)
		if !permitted {
			continue
		}
		for _, grant := range grants {
			s.add(grant)
		}
		s.add(s.view.get(ref.id))
		if to := s.documents[ref.id]; ref.kind == kindService && to != nil && !to.external {
			s.endpoints[endpointsName(ref.namespace, ref.name, ref.portOf(to))] = true
		}
	}
}

// changes returns the IDs of the postponed objects, with each kind before those that need it.
// Policies come before their targets, and those before the routes that could get their requests.
func (s *selection) changes() []string {
	lastFirst := slices.Concat([]string{kindService, kindPolicy, kindListenerSet, kindGateway}, policyKinds,
		[]string{policyapi.KindHTTPRouteFilter, policyapi.KindBackend, kindConfigMap, kindGrant})
	rank := func(id string) int {
		if s.isGuest(id) {
			return len(lastFirst) // after all others
		}
		return -slices.Index(lastFirst, kindOf(id)) // routes are not listed
	}
	policies := func(id string) int {
		if ingressOf(s.postponed[id]).Protected {
			return 1
		}
		return len(s.view.byTarget[id])
	}
	return slices.SortedFunc(maps.Keys(s.postponed), func(a, b string) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(policies(b), policies(a)), strings.Compare(a, b))
	})
}

// listenerOwners returns the current and previous versions of a Gateway, which may be nil, and of
// its ListenerSets.
func (v *view) listenerOwners(gateway *object, previous documents) (current, all []*object) {
	if gateway == nil {
		return nil, nil
	}
	current = append([]*object{gateway}, v.attached(kindListenerSet, gateway.id)...)
	for _, o := range current {
		if all = append(all, o); previous[o.id] != nil {
			all = append(all, previous[o.id])
		}
	}
	return current, all
}

// neededSecrets returns the names of the Secrets that some objects may use.
func (v *view) neededSecrets(users []*object) map[string]bool {
	secrets := map[string]bool{}
	for _, o := range users {
		for name := range v.permittedSecrets(o) {
			secrets[name] = true
		}
	}
	return secrets
}

// permittedSecrets returns the Secrets that an object may use, by their names in the tenant.
func (v *view) permittedSecrets(o *object) map[string]reference {
	found := map[string]reference{}
	for _, ref := range o.refs {
		if ref.kind != kindSecret {
			continue
		}
		v.get(ref.id) // records the dependency
		if _, permitted := v.grants(o, ref); permitted {
			found[wire.ScopedName(ref.namespace, ref.name)] = ref
		}
	}
	return found
}
