package gateway

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// parent is a Gateway or a ListenerSet: an object that has listeners, to which routes attach.
type parent struct {
	referrer
	identity

	// order is the position in order of precedence.
	order   int
	created int64
	// converted means that it has the label [kinds.LabelConverted].
	converted bool
	// site is the label of a ListenerSet that "ecpctl expose" manages, or "".
	site string
	// gateway is nil for a ListenerSet that no Gateway has admitted.
	gateway    *gateway
	listeners  []*listener
	conditions conditions
}

// gateway is a Gateway with the settings that also apply to its ListenerSets.
type gateway struct {
	parent
	kinds.GatewaySettings

	name string
	tls  gatewayv1.GatewayTLSConfig
	// passThrough means that the Gateway has the label [kinds.LabelPassThrough], or serves Ingresses.
	passThrough bool
	// routeMetrics and requestLog are the annotations, with the fleet's default.
	routeMetrics, requestLog bool
	// rejected means that the Gateway itself is invalid, so none of its listeners is served.
	rejected     bool
	listenerSets namespaceSelector
	attachedSets int32
	// clientCertificate is the secret that Envoy presents to backends. If the reference is invalid,
	// connections to backends with TLS fail.
	clientCertificate        string
	invalidClientCertificate bool
	// ingresses is nil unless the Gateway serves Ingresses.
	ingresses *ingressGateway
}

func (b *builder) addGateway(id string, object *gatewayv1.Gateway) {
	settings, errs := kinds.ParseGateway(object.Annotations)
	g := &gateway{
		parent:          parent{referrer: referrer{"Gateway", object.Namespace}, identity: b.identify(id), order: len(b.parents), created: created(object)},
		GatewaySettings: settings,
		name:            object.Name, tls: ptr.Deref(object.Spec.TLS, gatewayv1.GatewayTLSConfig{}),
		passThrough:  object.Labels[kinds.LabelPassThrough] == "true" || settings.IngressClasses != nil,
		routeMetrics: settings.RouteMetrics.Or(b.requests), requestLog: settings.RequestLog.Or(b.requests),
	}
	g.converted = object.Labels[kinds.LabelConverted] == "true"
	g.gateway, b.parents[id], b.status[id] = g, &g.parent, g.status
	b.checkTelemetry(g, object.Annotations)
	b.checkTrustedProxies(g)
	first := len(b.problems)
	if f := b.reportAnnotations(id, errs); f != nil {
		g.conditions.set(accepted, metav1.ConditionFalse, f.reason, f.detail)
	}
	b.checkInfrastructure(g, &object.Spec)
	if allowed := object.Spec.AllowedListeners; allowed != nil && allowed.Namespaces != nil {
		var err error
		from := ptr.Deref(allowed.Namespaces.From, gatewayv1.NamespacesFromNone)
		if g.listenerSets, err = newNamespaceSelector(g.namespace, from, allowed.Namespaces.Selector); err != nil {
			at := specOf(id).field("allowedListeners.namespaces.selector")
			b.fail(&g.conditions, accepted, at, failuref(gatewayv1.GatewayReasonInvalid, "%v", err))
		}
	}
	b.markInvalidating(first)
	g.rejected = g.conditions.failed(accepted)
	b.resolveClientCertificate(g)
	b.addListeners(&g.parent, object.Spec.Listeners)
	if settings.IngressClasses != nil {
		b.addIngressGateway(g, object)
	}
}

// checkInfrastructure handles the fields that describe the load balancer in front of the proxies.
// They have no effect on Envoy's configuration.
func (b *builder) checkInfrastructure(g *gateway, spec *gatewayv1.GatewaySpec) {
	at, infrastructure := specOf(g.id), ptr.Deref(spec.Infrastructure, gatewayv1.GatewayInfrastructure{})
	parametersAt := at.field("infrastructure.parametersRef")
	if !b.kubernetes {
		if len(spec.Addresses) > 0 {
			b.advise(Warning, at.field("addresses"),
				"addresses have no effect, since they usually belong to a load balancer; to listen on one address, set the annotation %s",
				kinds.AnnotationBind)
		}
		if infrastructure.ParametersRef != nil {
			b.advise(Warning, parametersAt,
				"parametersRef has no effect outside Kubernetes; Envoy's settings are annotations with the prefix %s", kinds.OwnPrefix)
		}
		if len(infrastructure.Labels)+len(infrastructure.Annotations) > 0 {
			b.advise(Notice, at.field("infrastructure"), "labels and annotations for infrastructure have no effect outside Kubernetes")
		}
		return
	}
	if infrastructure.ParametersRef != nil { // the controller removes the references that it resolves
		b.fail(&g.conditions, accepted, parametersAt, failuref(gatewayv1.GatewayReasonInvalidParameters,
			"this parametersRef is not supported; the controller reads only an EnvoyProxy of the group %s", kinds.EnvoyGatewayGroup))
	}
	for i, a := range spec.Addresses {
		if t := ptr.Deref(a.Type, gatewayv1.IPAddressType); t != gatewayv1.IPAddressType && t != gatewayv1.HostnameAddressType {
			b.fail(&g.conditions, accepted, at.item("addresses", i),
				failuref(gatewayv1.GatewayReasonUnsupportedAddress, "the address type %s is not supported; use IPAddress or Hostname", t))
		}
	}
}

func (b *builder) resolveClientCertificate(g *gateway) {
	if g.tls.Backend == nil || g.tls.Backend.ClientCertificateRef == nil {
		return
	}
	var f *failure
	g.clientCertificate, f = b.resolveSecret(
		g.referrer, *g.tls.Backend.ClientCertificateRef, string(gatewayv1.GatewayReasonInvalidClientCertificateRef))
	if g.invalidClientCertificate = f != nil; f != nil {
		b.fail(&g.conditions, resolvedRefs, specOf(g.id).field("tls.backend.clientCertificateRef"), f)
	}
}

// clientValidation returns how HTTPS listeners on a port validate clients, or nil if they do not.
func (g *gateway) clientValidation(port int32) (*gatewayv1.FrontendTLSValidation, Location) {
	at := specOf(g.id).field("tls.frontend")
	if g.tls.Frontend == nil {
		return nil, at
	}
	for i, p := range g.tls.Frontend.PerPort {
		if p.Port == port {
			return p.TLS.Validation, at.item("perPort", i).field("tls.validation")
		}
	}
	return g.tls.Frontend.Default.Validation, at.field("default.validation")
}

func (g *gateway) allowsInsecureFallback() bool {
	insecure := func(c gatewayv1.TLSConfig) bool {
		return c.Validation != nil && c.Validation.Mode == gatewayv1.AllowInsecureFallback
	}
	f := g.tls.Frontend
	return f != nil && (insecure(f.Default) || slices.ContainsFunc(f.PerPort, func(p gatewayv1.TLSPortConfig) bool { return insecure(p.TLS) }))
}

func (g *gateway) status() any {
	c := slices.Clone(g.conditions)
	if slices.ContainsFunc(g.listeners, func(l *listener) bool { return l.conditions.failed(resolvedRefs) }) {
		c.set(resolvedRefs, metav1.ConditionFalse, string(gatewayv1.GatewayReasonListenersNotResolved), "see the status of the listeners")
	}
	if c.failed(accepted) {
		c.set(programmed, metav1.ConditionFalse, string(gatewayv1.GatewayReasonInvalid), "the Gateway is not accepted")
	}
	if g.allowsInsecureFallback() {
		c.set(string(gatewayv1.GatewayConditionInsecureFrontendValidationMode), metav1.ConditionTrue,
			string(gatewayv1.GatewayReasonConfigurationChanged), "clients without a valid certificate are admitted")
	}
	out := gatewayv1.GatewayStatus{Conditions: c.complete(accepted, programmed, resolvedRefs), AttachedListenerSets: &g.attachedSets}
	for _, l := range g.listeners {
		out.Listeners = append(out.Listeners, l.status())
	}
	return out
}
