package site

import (
	"encoding/json"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// object is a JSON object. Documents are edited in this form, which keeps unknown fields.
type object = map[string]any

// at returns the object in a field, and adds it if it is missing.
func at(o object, field string) object {
	child, ok := o[field].(object)
	if !ok {
		child = object{}
		o[field] = child
	}
	return child
}

// list returns the objects of the array in a field.
func list(o object, field string) []object {
	objects, _ := o[field].([]object)
	items, _ := o[field].([]any)
	for _, item := range items {
		if child, ok := item.(object); ok {
			objects = append(objects, child)
		}
	}
	return objects
}

// get returns the value at a path, or the zero value if there is none of that type.
func get[T any](o object, path ...string) T {
	for _, field := range path[:len(path)-1] {
		o, _ = o[field].(object)
	}
	value, _ := o[path[len(path)-1]].(T)
	return value
}

// texts returns the strings of the array in a field.
func texts(o object, field string) []string {
	all := get[[]string](o, field)
	for _, item := range get[[]any](o, field) {
		if text, ok := item.(string); ok {
			all = append(all, text)
		}
	}
	return all
}

// decode returns one of the site's documents, or nil.
func (s site) decode(id string) (o object) {
	if s.own(id) != nil {
		_ = json.Unmarshal(s.Lookup(id), &o) // own has decoded it
	}
	return o
}

func splitID(id string) (kind, namespace, name string) {
	kind, rest, _ := strings.Cut(id, "/")
	namespace, name, _ = strings.Cut(rest, "/")
	return kind, namespace, name
}

// put writes a whole document.
func (p *Plan) put(id string, labels, spec object) {
	kind, namespace, name := splitID(id)
	k, _ := kinds.Lookup(kind)
	metadata := object{"namespace": namespace, "name": name, "labels": labels}
	p.store(id, object{"apiVersion": k.APIVersion(), "kind": kind, "metadata": metadata, "spec": spec})
}

func (p *Plan) store(id string, o object) {
	p.edits[id], _ = json.Marshal(o) // it has only JSON values
}

// create writes a new document of the site, unless it would replace someone else's.
func (p *Plan) create(id string, spec object) error {
	return p.createWith(wire.LabelExpose, id, spec)
}

// createWith is like create, with a choice of the label that marks the document as the site's.
func (p *Plan) createWith(label, id string, spec object) error {
	switch d := p.before.find(id); {
	case d == nil || p.before.owns(d):
	case d.siteLabel() != "": // as with *.example.com and wildcard.example.com; force must not break another site
		return refuse(wire.CodeHostInUse, PathHost, "%s needs the document %s, which belongs to another site; "+
			"choose another hostname, or remove that site", p.before.host, id)
	case !p.change.Force:
		return refuse(wire.CodeHostInUse, PathHost, "%s already exists, and expose did not create it for %s", id, p.before.host)
	}
	p.put(id, object{label: p.before.label()}, spec)
	return nil
}

// edit changes the site's Gateway, or one of its documents if that exists.
func (p *Plan) edit(id string, change func(object)) {
	var o object
	if id != p.gateway && p.after.own(id) == nil || json.Unmarshal(p.after.Lookup(id), &o) != nil {
		return
	}
	delete(o, "status")
	change(o)
	p.store(id, o)
}

// annotate sets an annotation. An empty value removes it.
func (p *Plan) annotate(id, key, value string) {
	p.edit(id, func(o object) {
		metadata := at(o, "metadata")
		annotations := at(metadata, "annotations")
		annotations[key] = value
		if value == "" {
			delete(annotations, key)
		}
		if len(annotations) == 0 {
			delete(metadata, "annotations")
		}
	})
}

// remove removes a stored document if it is part of the site.
func (p *Plan) remove(id string) {
	if p.before.own(id) != nil {
		p.edits[id] = nil
	}
}
