package controller

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// ingressesAccepted is a condition of the Gateways with [kinds.AnnotationIngressClasses].
const ingressesAccepted = kinds.OwnPrefix + "IngressesAccepted"

// ingressRefusal says why a Gateway, which may be nil, must not serve Ingresses, or returns nil.
func (l *leader) ingressRefusal(gateway *object) *hold {
	if gateway == nil || slices.Contains(l.IngressGateways, gateway.Namespace+"/"+gateway.Name) {
		return nil
	}
	return &hold{"NotPermitted", fmt.Sprintf("the Gateway serves no Ingresses, because it would receive the private keys of other "+
		"namespaces; an administrator must add %s/%s to the controller's --ingress-gateways (in Helm, gatewayController.ingressGateways)",
		gateway.Namespace, gateway.Name)}
}

// ingressClasses returns the classes that a Gateway, which may be nil, asks for.
func ingressClasses(gateway *object) (classes []string, set bool) {
	value, set := annotationsOf(gateway)[kinds.AnnotationIngressClasses]
	return kinds.IngressClasses(value), set
}

// annotationsOf returns those in the document of a Gateway or Ingress. It returns nil for other objects.
func annotationsOf(o *object) map[string]string {
	if gateway := typed[*gatewayv1.Gateway](o); gateway != nil {
		return gateway.Annotations
	}
	return ingressOf(o).Annotations
}

// withoutRefusedIngresses removes the annotations for Ingresses from a Gateway that must not serve any.
func (l *leader) withoutRefusedIngresses(gateway *object) *object {
	if _, set := ingressClasses(gateway); !set || l.ingressRefusal(gateway) == nil {
		return gateway
	}
	var kept fields
	for key, value := range annotationsOf(gateway) {
		if key != kinds.AnnotationIngressClasses && !ingress.IsSetting(key) {
			if kept == nil {
				kept = fields{}
			}
			kept[key] = value
		}
	}
	return gateway.withSpec(kept, specOf(gateway))
}

// ingressCondition returns the condition of a Gateway that asks for Ingresses, or nil.
func (l *leader) ingressCondition(o *object) *metav1.Condition {
	if _, set := ingressClasses(o); !set {
		return nil
	}
	h := cmp.Or(l.ingressRefusal(o), invalidIngressSettings(o))
	if h == nil {
		return &metav1.Condition{Type: ingressesAccepted, Status: metav1.ConditionTrue, Reason: accepted}
	}
	if !bytes.Contains(o.status, bytes.Trim(encode(h.message), `"`)) {
		l.recorder.Event(o.reference(), corev1.EventTypeWarning, h.reason, h.message)
	}
	return new(falseCondition(ingressesAccepted, h.reason, h.message))
}

// invalidIngressSettings returns the first problem that concerns all Ingresses of a Gateway, or nil.
func invalidIngressSettings(o *object) *hold {
	invalid := string(gatewayv1.GatewayReasonInvalid)
	result, err := ingress.Convert(ingress.Input{Gateway: typed[*gatewayv1.Gateway](o), Stored: true})
	if err != nil {
		return &hold{invalid, err.Error()}
	}
	if result.Settings.Verdict() == string(ingress.Blocked) {
		return &hold{invalid, describeFindings(result.Settings)}
	}
	if value, set := o.Annotations[kinds.AnnotationIngressStatus]; set && value != "true" && value != "false" {
		return &hold{invalid, kinds.AnnotationIngressStatus + ` must be "true" or "false"; no status is written`}
	}
	return nil
}

// ingressGateway is a version of a Gateway that serves Ingresses.
type ingressGateway struct {
	*object

	// listeners are the hostless ones for HTTP and HTTPS.
	listeners []gatewayv1.Listener
	// defaults has the current version, and then the one that the fleet still has if that differs.
	defaults []*gatewayv1.Gateway
	// resolved and earlier have the results of resolve in this plan and in the previous one.
	resolved, earlier map[resolution]*object
}

type resolution struct {
	ingress          *object
	withCertificates bool
}

// newIngressGateway returns nil unless a Gateway serves Ingresses. All arguments may be nil.
func newIngressGateway(current, served *object, last *ingressGateway) *ingressGateway {
	if classes, _ := ingressClasses(current); classes == nil {
		return nil
	}
	gateway := typed[*gatewayv1.Gateway](current)
	result, err := ingress.Convert(ingress.Input{Gateway: gateway, Stored: true})
	if err != nil { // see [invalidIngressSettings]
		return nil
	}
	g := &ingressGateway{object: current, defaults: []*gatewayv1.Gateway{gateway}, resolved: map[resolution]*object{}}
	for _, l := range gateway.Spec.Listeners {
		if l.Name == result.HTTP || l.Name == result.HTTPS {
			g.listeners = append(g.listeners, l)
		}
	}
	if _, set := ingressClasses(served); set && !same(served, current) {
		g.defaults = append(g.defaults, typed[*gatewayv1.Gateway](served))
	}
	if last != nil && len(last.defaults)+len(g.defaults) == 2 && same(last.object, current) {
		g.earlier = last.resolved
	}
	return g
}

// admits reports whether the Ingresses of a namespace may attach, and whether they may add certificates.
// The nodes make the same checks; these keep other teams' Secrets and endpoints out of the fleet.
func (g *ingressGateway) admits(v *view, namespace string) (routes, certificates bool) {
	selects := func(from gatewayv1.FromNamespaces, s *metav1.LabelSelector) bool {
		if from != gatewayv1.NamespacesFromSelector {
			return from == gatewayv1.NamespacesFromAll || from == gatewayv1.NamespacesFromSame && namespace == g.Namespace
		}
		selector, err := metav1.LabelSelectorAsSelector(s)
		o := v.get(idOf(kindNamespace, "", namespace))
		return err == nil && o != nil && selector.Matches(labels.Set(o.Labels))
	}
	for _, l := range g.listeners {
		allowed := ptr.Deref(l.AllowedRoutes, gatewayv1.AllowedRoutes{})
		from := ptr.Deref(allowed.Namespaces, gatewayv1.RouteNamespaces{})
		isHTTP := func(k gatewayv1.RouteGroupKind) bool {
			return k.Kind == "HTTPRoute" && ptr.Deref(k.Group, gatewayv1.GroupName) == gatewayv1.GroupName
		}
		if len(allowed.Kinds) > 0 && !slices.ContainsFunc(allowed.Kinds, isHTTP) ||
			!selects(ptr.Deref(from.From, gatewayv1.NamespacesFromSame), from.Selector) {
			return false, false
		}
	}
	sets := ptr.Deref(ptr.Deref(g.defaults[0].Spec.AllowedListeners, gatewayv1.AllowedListeners{}).Namespaces, gatewayv1.ListenerNamespaces{})
	return true, selects(ptr.Deref(sets.From, gatewayv1.NamespacesFromNone), sets.Selector)
}

// resolve returns a version of an Ingress with the references in its annotations and to its Secrets.
func (g *ingressGateway) resolve(o *object, withCertificates bool) *object {
	key := resolution{o, withCertificates}
	resolved := g.earlier[key]
	if resolved == nil {
		in := ingressObject{Ingress: ingressOf(o).Ingress}
		in.References = ingress.ReferencesOf(g.defaults[0], in.Ingress)
		resolved = new(*o)
		resolved.typed = &in
		resolved.refs = slices.DeleteFunc(slices.Clone(o.refs), func(ref reference) bool { return ref.kind != kindService })
		resolved.refs = append(resolved.refs, in.secretReferences(withCertificates)...)
		for _, served := range g.defaults[1:] { // its passwords and CA are needed until the edit is served
			old := ingressObject{Ingress: in.Ingress, References: ingress.ReferencesOf(served, in.Ingress)}
			resolved.refs, in.served = append(resolved.refs, old.secretReferences(false)...), old.References
		}
	}
	g.resolved[key] = resolved
	return resolved
}

// describeFindings returns the details of the most severe findings as one line.
func describeFindings(findings ingress.Findings) string {
	var details []string
	verdict := findings.Verdict()
	for _, f := range findings {
		field := strings.TrimPrefix(f.Field, "metadata.annotations.")
		if field == policyapi.AnnotationInvalid { // the others are its consequences
			return f.Detail
		} else if string(f.Effect) == verdict {
			details = append(details, field+": "+f.Detail)
		}
	}
	return truncate(strings.Join(details, " "), maxLabelValue)
}
