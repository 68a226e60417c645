package controller

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
)

// attachedKinds are the kinds that name a Gateway or ListenerSet as their parent.
var attachedKinds = []string{kindListenerSet, "HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "UDPRoute"}

// documents holds objects by ID. A map that has been shared is not modified again.
type documents map[string]*object

func (d documents) equal(other documents) bool { return maps.EqualFunc(d, other, same) }

// view is one fleet's view of the cache. It returns the same version of an object each time, and
// records the IDs that the fleet depends on.
type view struct {
	objects objects
	// marked holds Gateways and ListenerSets after [markSecrets].
	marked   documents
	seen     documents
	children map[[2]string][]*object
}

func newView(all objects) *view {
	return &view{objects: all, marked: documents{}, seen: documents{}, children: map[[2]string][]*object{}}
}

// get returns the object with an ID, or nil if it is missing or has no document.
func (v *view) get(id string) *object {
	o, seen := v.seen[id]
	if !seen {
		if o = v.objects.get(id); o != nil && o.document == nil {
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

// grant reports whether a reference is permitted, and returns the ReferenceGrant if it needs one. The
// nodes make the same check; this one keeps other teams' Secrets and endpoints out of the fleet.
func (v *view) grant(from *object, to reference) (grant *object, permitted bool) {
	if from.Namespace == to.namespace {
		return nil, true
	}
	for _, g := range v.attached(kindGrant, idOf(kindNamespace, "", to.namespace)) {
		spec := typed[*gatewayv1.ReferenceGrant](g).Spec
		fromMatches := slices.ContainsFunc(spec.From, func(x gatewayv1.ReferenceGrantFrom) bool {
			return x.Group == gatewayv1.GroupName && string(x.Kind) == from.kind && string(x.Namespace) == from.Namespace
		})
		toMatches := slices.ContainsFunc(spec.To, func(x gatewayv1.ReferenceGrantTo) bool {
			return x.Group == "" && string(x.Kind) == to.kind && cmp.Or(string(ptr.Deref(x.Name, "")), to.name) == to.name
		})
		if fromMatches && toMatches && (grant == nil || g.id < grant.id) {
			grant = g
		}
	}
	return grant, grant != nil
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
		if o.kind == kindService {
			for _, policy := range v.attached(kindPolicy, o.id) {
				add(policy)
			}
		}
	}
	add(o)
	parts := [][]byte{[]byte(o.id)}
	for _, id := range slices.Sorted(maps.Keys(closure)) {
		parts = append(parts, closure[id].document)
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
}

// selectDocuments collects a Gateway, which may be nil, with everything that attaches to it and
// everything that those objects may refer to. An object that differs from its version in previous is
// postponed unless accept returns true. References are followed from the version that is selected,
// so a postponed route keeps its backends.
//
// Removals are never postponed. Neither are ReferenceGrants and Namespaces, which can revoke access.
func selectDocuments(v *view, gateway *object, previous documents, accept func(id string) bool) *selection {
	s := &selection{
		documents: make(documents, len(previous)), postponed: documents{}, endpoints: map[string]bool{},
		view: v, previous: previous, accept: accept,
	}
	s.add(gateway)
	return s
}

func (s *selection) add(current *object) {
	if current == nil || s.documents[current.id] != nil || s.postponed[current.id] != nil {
		return
	}
	current = cmp.Or(s.view.marked[current.id], current)
	o := current
	if previous := s.previous[o.id]; !same(previous, o) && o.kind != kindGrant && o.kind != kindNamespace && !s.accept(o.id) {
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
	case isRoute(o.kind) || o.kind == kindListenerSet:
		s.add(s.view.get(idOf(kindNamespace, "", o.Namespace)))
	case o.kind == kindService:
		for _, policy := range s.view.attached(kindPolicy, o.id) {
			s.add(policy)
		}
	}
	for _, ref := range o.refs {
		grant, permitted := s.view.grant(o, ref)
		if !permitted {
			continue
		}
		s.add(grant)
		s.add(s.view.get(ref.id))
		if ref.kind == kindService && s.documents[ref.id] != nil {
			s.endpoints[endpointsName(ref.namespace, ref.name, ref.port)] = true
		}
	}
}

// changes returns the IDs of the postponed objects, with parents before their routes.
func (s *selection) changes() []string {
	rank := func(id string) int { return -slices.Index([]string{kindListenerSet, kindGateway}, kindOf(id)) }
	return slices.SortedFunc(maps.Keys(s.postponed), func(a, b string) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), strings.Compare(a, b))
	})
}

// revokes reports whether a ReferenceGrant or a Namespace among the documents has changed.
func (v *view) revokes(stored documents) bool {
	for id, o := range stored {
		if (o.kind == kindGrant || o.kind == kindNamespace) && !same(o, v.get(id)) {
			return true
		}
	}
	return false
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

// permittedSecrets returns the Secrets that an object may use, by their names in the tenant.
func (v *view) permittedSecrets(o *object) map[string]reference {
	found := map[string]reference{}
	for _, ref := range o.refs {
		if ref.kind != kindSecret {
			continue
		}
		v.get(ref.id) // records the dependency
		if _, permitted := v.grant(o, ref); permitted {
			found[wire.ScopedName(ref.namespace, ref.name)] = ref
		}
	}
	return found
}
