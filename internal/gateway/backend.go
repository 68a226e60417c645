package gateway

import (
	"net"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// backendWSS is the appProtocol of a Backend that needs TLS.
const backendWSS = kinds.EnvoyGatewayGroup + "/wss"

func (t target) isBackend() bool {
	return t.group == kinds.EnvoyGatewayGroup && t.kind == policyapi.KindBackend
}

// addBackend adds a Backend as a service with fixed addresses and the single port 0.
func (b *builder) addBackend(id string, object *document.Backend) {
	s := b.service(target{kinds.EnvoyGatewayGroup, policyapi.KindBackend, object.Namespace, object.Name})
	reject := func(at Location, f *failure) {
		if b.reportError(at, f); s.invalid == nil {
			s.invalid = f
		}
	}
	// Its cluster would have the name of one for a Service in the namespace "backend".
	if strings.Trim(object.Name, "0123456789") == "" {
		reject(Location{id, "metadata.name"}, failuref(gatewayv1.PolicyReasonInvalid, "the name of a Backend cannot be a number"))
	}
	for i, e := range object.Spec.Endpoints {
		if a, f := endpointAddress(e); f != nil {
			reject(specOf(id).item("endpoints", i), f)
		} else if !slices.Contains(s.Addresses, a) {
			s.Addresses = append(s.Addresses, a)
		}
	}
	var port corev1.ServicePort
	if object.Spec.Speaks("h2c") {
		port.AppProtocol = new("h2c")
	} else if object.Spec.Speaks("wss") && !object.Spec.Speaks("ws") {
		port.AppProtocol = new(backendWSS)
	}
	s.spec, s.backendPort = &corev1.ServiceSpec{}, port
	tls := object.Spec.TLS
	if tls == nil {
		return
	}
	s.tls = &tlsPolicy{id: id, insecure: tls.InsecureSkipVerify}
	if s.tls.Hostname = gatewayv1.PreciseHostname(tls.SNI); tls.SNI == "" {
		s.tls.addresses = s.Addresses
	}
	for i, ref := range tls.CACertificateRefs {
		to := target{ref.Group, ref.Kind, object.Namespace, ref.Name}
		bundle, f := b.resolveCA(referrer{policyapi.KindBackend, object.Namespace}, to, string(gatewayv1.RouteReasonInvalidKind))
		if s.tls.ca.add(bundle); f != nil {
			reject(specOf(id).item("tls.caCertificateRefs", i), f)
		}
	}
}

func endpointAddress(e policyapi.BackendEndpoint) (kinds.Address, *failure) {
	var a kinds.Address
	want := "an IP address"
	if e.IP != nil {
		a = kinds.Address{Host: e.IP.Address, Port: e.IP.Port}
	} else {
		a, want = kinds.Address{Host: e.FQDN.Hostname, Port: e.FQDN.Port}, "a DNS name"
	}
	parsed, ok := kinds.ParseAddress(net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))))
	if !ok || parsed.IsIP() != (e.IP != nil) {
		return a, failuref(gatewayv1.PolicyReasonInvalid, "%q is not %s", a.Host, want)
	}
	return parsed, nil
}
