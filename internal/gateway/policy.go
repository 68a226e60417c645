package gateway

import (
	"cmp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// maxAncestors is the Gateway API's limit on the entries in the status of a policy.
const maxAncestors = 16

// policy is a SecurityPolicy, BackendTrafficPolicy or ClientTrafficPolicy.
type policy struct {
	referrer
	identity

	name    string
	object  metav1.Object
	targets *policyapi.Targets
	// access means that the policy keeps clients out, so its targets must fail while it is invalid.
	// Other invalid policies have no effect.
	access bool
	// merges means that the policy inherits the settings that it omits from its routes' listeners.
	merges   bool
	settings []*setting
	extended extendedSettings
	// clientCA has the CAs of a ClientTrafficPolicy's tls.clientValidation.
	clientCA caBundles
	// verifyDepth is Envoy's limit for the chains of those clients, or 0.
	verifyDepth uint32
	// invalid is the first error, or empty.
	invalid    string
	conditions conditions

	// ancestors has the conditions that hold for only one Gateway, by its ID.
	ancestors map[string]*conditions
	// overriders has, by the ID of a Gateway, the least ID of the policies that replace this one there.
	overriders map[string]string
	// routes are those to which the policy applies on at least one listener.
	routes []*route
	// warned has the warnings that would otherwise repeat for each listener or rule.
	warned map[string]bool
}

// newPolicy registers a policy for [builder.attachPolicies].
func (b *builder) newPolicy(id string, object metav1.Object, targets *policyapi.Targets) *policy {
	p := &policy{
		referrer: referrer{kindOf(id), object.GetNamespace()}, identity: b.identify(id), name: object.GetName(), object: object,
		targets: targets, ancestors: map[string]*conditions{},
	}
	b.policies, b.status[id] = append(b.policies, p), p.status
	if message, stub := object.GetAnnotations()[policyapi.AnnotationInvalid]; stub {
		p.access = p.kind != policyapi.KindBackendTrafficPolicy
		p.invalid = cmp.Or(shorten(message), "the policy was refused")
		p.conditions.set(accepted, metav1.ConditionFalse, string(gatewayv1.PolicyReasonInvalid), p.invalid)
		b.reportError(annotationAt(id, policyapi.AnnotationInvalid), failuref(gatewayv1.PolicyReasonInvalid, "%s", p.invalid))
	}
	b.readSettings(p)
	return p
}

// reject makes a policy invalid.
func (b *builder) reject(p *policy, at Location, f *failure) {
	if f.reason != string(gatewayv1.RouteReasonRefNotPermitted) { // policies have fewer reasons than routes
		f = &failure{string(gatewayv1.PolicyReasonInvalid), f.detail}
	}
	b.fail(&p.conditions, accepted, at, f)
	p.invalid = cmp.Or(p.invalid, at.Path+": "+f.detail)
}

// rejectField is like reject, with the reason Invalid.
func (b *builder) rejectField(p *policy, at Location, format string, args ...any) {
	b.reject(p, at, failuref(gatewayv1.PolicyReasonInvalid, format, args...))
}

// inForce reports whether a policy, which may be nil, decides what happens to its targets.
func (p *policy) inForce() bool { return p != nil && (p.invalid == "" || p.access) }

// setting returns the policy's setting for a feature, or nil.
func (p *policy) setting(name string) *setting {
	if i := slices.IndexFunc(p.settings, func(s *setting) bool { return s.name == name }); i >= 0 {
		return p.settings[i]
	}
	return nil
}

// once reports whether this is the first call for a topic.
func (p *policy) once(topic string) bool {
	if p.warned[topic] {
		return false
	}
	if p.warned == nil {
		p.warned = map[string]bool{}
	}
	p.warned[topic] = true
	return true
}

// under returns the conditions of the policy for an ancestor.
func (p *policy) under(id string) *conditions {
	if p.ancestors[id] == nil {
		p.ancestors[id] = &conditions{}
	}
	return p.ancestors[id]
}

// noteOverride records that another policy replaces this one for some of a Gateway's traffic.
func (p *policy) noteOverride(gatewayID, winner string) {
	p.under(gatewayID)
	if p.overriders == nil {
		p.overriders = map[string]string{}
	}
	p.overriders[gatewayID] = min(cmp.Or(p.overriders[gatewayID], winner), winner)
}

func (p *policy) status() any {
	out := gatewayv1.PolicyStatus{Ancestors: []gatewayv1.PolicyAncestorStatus{}}
	for _, id := range sortedKeys(p.ancestors)[:min(len(p.ancestors), maxAncestors)] {
		c := slices.Concat(p.conditions, *p.ancestors[id])
		if winner := p.overriders[id]; winner != "" {
			c.set("Overridden", metav1.ConditionTrue, "Overridden", "more specific policies, such as "+winner+", replace this one")
		}
		parts := strings.SplitN(id, "/", 3)
		out.Ancestors = append(out.Ancestors, gatewayv1.PolicyAncestorStatus{
			AncestorRef: gatewayv1.ParentReference{
				Group: ptr.To[gatewayv1.Group](gatewayv1.GroupName), Kind: new(gatewayv1.Kind(parts[0])),
				Namespace: new(gatewayv1.Namespace(parts[1])), Name: gatewayv1.ObjectName(parts[2]),
			},
			ControllerName: controllerName, Conditions: c.complete(accepted),
		})
	}
	return out
}
