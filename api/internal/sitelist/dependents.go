package sitelist

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/nearest"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/site"
)

// Objects is a set of documents and resources, named as in [wire.Dependents].
type Objects map[string]bool

// AddRejected adds the resources that may have caused a rejection.
func (o Objects) AddRejected(rev *fsm.Revision, r *fsmpb.Rejection) {
	for _, name := range suspectedBy(rev, r) {
		for _, stored := range nearest.StoredNames(r.GetTypeUrl(), name) {
			o.add(r.GetTypeUrl() + "/" + stored)
		}
	}
}

// suspectedBy returns the names of the resources that may have caused a rejection.
func suspectedBy(rev *fsm.Revision, r *fsmpb.Rejection) []string {
	if names := blamedBy(rev, r); names != nil {
		return names
	}
	return r.GetResources()
}

// blamedBy returns the clusters or listeners that Envoy's error lists. The resources of such a rejection
// also include valid ones that the proxy has never ACKed.
func blamedBy(rev *fsm.Revision, r *fsmpb.Rejection) (names []string) {
	if !strings.HasPrefix(r.GetDetail(), "Error adding/updating ") {
		return nil
	}
	for word := range strings.FieldsSeq(r.GetDetail()) {
		name, isLabel := strings.CutSuffix(word, ":")
		if _, exists := rev.Resource(r.GetTypeUrl(), name); isLabel && exists {
			names = append(names, name)
		}
	}
	return names
}

func (o Objects) hasAny(typeURL string, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return o[typeURL+"/"+name] })
}

func (o Objects) add(ids ...string) {
	for _, id := range ids {
		o[id] = true
	}
}

// referencedTypes has the type of resource that each kind of reference names.
var referencedTypes = map[fsmpb.Reference_Kind]string{
	fsmpb.Reference_CLUSTER:   fsm.TypeCluster,
	fsmpb.Reference_ENDPOINTS: fsm.TypeEndpoints,
	fsmpb.Reference_EXTENSION: fsm.TypeExtension,
	fsmpb.Reference_ROUTE:     fsm.TypeRoute,
	fsmpb.Reference_SECRET:    fsm.TypeSecret,
}

// withUsers returns the set and the resources that need it through references of some kinds.
func (o Objects) withUsers(rev *fsm.Revision, kinds ...fsmpb.Reference_Kind) Objects {
	all := maps.Clone(o)
	isInSet := func(ref *fsmpb.Reference) bool {
		return slices.Contains(kinds, ref.GetKind()) && all.hasAny(referencedTypes[ref.GetKind()], ref.GetName())
	}
	for size := 0; size < len(all); {
		size = len(all)
		for _, url := range rev.Types() {
			for res := range rev.Resources(url) {
				if fsm.IsServed(url) && slices.ContainsFunc(res.GetReferences(), isInSet) {
					all.add(url + "/" + res.GetName())
				}
			}
		}
	}
	return all
}

// Dependents returns the parts of a revision that contain or need the set's resources.
func (o Objects) Dependents(rev *fsm.Revision, list *List, documents site.Lookup) *wire.Dependents {
	all := o.withUsers(rev, slices.Collect(maps.Keys(referencedTypes))...)
	// A site needs the extensions of its listener, but not the secrets and clusters of the other sites there.
	shared := o.withUsers(rev, fsmpb.Reference_EXTENSION)
	addRoutes := func(routes, clusters []string, isUnreachable bool) (added bool) {
		if !isUnreachable && !all.hasAny(fsm.TypeCluster, clusters...) {
			return false
		}
		all.add(routes...)
		for _, id := range routes {
			if isUnreachable {
				all.add(parentsOf(id, documents(id))...)
			}
		}
		return true
	}
	out := &wire.Dependents{}
	for _, s := range list.Sites {
		lacksListener := shared.hasAny(fsm.TypeListener, s.Listeners...) || o.hasAny(fsm.TypeRoute, s.RouteConfigs...)
		if addRoutes(s.RouteSources, s.Clusters, lacksListener || o.hasAny(fsm.TypeSecret, s.Secrets...)) {
			out.Sites = append(out.Sites, s.Host)
			all.add(s.Policies...)
		}
	}
	for _, s := range list.Streams {
		if s.Route.Document != "" {
			isUnreachable := shared.hasAny(fsm.TypeListener, s.Route.Listener) || o.hasAny(fsm.TypeSecret, s.Secrets...)
			addRoutes([]string{s.Route.Document}, s.Clusters, isUnreachable)
		}
	}
	for res := range rev.Resources(fsm.TypeCluster) {
		if namespace, name, ok := generated.ParseCluster(res.GetName()); ok && all.hasAny(fsm.TypeCluster, res.GetName()) {
			if id := wire.DocumentID("Backend", namespace, name); documents(id) != nil {
				all.add(id)
			}
		}
	}
	out.Objects = slices.Sorted(maps.Keys(all))
	return out
}

// parentsOf returns the IDs of the Gateways and ListenerSets to which a route's document attaches.
func parentsOf(id string, document []byte) (parents []string) {
	var route struct {
		Spec struct {
			ParentRefs []struct{ Kind, Namespace, Name string }
		}
	}
	_ = json.Unmarshal(document, &route) // a raw route has no document
	_, rest, _ := strings.Cut(id, "/")
	namespace, _, _ := strings.Cut(rest, "/")
	for _, ref := range route.Spec.ParentRefs {
		parents = append(parents, wire.DocumentID(cmp.Or(ref.Kind, "Gateway"), cmp.Or(ref.Namespace, namespace), ref.Name))
	}
	return parents
}
