package site

import (
	"bytes"
	"cmp"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Lookup returns the JSON of a fleet's document, or nil if there is none with that ID.
type Lookup func(id string) []byte

// document has the fields that this package reads, of any kind of document.
type document struct {
	Kind     string
	Metadata struct {
		Name, Namespace     string
		Labels, Annotations map[string]string
	}
	Spec struct {
		ParentRef        *objectRef
		TargetSelectors  []policyapi.TargetSelector
		MergeType        string
		AllowedListeners struct{ Namespaces struct{ From string } }
		Listeners        []listener
		Rules            []rule
		Ports            []struct{ Port int }
	}
	// raw is the whole document.
	raw []byte
	// references is nil until referencesTo needs it.
	references []objectRef
}

type listener struct {
	Name, Protocol string
	Hostname       string
	Port           uint16
	TLS            struct{ CertificateRefs []objectRef }
}

type rule struct {
	Name    string
	Host    string // of an Ingress
	Matches []struct {
		Path                 struct{ Type, Value string }
		Method               any
		Headers, QueryParams []any
	}
	BackendRefs []objectRef
}

// objectRef is a reference to another object.
type objectRef struct {
	Kind, Namespace, Name, SectionName string
	Port                               int
}

// find returns the document with an ID, or nil.
func (l Lookup) find(id string) *document {
	raw := l(id)
	if raw == nil {
		return nil
	}
	d := &document{raw: raw}
	_ = json.Unmarshal(raw, d) // a field that has another type in some kind stays empty
	// Only the documents of a plan lack these defaults.
	if ref := d.Spec.ParentRef; ref != nil {
		ref.Kind = cmp.Or(ref.Kind, "Gateway")
	}
	for _, r := range d.Spec.Rules {
		for i := range r.BackendRefs {
			r.BackendRefs[i].Kind = cmp.Or(r.BackendRefs[i].Kind, "Service")
		}
	}
	return d
}

func (d *document) id() string {
	return wire.DocumentID(d.Kind, d.Metadata.Namespace, d.Metadata.Name)
}

// target returns the ID of the object that one of the document's references names.
func (d *document) target(ref objectRef) string {
	return wire.DocumentID(ref.Kind, cmp.Or(ref.Namespace, d.Metadata.Namespace), ref.Name)
}

// referencesTo returns all of the document's references to an object.
func (d *document) referencesTo(id string) (refs []objectRef) {
	if _, _, name := splitID(id); !bytes.Contains(d.raw, []byte(`"`+name+`"`)) {
		return nil // this avoids decoding most documents again
	}
	if d.references == nil {
		d.references = d.decodeReferences()
	}
	for _, ref := range d.references {
		if d.target(ref) == id {
			refs = append(refs, ref)
		}
	}
	return refs
}

func (d *document) decodeReferences() []objectRef {
	refs := []objectRef{}
	var whole struct{ Spec any }
	_ = json.Unmarshal(d.raw, &whole) // documents are valid JSON
	for _, found := range kinds.References(d.Kind, whole.Spec) {
		port, _ := found.Value["port"].(float64)
		refs = append(refs, objectRef{
			Kind: found.Kind(), Namespace: found.Text("namespace"), Name: found.Text("name"),
			SectionName: found.Text("sectionName"), Port: int(port),
		})
	}
	return refs
}

// sameDocument reports whether two documents, which may be nil, differ only in their spelling.
func sameDocument(a, b []byte) bool {
	if a == nil || b == nil || bytes.Equal(a, b) {
		return bytes.Equal(a, b)
	}
	var first, second any
	return json.Unmarshal(a, &first) == nil && json.Unmarshal(b, &second) == nil && reflect.DeepEqual(first, second)
}

// gateway returns the ID of the Gateway that the document's listeners belong to.
func (d *document) gateway() string {
	if d.Spec.ParentRef != nil {
		return d.target(*d.Spec.ParentRef)
	}
	return d.id()
}

// httpPort returns 80 if an HTTP listener has it, or else the port of the first one, or 0. d may be
// nil.
func (d *document) httpPort() (port uint16) {
	if d == nil {
		return 0
	}
	for _, l := range d.Spec.Listeners {
		if l.Protocol == "HTTP" && (port == 0 || l.Port == defaultHTTPPort) {
			port = l.Port
		}
	}
	return port
}

// listensOn reports whether the document has a listener on one of the TCP ports.
func (d *document) listensOn(ports ...uint16) bool {
	return slices.ContainsFunc(d.Spec.Listeners, func(l listener) bool {
		return l.Protocol != "UDP" && slices.Contains(ports, l.Port)
	})
}

// siteLabel returns the label of the site that the document, which may be nil, is part of, or "".
func (d *document) siteLabel() string {
	if d == nil || d.Kind == "Gateway" {
		return ""
	}
	return cmp.Or(d.Metadata.Labels[wire.LabelExpose], d.Metadata.Labels[policyapi.LabelExposePolicy])
}

// isManaged reports whether the document was created for a site. d may be nil.
func (d *document) isManaged() bool {
	return d != nil && d.Metadata.Labels[wire.LabelExpose] != ""
}
