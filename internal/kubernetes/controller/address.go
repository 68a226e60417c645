package controller

import (
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// maxAddresses is the API server's limit on the addresses in a Gateway's status.
const maxAddresses = 16

// canonical returns an IP address in its standard notation, and a hostname unchanged.
func canonical(value string) string {
	if ip, err := netip.ParseAddr(value); err == nil {
		return ip.Unmap().String()
	}
	return value
}

func requestedAddresses(gateway *gatewayv1.Gateway) (addresses []gatewayv1.GatewayStatusAddress) {
	for _, a := range gateway.Spec.Addresses {
		typ := ptr.Deref(a.Type, gatewayv1.IPAddressType)
		if a.Value != "" && (typ == gatewayv1.IPAddressType || typ == gatewayv1.HostnameAddressType) {
			addresses = append(addresses, gatewayv1.GatewayStatusAddress{Type: &typ, Value: canonical(a.Value)})
		}
	}
	return addresses
}

// assignedAddresses returns the addresses of a Service, which may be nil.
func assignedAddresses(s *corev1.Service) (addresses []gatewayv1.GatewayStatusAddress) {
	add := func(typ gatewayv1.AddressType, value string) {
		if value != "" && len(addresses) < maxAddresses {
			addresses = append(addresses, gatewayv1.GatewayStatusAddress{Type: &typ, Value: canonical(value)})
		}
	}
	switch {
	case s == nil:
	case s.Spec.Type == corev1.ServiceTypeLoadBalancer:
		for _, ingress := range s.Status.LoadBalancer.Ingress {
			add(gatewayv1.IPAddressType, ingress.IP)
			add(gatewayv1.HostnameAddressType, ingress.Hostname)
		}
	default:
		for _, ip := range s.Spec.ClusterIPs {
			add(gatewayv1.IPAddressType, ip)
		}
	}
	return addresses
}

func isIPv6(a gatewayv1.GatewayStatusAddress) bool {
	ip, _ := netip.ParseAddr(a.Value)
	return ip.Is6()
}

// hasIPv6 reports whether clients can reach a Service over IPv6.
func hasIPv6(s *corev1.Service) bool {
	return slices.Contains(s.Spec.IPFamilies, corev1.IPv6Protocol) || slices.ContainsFunc(assignedAddresses(s), isIPv6)
}

// withDefaultBind makes a Gateway, which may be nil, listen on both families if it has or requests an
// IPv6 address. That is not the default, because it fails on a host without IPv6.
func (l *leader) withDefaultBind(o *object) *object {
	gateway := typed[*gatewayv1.Gateway](o)
	if gateway == nil || metav1.HasAnnotation(gateway.ObjectMeta, kinds.AnnotationBind) {
		return o
	}
	s := l.serviceOf(o)
	if !slices.ContainsFunc(requestedAddresses(gateway), isIPv6) && (s == nil || !l.owns(s, o) || !hasIPv6(s)) {
		return o
	}
	annotations := fields{kinds.AnnotationBind: "::"}
	for key, value := range gateway.Annotations {
		annotations[key] = value
	}
	return o.withSpec(annotations, specOf(o))
}

// servedAddresses returns the addresses in the families that a Gateway listens on, and a false
// Programmed condition if that leaves none, or omits a requested one.
func servedAddresses(
	gateway *gatewayv1.Gateway, all []gatewayv1.GatewayStatusAddress,
) ([]gatewayv1.GatewayStatusAddress, *metav1.Condition) {
	settings, _ := kinds.ParseGateway(gateway.Annotations)
	isUnserved := func(a gatewayv1.GatewayStatusAddress) bool {
		return *a.Type == gatewayv1.IPAddressType && settings.Bind != netip.IPv6Unspecified() && isIPv6(a) != settings.Bind.Is6()
	}
	served, required := slices.DeleteFunc(slices.Clone(all), isUnserved), requestedAddresses(gateway)
	if len(served) == 0 {
		served, required = nil, all
	}
	i := slices.IndexFunc(required, isUnserved)
	if i < 0 {
		return served, nil
	}
	return served, new(falseCondition(programmed, gatewayv1.GatewayReasonAddressNotUsable, fmt.Sprintf(
		`the proxies listen on %s, which the address %s cannot reach; remove the annotation %s, or set it to "::"`,
		settings.Bind, required[i].Value, kinds.AnnotationBind)))
}
