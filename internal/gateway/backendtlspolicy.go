package gateway

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// tlsPolicy is a BackendTLSPolicy, or the TLS settings of a Backend or URL.
type tlsPolicy struct {
	gatewayv1.BackendTLSPolicyValidation

	id         string
	conditions conditions
	targets    []*service
	// ca is nil for the system's CA certificates.
	ca caBundles
	// invalid means that connections to the targets must fail rather than go unverified.
	invalid bool
	// addresses replace an empty Hostname: the certificate must name one of them.
	addresses []kinds.Address
	// insecure means that any certificate is accepted.
	insecure bool
}

func (b *builder) addBackendTLSPolicy(id string, object *gatewayv1.BackendTLSPolicy) {
	p := &tlsPolicy{BackendTLSPolicyValidation: object.Spec.Validation, id: id}
	b.status[id] = p.status
	at, from := specOf(id), referrer{"BackendTLSPolicy", object.Namespace}
	if len(object.Spec.Options) > 0 {
		b.advise(Warning, at.field("options"), "TLS options have no effect")
	}
	for i, ref := range object.Spec.TargetRefs {
		to := from.resolve(&ref.Group, ref.Kind, nil, ref.Name)
		if f := b.attachPolicy(p, to, string(ptr.Deref(ref.SectionName, ""))); f != nil {
			b.fail(&p.conditions, accepted, at.item("targetRefs", i), f)
		}
	}
	for i, ref := range p.CACertificateRefs {
		bundle, f := b.resolveCA(from, from.resolve(&ref.Group, ref.Kind, nil, ref.Name), string(gatewayv1.BackendTLSPolicyReasonInvalidKind))
		p.ca.add(bundle)
		if f != nil {
			b.fail(&p.conditions, resolvedRefs, at.item("validation.caCertificateRefs", i), f)
		}
	}
	switch wellKnown := ptr.Deref(p.WellKnownCACertificates, ""); {
	case p.ca != nil || wellKnown == gatewayv1.WellKnownCACertificatesSystem:
	case wellKnown != "":
		p.invalid = true
		b.fail(&p.conditions, accepted, at.field("validation.wellKnownCACertificates"),
			failuref(gatewayv1.PolicyReasonInvalid, "%q is not supported; use System", wellKnown))
	default:
		p.invalid = true
		p.conditions.set(accepted, metav1.ConditionFalse, string(gatewayv1.BackendTLSPolicyReasonNoValidCACertificate),
			"there is no valid CA certificate for verifying the backend")
	}
}

// attachPolicy attaches a policy to a Service, or to one of its ports.
func (b *builder) attachPolicy(p *tlsPolicy, to target, portName string) *failure {
	if !to.is("Service") && !to.isBackend() {
		return failuref(gatewayv1.PolicyReasonInvalid, "the target must be a Service or a Backend, not a %s", to.qualifiedKind())
	}
	s := b.service(to)
	p.targets = append(p.targets, s)
	hasPort := s.spec != nil && slices.ContainsFunc(s.spec.Ports, func(port corev1.ServicePort) bool { return port.Name == portName })
	if portName != "" && !hasPort {
		return failuref(gatewayv1.PolicyReasonTargetNotFound, "the fleet has no document %s with a port named %s", to.id(), portName)
	}
	if other := s.policies[portName]; other != nil {
		return failuref(gatewayv1.PolicyReasonConflicted, "%s has the same target and takes precedence", other.id)
	}
	s.policies[portName] = p
	return nil
}

// noteUnusedPolicies points out policies whose target no route uses. If its name is mistyped, the
// intended backend is reached without TLS.
func (b *builder) noteUnusedPolicies() {
	for _, id := range sortedKeys(b.services) {
		s := b.services[id]
		if len(s.gateways) > 0 || s.usedByPolicy {
			continue
		}
		for _, portName := range sortedKeys(s.policies) {
			b.advise(Notice, specOf(s.policies[portName].id).field("targetRefs"), "no route uses %s, so the policy has no effect on it", id)
		}
	}
}

// status reports the same conditions for every Gateway whose routes use one of the targets.
func (p *tlsPolicy) status() any {
	gateways := map[*gateway]bool{}
	for _, s := range p.targets {
		maps.Copy(gateways, s.gateways)
	}
	out := gatewayv1.PolicyStatus{Ancestors: []gatewayv1.PolicyAncestorStatus{}}
	for _, g := range slices.SortedFunc(maps.Keys(gateways), func(x, y *gateway) int { return cmp.Compare(x.id, y.id) }) {
		out.Ancestors = append(out.Ancestors, gatewayv1.PolicyAncestorStatus{
			AncestorRef: gatewayv1.ParentReference{
				Group: ptr.To[gatewayv1.Group](gatewayv1.GroupName), Kind: ptr.To[gatewayv1.Kind]("Gateway"),
				Namespace: ptr.To(gatewayv1.Namespace(g.namespace)), Name: gatewayv1.ObjectName(g.name),
			},
			ControllerName: controllerName, Conditions: p.conditions.complete(accepted, resolvedRefs),
		})
	}
	return out
}
