package controller

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// ingressObject is the typed field of an Ingress.
type ingressObject struct {
	*ingress.Ingress
	// References depend on the Gateway, so they are empty until [ingressGateway.resolve] has set them.
	ingress.References

	// served has the references under the Gateway's previous version, while its edit waits.
	served ingress.References
	// warnings are the findings of the controller, which the nodes cannot know.
	warnings ingress.Findings
}

// ingressOf returns the description of an Ingress. It is empty for nil and for other kinds.
func ingressOf(o *object) ingressObject {
	if in := typed[*ingressObject](o); in != nil {
		return *in
	}
	return ingressObject{Ingress: &noIngress}
}

var noIngress ingress.Ingress //nolint:gochecknoglobals // never changes

// ingressClassID is the parent of the Ingresses of a class. IngressClass objects are not read.
func ingressClassID(class string) string { return "IngressClass/" + class }

func fromIngress(u *unstructured.Unstructured) *object {
	o, annotations := newObject(kindIngress, u), u.GetAnnotations()
	o.status = encode(u.Object["status"])
	// Other metadata has no effect on proxies, and each change to it would create a revision.
	metadata := fields{"creationTimestamp": u.GetCreationTimestamp()}
	if ingress.DropUnused(annotations); len(annotations) > 0 {
		metadata["annotations"] = annotations
	}
	o.setDocument(resources[kindIngress].APIVersion(), metadata, fields{"spec": u.Object["spec"]})
	o.readIngress()
	return o
}

// readIngress is [object.readSpec] for an Ingress. Its references are only those to Services.
func (o *object) readIngress() {
	in := new(decode[ingress.Ingress](o.document))
	o.typed, o.parents = &ingressObject{Ingress: in}, []string{ingressClassID(in.Class())}
	add := func(b *ingress.Backend) {
		if b != nil && b.Service.Name != "" {
			ref := newReference(kindService, o.Namespace, b.Service.Name)
			ref.port, ref.portName = b.Service.Port.Number, b.Service.Port.Name
			o.refs = append(o.refs, ref)
		}
	}
	add(in.Spec.DefaultBackend)
	for _, rule := range in.Spec.Rules {
		for _, path := range rule.HTTP.Paths {
			add(&path.Backend)
		}
	}
}

func newReference(kind, namespace, name string) reference {
	return reference{kind: kind, namespace: namespace, name: name, id: idOf(kind, namespace, name)}
}

// secretReferences returns those to the certificates and passwords of an Ingress.
func (in ingressObject) secretReferences(withCertificates bool) (refs []reference) {
	for _, tls := range in.Spec.TLS {
		if withCertificates && credentials.IsKeyName(tls.SecretName) {
			refs = append(refs, newReference(kindSecret, in.Namespace, tls.SecretName))
		}
	}
	if credentials.IsKeyName(in.Passwords) {
		ref := newReference(kindOpaque, in.Namespace, in.Passwords)
		ref.key = credentials.PasswordsKey
		refs = append(refs, ref)
	}
	return refs
}

// hosts returns the names that an Ingress serves. The empty name stands for all unknown hosts.
func (in ingressObject) hosts() []string {
	hosts := slices.Clone(in.Aliases)
	for _, rule := range in.Spec.Rules {
		hosts = append(hosts, rule.Host)
	}
	if len(in.Spec.Rules) == 0 {
		hosts = append(hosts, "")
	}
	return hosts
}

// portOf returns the number of the port that a reference names in a Service's document, or 0.
func (r reference) portOf(service *object) int32 {
	if r.portName != "" {
		for _, p := range decode[corev1.Service](service.document).Spec.Ports {
			if p.Name == r.portName {
				return p.Port
			}
		}
	}
	return r.port
}

// editIngress returns a version of an Ingress with another spec, and with the same references. Unless
// problem is empty, the nodes block it with that message.
func editIngress(o *object, spec fields, problem string) *object {
	in := ingressOf(o)
	var annotations fields
	if len(in.Annotations) > 0 || problem != "" {
		annotations = fields{}
		for key, value := range in.Annotations {
			annotations[key] = value
		}
	}
	if problem != "" {
		annotations[policyapi.AnnotationInvalid] = truncate(problem, maxLabelValue)
	}
	edited := o.withSpec(annotations, spec)
	in.Ingress = ingressOf(edited).Ingress
	edited.typed = &in
	for _, ref := range o.refs {
		if ref.kind != kindService {
			edited.refs = append(edited.refs, ref)
		}
	}
	return edited
}

// eachField visits the objects in a spec that are the value, or an item, of a field with a name.
func eachField(value any, name string, visit func(fields)) {
	walkFields("", value, func(field string, object fields) {
		if field == name {
			visit(object)
		}
	})
}
