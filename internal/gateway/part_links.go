package gateway

import (
	"cmp"
	"math/bits"
	"reflect"
	"slices"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// links are the ways in which one document can concern others. They depend only on that document.
type links struct {
	id, kind string
	// size is that of the document, rounded up so that most edits keep it.
	size int
	// references has the IDs of the documents that it names, which need not exist.
	references []string
	// selectors are those of a policy.
	selectors []policyapi.TargetSelector
	// hostnames are those of its listeners, or those that a route declares.
	hostnames []string
	listeners []listenerLink
	// gateway is the ID of the Gateway that its listeners belong to.
	gateway string
	// certificates has the names of its listeners' secrets.
	certificates []string

	// isForIngresses means that it is an Ingress, serves them, or was converted from them.
	isForIngresses bool
	// The remaining fields are settings that relate documents which share no name.
	hasPortOffset, enablesHTTP3, checksHealth bool
}

// listenerLink is the use of a port by a listener.
type listenerLink struct {
	port     portKey
	protocol gatewayv1.ProtocolType
	// isDefault means that the listener has no hostname.
	isDefault bool
}

func linksOf(doc *document.Document) *links {
	x := &links{id: doc.ID, kind: kindOf(doc.ID), size: 1 << bits.Len(uint(len(doc.JSON)))}
	from := referrer{x.kind, doc.Object.GetNamespace()}
	isConverted := doc.Object.GetLabels()[kinds.LabelConverted] != ""
	x.isForIngresses = x.kind == kinds.Ingress || isConverted || doc.Object.GetAnnotations()[kinds.AnnotationIngressSource] != ""
	if spec := reflect.ValueOf(doc.Object).Elem().FieldByName("Spec"); x.kind != "Service" && x.kind != "ReferenceGrant" {
		x.addReferences(spec, from.namespace)
		slices.Sort(x.references)
		x.references = slices.Clone(slices.Compact(x.references))
	}

	switch object := doc.Object.(type) {
	case *gatewayv1.Gateway:
		settings, _ := kinds.ParseGateway(object.Annotations) // the builder reports the errors
		x.isForIngresses = x.isForIngresses || settings.IngressClasses != nil
		x.hasPortOffset = settings.PortOffset != 0
		x.gateway = doc.ID
		for _, l := range object.Spec.Listeners {
			x.addListener(from, l)
		}
	case *gatewayv1.ListenerSet:
		ref := object.Spec.ParentRef
		x.gateway = from.resolve(ref.Group, "Gateway", ref.Namespace, ref.Name).id()
		for _, l := range object.Spec.Listeners {
			x.addListener(from, gatewayv1.Listener(l))
		}
	case *document.SecurityPolicy:
		x.selectors = object.Spec.TargetSelectors
	case *document.BackendTrafficPolicy:
		x.selectors = object.Spec.TargetSelectors
		x.checksHealth = object.Spec.HealthCheck != nil
	case *document.ClientTrafficPolicy:
		x.selectors = object.Spec.TargetSelectors
		x.enablesHTTP3 = object.Spec.HTTP3 != nil
	}
	for _, hostname := range (&route{object: doc.Object}).hostnames() {
		x.hostnames = append(x.hostnames, string(hostname))
	}
	x.hostnames = slices.Compact(x.hostnames)
	return x
}

func (x *links) addListener(from referrer, l gatewayv1.Listener) {
	hostname := string(ptr.Deref(l.Hostname, anyHost))
	if hostname != anyHost {
		x.hostnames = append(x.hostnames, hostname)
	}
	x.listeners = append(x.listeners, listenerLink{portOf(&listener{Listener: &l}), l.Protocol, hostname == anyHost})
	for _, ref := range ptr.Deref(l.TLS, gatewayv1.ListenerTLSConfig{}).CertificateRefs {
		to := from.resolve(ref.Group, "Secret", ref.Namespace, ref.Name)
		x.certificates = append(x.certificates, wire.ScopedName(to.namespace, to.name))
	}
}

// addReferences finds the references in a value: the structs that have a Kind and a Name. It does not list
// the fields, because it would then miss a new one, and a document would be translated without its target.
func (x *links) addReferences(v reflect.Value, namespace string) {
	switch v.Kind() {
	case reflect.Pointer:
		x.addReferences(v.Elem(), namespace)
	case reflect.Slice:
		for i := range v.Len() {
			x.addReferences(v.Index(i), namespace)
		}
	case reflect.Struct:
		var ref struct{ kind, namespace, name reflect.Value }
		for field, value := range v.Fields() {
			switch field.Name {
			case "Kind":
				ref.kind = value
			case "Namespace":
				ref.namespace = value
			case "Name":
				ref.name = value
			default:
				x.addReferences(value, namespace)
			}
		}
		if ref.kind.IsValid() && ref.name.IsValid() {
			x.addReference(textOf(ref.kind), cmp.Or(textOf(ref.namespace), namespace), textOf(ref.name))
		}
	default:
	}
}

func (x *links) addReference(kind, namespace, name string) {
	candidates := []string{kind}
	switch kind {
	case "Secret":
		return // secrets are part of the environment
	case "":
		candidates = []string{"Gateway", "Service", "ConfigMap"} // the default depends on the field
	}
	for _, kind := range candidates {
		x.references = append(x.references, wire.DocumentID(kind, namespace, name))
	}
}

// textOf returns the string in a field or behind its pointer, or "" if there is none.
func textOf(field reflect.Value) string {
	if value := reflect.Indirect(field); value.Kind() == reflect.String {
		return value.String()
	}
	return ""
}
