package sitelist

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/site"
)

// MissingSecrets has, by the name of each secret that a fleet lacks, the set of objects that refer to
// it. They are named as in [wire.MissingSecret].
type MissingSecrets map[string]map[string]bool

// FindMissingSecrets returns up to limit secrets that a revision makes proxies request in vain.
func FindMissingSecrets(rev *fsm.Revision, hasSecret func(name string) bool, limit int) MissingSecrets {
	missing := MissingSecrets{}
	for _, url := range rev.Types() {
		if !fsm.IsServed(url) {
			continue
		}
		for res := range rev.Resources(url) {
			for _, ref := range res.GetReferences() {
				isRequested := ref.GetKind() == fsmpb.Reference_SECRET && ref.GetOurs() && !ref.GetInserted()
				if !isRequested || hasSecret(ref.GetName()) {
					continue
				}
				if missing[ref.GetName()] == nil {
					if len(missing) == limit {
						continue
					}
					missing[ref.GetName()] = map[string]bool{}
				}
				missing[ref.GetName()][url+"/"+res.GetName()] = true
			}
		}
	}
	return missing
}

// AddDocuments adds the documents that refer to the secrets.
func (m MissingSecrets) AddDocuments(rev *fsm.Revision, documents site.Lookup) {
	for res := range rev.Resources(fsm.TypeDocument) {
		id := res.GetName()
		for _, name := range m.namedBy(id, documents(id)) {
			m[name][id] = true
		}
	}
}

// namedBy returns the missing secrets that a document refers to.
func (m MissingSecrets) namedBy(id string, document []byte) (names []string) {
	if !m.mayOccurIn(document) {
		return nil
	}
	var object struct{ Spec any }
	_ = json.Unmarshal(document, &object) // stored documents are valid
	kind, rest, _ := strings.Cut(id, "/")
	namespace, _, _ := strings.Cut(rest, "/")
	for _, ref := range kinds.References(kind, object.Spec) {
		name := wire.ScopedName(cmp.Or(ref.Text("namespace"), namespace), ref.Text("name"))
		if ref.Kind() == "Secret" && m[name] != nil {
			names = append(names, name)
		}
	}
	return names
}

// mayOccurIn saves decoding most documents.
func (m MissingSecrets) mayOccurIn(document []byte) bool {
	for name := range m {
		unscoped := name[strings.LastIndexByte(name, '/')+1:]
		if bytes.Contains(document, []byte(unscoped)) {
			return true
		}
	}
	return false
}

// Describe returns one of the secrets, with the sites and routes of a list that need it.
func (m MissingSecrets) Describe(name string, list *List) wire.MissingSecret {
	refers := func(object string) bool { return m[name][object] }
	clusterRefers := func(cluster string) bool {
		primary, _ := generated.SplitStandby(cluster)
		return refers(fsm.TypeCluster + "/" + primary)
	}
	needs := func(secrets, clusters []string) bool {
		return slices.Contains(secrets, name) || slices.ContainsFunc(clusters, clusterRefers)
	}
	out := wire.MissingSecret{Name: name, Objects: slices.Collect(maps.Keys(m[name]))}
	for _, s := range list.Sites {
		if needs(s.Secrets, s.Clusters) || slices.ContainsFunc(s.Policies, refers) {
			out.Sites = append(out.Sites, s.Host)
			out.Objects = append(out.Objects, s.RouteSources...)
		}
	}
	for _, s := range list.Streams {
		if s.Route.Document != "" && needs(s.Secrets, s.Clusters) {
			out.Objects = append(out.Objects, s.Route.Document)
		}
	}
	slices.Sort(out.Objects)
	out.Objects = slices.Compact(out.Objects)
	return out
}
