package revert

import (
	"cmp"
	"encoding/json"

	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// document has the fields that this package reads, of any kind of document.
type document struct {
	Kind     string
	Metadata struct {
		Namespace           string
		Labels, Annotations map[string]string
	}
	Spec any
}

// decode returns an empty document if res is nil or an Envoy resource.
func decode(res *fsmpb.Resource) (d document) {
	if res.GetTypeUrl() == fsm.TypeDocument {
		object, _ := translation.Object(res) // the translation reports an error
		_ = json.Unmarshal(object, &d)
	}
	return d
}

// referenceTypes has the kinds of references that name one of the fleet's own resources.
var referenceTypes = map[fsmpb.Reference_Kind]string{
	fsmpb.Reference_CLUSTER:      fsm.TypeCluster,
	fsmpb.Reference_ROUTE:        fsm.TypeRoute,
	fsmpb.Reference_SCOPED_ROUTE: fsm.TypeScopedRoute,
	fsmpb.Reference_EXTENSION:    fsm.TypeExtension,
	fsmpb.Reference_RUNTIME:      fsm.TypeRuntime,
	fsmpb.Reference_VIRTUAL_HOST: fsm.TypeVirtualHost,
}

// dependencies returns the documents and resources that res, which may be nil, refers to.
func dependencies(res *fsmpb.Resource) (keys []key) {
	for _, ref := range res.GetReferences() {
		if url, ok := referenceTypes[ref.GetKind()]; ok {
			keys = append(keys, key{url, ref.GetName()})
		}
	}
	d := decode(res)
	for _, ref := range kinds.References(d.Kind, d.Spec) {
		id := wire.DocumentID(ref.Kind(), cmp.Or(ref.Text("namespace"), d.Metadata.Namespace), ref.Text("name"))
		keys = append(keys, key{fsm.TypeDocument, id})
	}
	return keys
}

// checkDependencies finds the conflicts between different documents or resources: the plan restores
// one whose dependency is gone, or removes one on which a later change depends.
func (p *Plan) checkDependencies() error {
	for _, k := range p.editedKeys() {
		isRevived := k.in(p.Current) == nil
		for _, needed := range dependencies(p.edits[k]) {
			if p.after(needed) == nil && needed.in(p.Before) != nil {
				return conflict("%s needs %s, which %s removed", k, needed, p.lastToChange(needed))
			}
			if isRevived && p.leavesAddress(needed, p.Before) {
				return p.addressConflict(k, needed, p.Before)
			}
		}
	}
	for _, c := range fsm.Diff(p.undone, p.Current) {
		k := keyOf(c)
		for _, needed := range dependencies(k.in(p.Current)) {
			if _, edited := p.edits[needed]; !edited {
				continue
			}
			if p.after(needed) == nil {
				return conflict("%s changed %s, which needs %s", p.lastToChange(k), k, needed)
			}
			if c.GetOp() == fsmpb.Change_ADDED && p.leavesAddress(needed, p.Current) {
				return p.addressConflict(k, needed, p.Current)
			}
		}
	}
	return nil
}
