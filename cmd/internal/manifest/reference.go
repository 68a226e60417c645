package manifest

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// reference is a field that refers to another object. A selector has no name.
type reference struct {
	relation                    kinds.Relation
	path, kind, namespace, name string
	// opaque is set for a SecurityPolicy's Secret, of which it needs one key or, if key is empty, all.
	opaque bool
	key    string
	// optional is set for the certificate of an Ingress, whose hosts otherwise get the default one.
	optional bool
	// local means that the reference names no namespace, and so follows that of its object.
	local bool
	// selector is set for a targetSelector.
	selector fields
	// port or portName is set for a backend.
	port     int32
	portName string
}

func (r reference) id() string { return wire.DocumentID(r.kind, r.namespace, r.name) }

// findReferences records the references in the object's spec. Those of an Ingress count only if a
// Gateway serves it; see findIngressReferences.
func (o *object) findReferences() {
	if o.is(kinds.Ingress) {
		return
	}
	for _, found := range kinds.References(o.kind, o.fields["spec"]) {
		r := reference{
			relation:  found.Relation,
			path:      found.Path,
			kind:      strings.Replace(found.Kind(), "XListenerSet", "ListenerSet", 1),
			namespace: cmp.Or(found.Text("namespace"), o.namespace),
			name:      found.Text("name"),
			local:     found.Text("namespace") == "",
			opaque:    found.Credential,
			key:       credentials.KeyFor(found.Field),
			port:      fields(found.Value).port("port"),
		}
		if found.Field == "targetSelectors" {
			r.selector = found.Value
		}
		o.references = append(o.references, r)
	}
}

// refersTo reports whether the object has a reference to one of a set of IDs.
func (o *object) refersTo(how kinds.Relation, ids map[string]bool) bool {
	return slices.ContainsFunc(o.references, func(r reference) bool { return r.relation == how && ids[r.id()] })
}

// Dependency is a secret, or the endpoints of a service, that a document needs.
type Dependency struct {
	Name string
	// Origin and Path locate the reference.
	Origin Origin
	Path   string
	// Optional means that the document is accepted without it.
	Optional bool
}

// dependencies returns the secrets and endpoints that documents need, each with its first reference.
func dependencies(documents []*object) (secrets, endpoints []Dependency) {
	byID := map[string]*object{}
	for _, o := range documents {
		byID[o.id()] = o
	}
	seen := map[string]bool{}
	for _, o := range documents {
		for _, r := range o.references {
			if r.relation != kinds.DependsOn || r.name == "" || seen[r.id()] {
				continue
			}
			seen[r.id()] = !r.optional // a later reference may require it
			switch r.kind {
			case "Secret":
				secrets = append(secrets, Dependency{wire.ScopedName(r.namespace, r.name), o.Origin, r.path, r.optional})
			case "Service":
				for _, name := range endpointNames(r, byID[r.id()]) {
					endpoints = append(endpoints, Dependency{name, o.Origin, r.path, false})
				}
			}
		}
	}
	return secrets, endpoints
}

// endpointNames returns the names of the endpoints behind a backend. Its Service may be nil.
func endpointNames(backend reference, service *object) []string {
	if service != nil {
		annotations := map[string]string{}
		for key := range service.child("metadata").child("annotations") {
			annotations[key] = service.annotation(key)
		}
		switch settings, errs := kinds.ParseService(annotations); { // the API reports the errors
		case errs != nil, settings.Addresses != nil, service.child("spec").text("type") == "ExternalName":
			return nil
		case settings.Endpoints != nil:
			return slices.Sorted(maps.Values(settings.Endpoints))
		}
	}
	return []string{wire.ScopedName(backend.namespace, backend.name)}
}
