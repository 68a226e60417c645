package kinds

import (
	"cmp"
	"errors"
)

// Ingress is the name of the kind, and IngressGroup is its API group.
const (
	Ingress      = "Ingress"
	IngressGroup = "networking.k8s.io"
)

// The annotations of a Gateway that serves Ingresses.
const (
	// AnnotationIngressClasses lists the classes of those Ingresses.
	AnnotationIngressClasses = OwnPrefix + "ingress-classes"
	// AnnotationIngressStatus lets the Kubernetes controller write the Gateway's addresses to their status.
	AnnotationIngressStatus = OwnPrefix + "ingress-status"
)

// The annotations of an Ingress.
const (
	// AnnotationIgnore lists the annotations that the user has chosen to drop. It can also name
	// EnvoyExtensionPolicies, and then be on other kinds, from which clients remove it.
	AnnotationIgnore = OwnPrefix + "ignore"
	// AnnotationIngressClass is the predecessor of spec.ingressClassName.
	AnnotationIngressClass = "kubernetes.io/ingress.class"
)

// LabelIngressAccess marks the HTTPRoutes for Ingresses. Its value is [UniformAccess] if all paths of the
// host have the same access control, and [MixedAccess] otherwise. It is outside [OwnPrefix], because nodes
// that ignore it only refuse more requests.
const LabelIngressAccess = "ingress.ecp.internal/access"

// LabelConverted marks the documents that are generated from Ingresses, with the value "true". It lets
// kubectl prune them, and gives a ListenerSet the policies of its Gateway's HTTPS listener.
const LabelConverted = "ingress.ecp.internal/converted"

// AnnotationIngressSource names the Ingress that a document is generated from.
const AnnotationIngressSource = "ingress.ecp.internal/source"

// The values of [LabelIngressAccess].
const (
	UniformAccess = "uniform"
	MixedAccess   = "mixed"
)

// NoIngressClass is the class of an Ingress that names none.
const NoIngressClass = "_"

// RevocationMarker replaces the key ca.crt in the ConfigMap that a client derives from a Secret with a
// revocation list. Nodes cannot check one, so they block the Ingresses that use the CA.
const RevocationMarker = "ca.crl"

// IngressClass returns the class of an Ingress from its spec.ingressClassName and [AnnotationIngressClass].
func IngressClass(field, annotation string) string { return cmp.Or(field, annotation, NoIngressClass) }

// IngressClasses returns the classes in a value of [AnnotationIngressClasses].
func IngressClasses(value string) []string { return splitList(value) }

func (s *GatewaySettings) parseIngressClasses(value string) error {
	if s.IngressClasses = IngressClasses(value); s.IngressClasses == nil {
		return errors.New("at least one class is required, such as nginx, or _ for the Ingresses without a class")
	}
	return nil
}
