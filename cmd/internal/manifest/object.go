package manifest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// lastApplied is the annotation in which kubectl keeps a copy of the whole object.
const lastApplied = "kubectl.kubernetes.io/last-applied-configuration"

// fields is a decoded JSON object. Its accessors treat a value of the wrong type as absent, since
// validation is the API's job.
type fields map[string]any

func asFields(value any) fields {
	f, _ := value.(map[string]any)
	return f
}

func (f fields) child(name string) fields { return asFields(f[name]) }

func (f fields) text(name string) string {
	s, _ := f[name].(string)
	return s
}

func (f fields) list(name string) []any {
	items, _ := f[name].([]any)
	return items
}

// object is a Kubernetes object in the input.
type object struct {
	Document
	fields
	// kind is qualified, as in "Gateway.networking.istio.io", if another API uses the name of a
	// supported kind.
	kind, group, namespace, name string
	references                   []reference
	// companion is set for a file that accompanies objects, such as a kustomization.
	companion bool
	// served is set for an Ingress whose class a Gateway serves, and providesCA for a Secret with its CA.
	served, providesCA bool
	// edited means that the fields differ from Raw.
	edited bool
	// identities starts with the object's own, followed by one for each build that includes it.
	identities []identity
	// outermost is the outermost kustomization in whose directory the object is, or nil.
	outermost *object
}

// kindEncrypted replaces a kind that SOPS has encrypted.
const kindEncrypted = "SOPS-encrypted object"

// freeKey matches a path that ends in a map key, which may itself contain dots.
var freeKey = regexp.MustCompile(`^(metadata\.(?:annotations|labels)|data)(?:\.(.+)|\[([^"].*)\])$`)

// quoteKey converts a path in Kubernetes' notation to one that a line index can follow.
func quoteKey(path string) string {
	if found := freeKey.FindStringSubmatch(path); found != nil {
		return fmt.Sprintf("%s[%q]", found[1], found[2]+found[3])
	}
	return path
}

func newObject(d Document) *object {
	o := &object{Document: Document{d.Raw, d.Origin.mapPaths(quoteKey)}}
	decoder := json.NewDecoder(bytes.NewReader(d.Raw))
	decoder.UseNumber()
	_ = decoder.Decode(&o.fields) // an array has no fields
	o.kind, o.name = o.text("kind"), o.child("metadata").text("name")
	o.namespace = cmp.Or(o.child("metadata").text("namespace"), "default")
	if group, _, ok := strings.Cut(o.text("apiVersion"), "/"); ok {
		o.group = group
	}
	switch k, supported := supportedKind(o.kind); {
	case strings.HasPrefix(o.kind, "ENC["):
		o.kind = kindEncrypted
	case o.kind == "XListenerSet": // the API converts it
		o.kind, o.group = "ListenerSet", kinds.GatewayGroup
	case supported && o.group != k.Group && !isBuiltInGroup(o.group):
		o.kind += "." + o.group
	}
	o.identities = []identity{{namespace: o.namespace, name: o.name}}
	o.findReferences()
	return o
}

// gatewayKinds returns the supported kinds of the Gateway API, with the routes last.
func gatewayKinds() (names []string) {
	for _, k := range kinds.All() {
		if k.Group == kinds.GatewayGroup && k.Role != kinds.Route {
			names = append(names, k.Name)
		}
	}
	return append(names, kinds.Names(kinds.Route)...)
}

// supportedKind returns a kind that can be applied, ignoring the case of its name. Whether an Ingress
// can be applied does not depend on its type alone; see [loader.takeIngresses].
func supportedKind(name string) (kinds.Kind, bool) {
	for _, k := range append(kinds.All(), kinds.Kind{Version: "v1", Name: "Secret"}) {
		if strings.EqualFold(k.Name, name) && k.Name != kinds.Ingress {
			return k, true
		}
	}
	return kinds.Kind{}, false
}

// isBuiltInGroup reports whether an API group is, or is meant to be, one of the Kubernetes project.
func isBuiltInGroup(group string) bool {
	return !strings.Contains(group, ".") || strings.HasSuffix(group, ".k8s.io") ||
		strings.HasPrefix(group, "gateway.networking.")
}

func (o *object) id() string { return wire.DocumentID(o.kind, o.namespace, o.name) }

func (o *object) is(names ...string) bool { return slices.Contains(names, o.kind) }

func (o *object) hasRole(roles ...kinds.Role) bool {
	k, ok := kinds.Lookup(o.kind)
	return ok && slices.Contains(roles, k.Role)
}

func (o *object) annotations() fields { return o.child("metadata").child("annotations") }

func (o *object) annotation(name string) string { return o.annotations().text(name) }

// encrypted reports whether SOPS has encrypted some of the object's values.
func (o *object) encrypted() bool { return o.child("sops") != nil }

// isDocument reports whether the API stores the object as a document.
func (o *object) isDocument() bool {
	if o.is("ConfigMap") {
		return len(o.storedData()) > 0
	}
	return o.is(kinds.Names()...) && (o.served || !o.is(kinds.Ingress))
}

// storedData returns the keys of a ConfigMap that documents can refer to.
func (o *object) storedData() fields {
	data := fields{}
	for _, key := range []string{"ca.crt", policyapi.BodyKey} {
		if value := o.child("data")[key]; value != nil {
			data[key] = value
		}
	}
	return data
}

// checkType returns an error if the object is probably meant to be of a supported kind, but is not.
// Skipping a misspelled route would make --prune delete it.
func (o *object) checkType() error {
	k, supported := supportedKind(o.kind)
	switch {
	case o.text("apiVersion") == "":
		return o.errorf("", "the %s has no apiVersion", o.kind)
	case supported && o.kind != k.Name:
		return o.errorf("kind", "unknown kind %q: did you mean %s?", o.kind, k.Name)
	case supported && o.group != k.Group:
		return o.errorf("apiVersion", "the apiVersion of a %s is %s", k.Name, k.APIVersion())
	case !supported && o.group == kinds.GatewayGroup && !o.is("GatewayClass") && o.child("spec")["targetRefs"] == nil:
		return o.errorf("kind", "unknown kind %q: the supported Gateway API kinds are %s; to ignore it, add --skip-kind %s",
			o.kind, strings.Join(gatewayKinds(), ", "), wire.ShellWord(o.kind))
	}
	return nil
}

// document returns the object as it is sent. It leaves out the fields that are large or may be
// confidential, and that the API would discard anyway.
func (o *object) document() (Document, error) {
	switch {
	case o.encrypted():
		return Document{}, o.errorf("sops", `the %s is encrypted: decrypt it first with "sops decrypt"`, o.kind)
	case o.name == "":
		return Document{}, o.errorf("metadata.name", "the %s needs a name, which must be a string", o.kind)
	case !o.edited && !o.is("ConfigMap") && o.fields["status"] == nil && o.child("metadata")["managedFields"] == nil &&
		o.annotation(lastApplied) == "":
		return o.Document, nil // unchanged, so that the API sees any duplicate keys in JSON
	}
	delete(o.fields, "status")
	delete(o.child("metadata"), "managedFields")
	delete(o.child("metadata").child("annotations"), lastApplied)
	if o.is("ConfigMap") {
		o.fields["data"] = o.storedData()
		delete(o.fields, "binaryData")
	}
	raw, err := json.Marshal(o.fields)
	return Document{raw, o.Origin}, err
}

func (o *object) errorf(path, format string, args ...any) error {
	return errors.New(Describe(o.Origin.finding(path, format, args...)))
}

// compareObjects orders objects independently of the order of the input.
func compareObjects(a, b *object) int {
	return cmp.Or(cmp.Compare(a.id(), b.id()), cmp.Compare(a.Origin.label, b.Origin.label))
}
