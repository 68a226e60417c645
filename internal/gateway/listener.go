package gateway

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// listener is a listener of a Gateway or ListenerSet. Listeners with the same port share one Envoy
// listener.
type listener struct {
	*gatewayv1.Listener
	listenerPolicies

	parent     *parent
	at         Location
	hostname   string
	conditions conditions
	// port is nil unless the listener has claimed its hostname on that port.
	port *port

	kinds      []string
	namespaces namespaceSelector

	// secrets are the valid certificates. There are none for TLS passthrough.
	secrets []string
	// clientCA is nil if clients are not validated.
	clientCA         caBundles
	insecureFallback bool
	// validator is the ClientTrafficPolicy that asks for client certificates, or nil.
	validator *policy

	// clients is the spec of the most specific valid ClientTrafficPolicy, or nil. It is not that of client
	// while that is an invalid access policy.
	clients        *clientSpec
	clientSettings policyapi.ClientSettings
	// udpTaken means that a UDP listener has the port that HTTP/3 would need.
	udpTaken bool

	// routes holds the attached routes by the hostname that they declare, in order of precedence.
	routes         map[string][]*route
	attachedRoutes int32
	lastAttached   *route
}

// serves reports whether the listener is part of Envoy's configuration.
func (l *listener) serves() bool { return !l.conditions.failed(programmed) }

func (l *listener) usesTLS() bool {
	return l.Protocol == gatewayv1.HTTPSProtocolType || l.Protocol == gatewayv1.TLSProtocolType
}

func (l *listener) terminatesTLS() bool {
	return l.usesTLS() && (l.TLS == nil || ptr.Deref(l.TLS.Mode, gatewayv1.TLSModeTerminate) == gatewayv1.TLSModeTerminate)
}

// addListeners checks the listeners of a Gateway or ListenerSet, and adds them to their ports.
func (b *builder) addListeners(p *parent, specs []gatewayv1.Listener) {
	for i := range specs {
		l := &listener{
			Listener: &specs[i], parent: p, at: specOf(p.id).item("listeners", i),
			hostname: string(ptr.Deref(specs[i].Hostname, anyHost)), routes: map[string][]*route{},
		}
		b.checkAllowedRoutes(l)
		p.listeners = append(p.listeners, l)
	}
	b.rejectConflicts(p)
	for _, l := range p.listeners {
		if !l.conditions.failed(accepted) && !p.gateway.rejected {
			b.claimPort(l)
		}
		b.checkListenerTLS(l)
		if l.port == nil || l.conditions.failed(accepted) {
			l.conditions.set(programmed, metav1.ConditionFalse, string(gatewayv1.ListenerReasonInvalid), "the listener is not accepted")
		}
		if !l.serves() {
			continue
		}
		l.port.serving = append(l.port.serving, l)
		for _, secret := range l.secrets {
			b.env.lookUpChallenges(secret)
		}
	}
}

// summarizeListeners sets the conditions that depend on a parent's listeners. A Gateway must precede
// its ListenerSets.
func (p *parent) summarizeListeners() {
	var invalid []string
	for _, l := range p.listeners {
		if !l.serves() {
			invalid = append(invalid, string(l.Name))
		}
	}
	if invalid != nil {
		status := metav1.ConditionTrue
		if len(invalid) == len(p.listeners) {
			status = metav1.ConditionFalse
		}
		p.conditions.set(accepted, status, string(gatewayv1.GatewayReasonListenersNotValid), "invalid listeners: "+strings.Join(invalid, ", "))
	}
	if p.kind == "ListenerSet" && !p.conditions.failed(accepted) {
		p.gateway.attachSets(1)
	}
}

// attachSets counts accepted ListenerSets.
func (g *gateway) attachSets(count int32) {
	g.attachedSets += count
	if c := g.conditions.find(accepted); c != nil && count > 0 {
		c.Status = metav1.ConditionTrue // it has valid listeners now, even if none is its own
	}
}

// routeKinds returns the kinds of routes that can attach to a protocol.
func routeKinds(protocol gatewayv1.ProtocolType) []string {
	switch protocol {
	case gatewayv1.HTTPProtocolType, gatewayv1.HTTPSProtocolType:
		return []string{"HTTPRoute", "GRPCRoute"}
	case gatewayv1.TLSProtocolType, gatewayv1.TCPProtocolType, gatewayv1.UDPProtocolType:
		return []string{string(protocol) + "Route"}
	}
	return nil
}

func (b *builder) checkAllowedRoutes(l *listener) {
	supported := routeKinds(l.Protocol)
	if supported == nil {
		b.fail(&l.conditions, accepted, l.at.field("protocol"),
			failuref(gatewayv1.ListenerReasonUnsupportedProtocol, "%q is not one of HTTP, HTTPS, TLS, TCP and UDP", l.Protocol))
		return
	}
	allowed := ptr.Deref(l.AllowedRoutes, gatewayv1.AllowedRoutes{})
	if len(allowed.Kinds) == 0 {
		l.kinds = supported
	}
	for i, k := range allowed.Kinds {
		switch kind := string(k.Kind); {
		case ptr.Deref(k.Group, gatewayv1.GroupName) != gatewayv1.GroupName || !slices.Contains(supported, kind):
			b.fail(&l.conditions, resolvedRefs, l.at.item("allowedRoutes.kinds", i), failuref(gatewayv1.ListenerReasonInvalidRouteKinds,
				"a listener with protocol %s supports only %s in group %s", l.Protocol, strings.Join(supported, " and "), gatewayv1.GroupName))
		case !slices.Contains(l.kinds, kind):
			l.kinds = append(l.kinds, kind)
		}
	}
	var err error
	namespaces := ptr.Deref(allowed.Namespaces, gatewayv1.RouteNamespaces{})
	from := ptr.Deref(namespaces.From, gatewayv1.NamespacesFromSame)
	if l.namespaces, err = newNamespaceSelector(l.parent.namespace, from, namespaces.Selector); err != nil {
		b.fail(&l.conditions, accepted, l.at.field("allowedRoutes.namespaces.selector"),
			failuref(gatewayv1.ListenerReasonUnsupportedValue, "%v", err))
	}
}

func (b *builder) checkListenerTLS(l *listener) {
	const invalid = gatewayv1.ListenerReasonInvalidCertificateRef
	config := ptr.Deref(l.TLS, gatewayv1.ListenerTLSConfig{})
	if len(config.Options) > 0 {
		b.advise(Warning, l.at.field("tls.options"), "TLS options have no effect")
	}
	if !l.terminatesTLS() {
		if len(config.CertificateRefs) > 0 {
			b.advise(Notice, l.at.field("tls.certificateRefs"), "certificates have no effect in Passthrough mode")
		}
		return
	}
	if len(config.CertificateRefs) == 0 {
		b.fail(&l.conditions, resolvedRefs, l.at.field("tls"), failuref(invalid, "certificateRefs is required to terminate TLS"))
	}
	for i, ref := range config.CertificateRefs {
		if secret, f := b.resolveSecret(l.parent.referrer, ref, string(invalid)); f != nil {
			b.fail(&l.conditions, resolvedRefs, l.at.item("tls.certificateRefs", i), f)
		} else if !slices.Contains(l.secrets, secret) {
			l.secrets = append(l.secrets, secret)
		}
	}
	if l.secrets == nil {
		l.conditions.set(programmed, metav1.ConditionFalse, string(gatewayv1.ListenerReasonInvalid), "the listener has no valid certificate")
	}
	b.checkClientValidation(l)
}

func (b *builder) checkClientValidation(l *listener) {
	g := l.parent.gateway
	validation, at := g.clientValidation(l.Port)
	if validation == nil {
		return
	}
	if l.Protocol != gatewayv1.HTTPSProtocolType {
		b.advise(Notice, l.at, "this listener does not validate client certificates: spec.tls.frontend applies only to HTTPS")
		return
	}
	for i, ref := range validation.CACertificateRefs {
		to := g.resolve(&ref.Group, ref.Kind, ref.Namespace, ref.Name)
		bundle, f := b.resolveCA(g.referrer, to, string(gatewayv1.ListenerReasonInvalidCACertificateKind))
		l.clientCA.add(bundle)
		if f != nil {
			b.fail(&l.conditions, resolvedRefs, at.item("caCertificateRefs", i), f)
		}
	}
	l.insecureFallback = validation.Mode == gatewayv1.AllowInsecureFallback
	if l.clientCA == nil {
		l.conditions.set(accepted, metav1.ConditionFalse, string(gatewayv1.ListenerReasonNoValidCACertificate),
			"there is no valid CA certificate for validating clients")
	}
}

func (l *listener) status() gatewayv1.ListenerStatus {
	c := slices.Clone(l.conditions)
	if l.usesTLS() && l.serves() && l.port.overlaps(l) {
		c.set(string(gatewayv1.ListenerConditionOverlappingTLSConfig), metav1.ConditionTrue,
			string(gatewayv1.ListenerReasonOverlappingHostnames), "the hostname overlaps with that of another listener on this port")
	}
	if l.servesHTTP3() {
		c.set(kinds.ConditionHTTP3, metav1.ConditionTrue, "Enabled", "the listener also uses its port for UDP")
	}
	out := gatewayv1.ListenerStatus{
		Name: l.Name, AttachedRoutes: l.attachedRoutes, SupportedKinds: []gatewayv1.RouteGroupKind{},
		Conditions: c.complete(accepted, programmed, resolvedRefs),
	}
	for _, kind := range l.kinds {
		out.SupportedKinds = append(out.SupportedKinds,
			gatewayv1.RouteGroupKind{Group: ptr.To[gatewayv1.Group](gatewayv1.GroupName), Kind: gatewayv1.Kind(kind)})
	}
	return out
}
