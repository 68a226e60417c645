package controller

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller/workload"
)

// The kinds that the code refers to by name.
const (
	kindClass       = "GatewayClass"
	kindGateway     = "Gateway"
	kindListenerSet = "ListenerSet"
	kindIngress     = kinds.Ingress
	kindPolicy      = "BackendTLSPolicy"
	kindGrant       = "ReferenceGrant"
	kindNamespace   = "Namespace"
	kindService     = "Service"
	kindConfigMap   = "ConfigMap"
	kindSecret      = "Secret"
	kindOpaque      = "OpaqueSecret" // a Secret of type Opaque or a similar one, which has its own informer
	kindSlice       = "EndpointSlice"
	kindNode        = "Node"
)

const gatewayVersion = gatewayv1.GroupName + "/v1"

// object is a Kubernetes object, or a document in a fleet. It is immutable.
type object struct {
	metav1.ObjectMeta

	kind, id string
	// document is what a fleet stores, encoded as the nodes return it. It is nil for an object that
	// fleets must treat as missing.
	document []byte
	// source is the document before unavailable Secrets were marked in it.
	source []byte
	refs   []reference
	// parents are the IDs of the objects that this one attaches to: the parents of a route or
	// ListenerSet, the targets of a BackendTLSPolicy, the Namespace of a grant or of another policy, the
	// Service of an EndpointSlice.
	parents []string
	status  json.RawMessage
	// reported means that the controller has written the status of a ListenerSet, which names no controller.
	reported bool
	// external means that the document is that of an ExternalName Service, which has no endpoints.
	external bool
	// parameters is the name of a Gateway's EnvoyProxy, which its document omits.
	parameters string
	// ca is the CA in a Secret, for the Ingresses that validate clients with it.
	ca string
	// memory has the settings of a Deployment's proxies.
	memory workload.Memory
	// typed holds the fields that the controller itself reads. Its type depends on the kind.
	typed any
}

// reference names an object that another one needs.
type reference struct {
	kind, namespace, name, id string
	port                      int32
	// portName replaces port in a reference of an Ingress.
	portName string
	// key is the one that is needed from an Opaque Secret. It is empty if all are.
	key string
	// inherited means that the Gateway names this object of its own for an Ingress, which needs no grant.
	inherited bool
}

// fields is a JSON object.
type fields = map[string]any

func isRoute(kind string) bool { return resources[kind].Role == kinds.Route }

func hasListeners(kind string) bool { return resources[kind].Role == kinds.Parent }

func kindOf(id string) string {
	kind, _, _ := strings.Cut(id, "/")
	return kind
}

// idOf extends [wire.DocumentID] to the other cluster-scoped kinds.
func idOf(kind, namespace, name string) string {
	if kind == kindClass || kind == kindNode {
		return kind + "/" + name
	}
	return wire.DocumentID(kind, namespace, name)
}

// same reports whether two objects, which may be nil, give a fleet the same document.
func same(a, b *object) bool {
	return a == b || a != nil && b != nil && bytes.Equal(a.document, b.document)
}

func newObject(kind string, from metav1.Object) *object {
	return &object{kind: kind, id: idOf(kind, from.GetNamespace(), from.GetName()), ObjectMeta: metav1.ObjectMeta{
		Name: from.GetName(), Namespace: from.GetNamespace(), UID: from.GetUID(),
		ResourceVersion: from.GetResourceVersion(), Generation: from.GetGeneration(), DeletionTimestamp: from.GetDeletionTimestamp(),
	}}
}

// setDocument completes and encodes the object's document.
func (o *object) setDocument(apiVersion string, metadata, rest fields) {
	metadata["name"] = o.Name
	if o.Namespace != "" {
		metadata["namespace"] = o.Namespace
	}
	rest["apiVersion"], rest["kind"], rest["metadata"] = apiVersion, o.kind, metadata
	o.document = encode(rest)
	o.source = o.document
}

// encode is for values that always have an encoding, such as those decoded from JSON.
func encode(value any) []byte {
	encoded, _ := json.Marshal(value)
	return encoded
}

// decode reads an object's document or status. The API server has validated it, so an error could
// only come from a field of a later version, which then stays empty.
func decode[T any](text []byte) (value T) {
	_ = json.Unmarshal(text, &value)
	return value
}

// parseDocument reads a document that a fleet has stored.
func parseDocument(text []byte) (*object, error) {
	var u unstructured.Unstructured
	if err := u.UnmarshalJSON(text); err != nil {
		return nil, fmt.Errorf("decode a document: %w", err)
	}
	o := newObject(u.GetKind(), &u)
	o.status = encode(u.Object["status"])
	delete(u.Object, "status")
	o.document = encode(u.Object)
	o.readSpec(u.Object["spec"])
	return o, nil
}

// fromGatewayAPI converts an object of the Gateway API. It modifies u.
func fromGatewayAPI(kind string, u *unstructured.Unstructured) *object {
	o, spec := newObject(kind, u), u.Object["spec"]
	o.status = encode(u.Object["status"])
	if isRoute(kind) || hasListeners(kind) {
		o.Labels = u.GetLabels() // for the selectors of policies
	}
	o.reported = kind == kindListenerSet &&
		slices.ContainsFunc(u.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool { return e.Manager == component })
	for _, ref := range kinds.References(kind, spec) {
		if ref.Text("group") == kinds.OwnGroup && ref.Kind() == "Cluster" {
			ref.Value["group"] = kinds.ForbiddenGroup
		}
	}
	if kind == kindGateway {
		o.parameters = takeParameters(spec)
	}
	// Other metadata has no effect on proxies, and each change to it would create a revision.
	metadata := fields{"creationTimestamp": u.GetCreationTimestamp()}
	settings := u.GetAnnotations()
	_, hasDefaults := settings[kinds.AnnotationIngressClasses]
	maps.DeleteFunc(settings, func(key, _ string) bool {
		return !strings.HasPrefix(key, kinds.OwnPrefix) && (!hasDefaults || !ingress.IsSetting(key))
	})
	// These are only for the controller.
	for _, key := range []string{kinds.AnnotationProxies, kinds.AnnotationSiteCheck, kinds.AnnotationIngressStatus, kinds.AnnotationIgnore} {
		if value, set := settings[key]; set {
			metav1.SetMetaDataAnnotation(&o.ObjectMeta, key, strings.TrimSpace(value))
			delete(settings, key)
		}
	}
	if kind == kindGateway && len(settings) > 0 {
		metadata["annotations"] = settings
	}
	if labels := translatorLabels(kind, o.Labels); len(labels) > 0 {
		metadata["labels"] = labels
	}
	hasSettings := slices.Contains(policyKinds, kind) || kind == policyapi.KindHTTPRouteFilter
	if value, set := settings[policyapi.AnnotationSettings]; set && hasSettings {
		metadata["annotations"] = fields{policyapi.AnnotationSettings: value}
	}
	o.setDocument(resources[kind].APIVersion(), metadata, fields{"spec": spec})
	o.readSpec(spec)
	if spec == nil && kind == policyapi.KindBackend { // see [ExternalHosts.restrict]
		o.document = nil
	}
	return o
}

// translatorLabels returns the labels of an object that change its translation.
func translatorLabels(kind string, labels map[string]string) fields {
	kept := fields{}
	if kind == kindGateway && labels[kinds.LabelPassThrough] == "true" {
		kept[kinds.LabelPassThrough] = "true"
	}
	if hasListeners(kind) && labels[kinds.LabelConverted] == "true" {
		kept[kinds.LabelConverted] = "true"
	}
	return kept
}

// specOf returns a copy of the spec in an object's document.
func specOf(o *object) fields {
	var u unstructured.Unstructured
	_ = u.UnmarshalJSON(o.document) // it was encoded from such an object
	spec, _ := u.Object["spec"].(fields)
	return spec
}

// readSpec fills in the fields that are derived from the spec. The document must be set.
func (o *object) readSpec(spec any) {
	switch o.kind {
	case kindIngress:
		o.readIngress()
		return
	case kindClass:
		o.typed = new(decode[gatewayv1.GatewayClass](o.document))
	case kindGateway:
		o.typed = new(decode[gatewayv1.Gateway](o.document))
	case kindService:
		all, _ := spec.(fields)
		o.external = all["externalName"] != nil
	case kindGrant:
		o.typed = new(decode[gatewayv1.ReferenceGrant](o.document))
		o.parents = []string{idOf(kindNamespace, "", o.Namespace)}
	case policyapi.KindSecurityPolicy, policyapi.KindClientTrafficPolicy, policyapi.KindBackendTrafficPolicy,
		kindExtensionPolicy, kindPatchPolicy:
		all, _ := spec.(fields)
		o.typed, o.parents = readPolicy(o, all), []string{idOf(kindNamespace, "", o.Namespace)}
		if slices.ContainsFunc(policyOf(o).selectors, targetSelector.crossesNamespaces) {
			o.parents = append(o.parents, anyNamespace)
		}
	}
	for _, ref := range kinds.References(o.kind, spec) {
		switch to, isParent := o.resolve(ref); {
		case to.id == "":
		case isParent:
			o.parents = append(o.parents, to.id)
		default:
			o.refs = append(o.refs, to)
		}
	}
}

// walkFields visits each object in the value of a field, with the name of the field that holds it.
func walkFields(field string, value any, visit func(field string, value fields)) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			walkFields(field, item, visit)
		}
	case fields:
		visit(field, value)
		for name, child := range value {
			walkFields(name, child, visit)
		}
	}
}

// resolve applies the defaults of a reference. The result is empty for an unsupported kind.
func (o *object) resolve(ref kinds.Reference) (to reference, isParent bool) {
	if !o.supports(ref) || strings.Contains(ref.Text("name"), "/") {
		return reference{}, false
	}
	to = reference{kind: ref.Kind(), namespace: cmp.Or(ref.Text("namespace"), o.Namespace), name: ref.Text("name")}
	if ref.Credential {
		to.kind = kindOpaque
		to.key = credentials.KeyFor(ref.Field)
	}
	port, _ := ref.Value["port"].(int64)
	to.port = int32(port)
	to.id = idOf(to.kind, to.namespace, to.name)
	return to, ref.Relation != kinds.DependsOn
}

// supports reports whether the controller follows one of the object's references.
func (o *object) supports(ref kinds.Reference) bool {
	isCore := func(kind string) bool { return ref.Text("group") == "" && ref.Kind() == kind }
	isExtension := func(kind string) bool { return ref.Text("group") == kinds.EnvoyGatewayGroup && ref.Kind() == kind }
	isBackend := isCore(kindService) || isExtension(policyapi.KindBackend)
	switch {
	case ref.Relation == kinds.AttachesTo:
		group, set := ref.Value["group"]
		isParent := ref.Kind() == kindGateway || ref.Kind() == kindListenerSet && isRoute(o.kind)
		return isParent && (!set || group == gatewayv1.GroupName)
	case ref.Relation == kinds.AppliesTo: // readPolicy reads the targets of the other policies
		return isBackend && o.kind == kindPolicy
	case ref.DefaultKind == kindService:
		return isBackend
	case ref.DefaultKind == policyapi.KindHTTPRouteFilter:
		return isExtension(policyapi.KindHTTPRouteFilter)
	case ref.DefaultKind == kindSecret && !ref.Credential: // elsewhere, the field is refused
		return isCore(kindSecret) && hasListeners(o.kind)
	}
	return isCore(ref.DefaultKind)
}

// reference returns the subject of an Event about the object.
func (o *object) reference() *corev1.ObjectReference {
	version := resources[o.kind].APIVersion()
	return &corev1.ObjectReference{APIVersion: version, Kind: o.kind, Namespace: o.Namespace, Name: o.Name, UID: o.UID}
}
