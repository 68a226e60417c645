package kinds

import (
	"fmt"
	"net/netip"
	"slices"
)

// The annotations of a Gateway.
const (
	AnnotationBind           = OwnPrefix + "bind"
	AnnotationPortOffset     = OwnPrefix + "port-offset"
	AnnotationTrustedHops    = OwnPrefix + "trusted-hops"
	AnnotationTrustedProxies = OwnPrefix + "trusted-proxies"
	AnnotationProxyProtocol  = OwnPrefix + "proxy-protocol"
	AnnotationAllow          = OwnPrefix + "allow"
)

// LabelManagedBy marks the fleets and objects of a Kubernetes controller.
const LabelManagedBy = OwnPrefix + "managed-by"

// AnnotationSiteCheck tells the Kubernetes controller the site_check setting of a Gateway's fleet.
const AnnotationSiteCheck = OwnPrefix + "site-check"

// ValidateSiteCheck checks a value of [AnnotationSiteCheck].
func ValidateSiteCheck(value string) error { return oneOf(value, "rollback", "report", "off") }

// AnnotationProxies tells the Kubernetes controller whether to run a Gateway's proxies. It has no
// effect on the nodes, which accept it so that the same file works with and without Kubernetes.
const AnnotationProxies = OwnPrefix + "proxies"

// The values of [AnnotationProxies].
const (
	ProxiesManaged  = "managed"
	ProxiesExternal = "external"
)

// LabelPassThrough makes a Gateway forward repeated slashes, escaped slashes and underscores wherever
// that is safe. `ecpctl expose` sets it.
const LabelPassThrough = OwnPrefix + "pass-through"

// ConditionHTTP3 is true in the status of a listener that also needs its port for UDP.
const ConditionHTTP3 = OwnPrefix + "HTTP3"

// GatewaySettings are the parsed annotations of a Gateway.
type GatewaySettings struct {
	Bind                    netip.Addr
	PortOffset, TrustedHops uint32
	ProxyProtocol           bool
	// TrustedProxies is a result of [ParseTrustedProxies]. It is nil if there are TrustedHops.
	TrustedProxies []string

	AllowEscapedSlashes, AllowRepeatedSlashes, AllowUnderscores bool

	// IngressClasses is nil unless the Gateway serves Ingresses.
	IngressClasses []string

	Telemetry
}

// ParseGateway parses the annotations of a Gateway and applies the defaults. It ignores unknown
// keys. An invalid annotation does not affect the settings of the others.
func ParseGateway(annotations map[string]string) (GatewaySettings, []AnnotationError) {
	s := GatewaySettings{Bind: netip.IPv4Unspecified()}
	errs := parseAnnotations(annotations, s.annotations())
	return s, errs
}

func (s *GatewaySettings) annotations() []annotation {
	return append([]annotation{
		{AnnotationBind, s.parseBind},
		{AnnotationPortOffset, func(v string) (err error) { s.PortOffset, err = parseNumber(v, 0, maxPort-1); return err }},
		{AnnotationTrustedHops, func(v string) (err error) { s.TrustedHops, err = parseNumber(v, 0, 100); return err }},
		{AnnotationTrustedProxies, s.parseTrustedProxies},
		{AnnotationProxyProtocol, func(v string) error { s.ProxyProtocol = v == "true"; return oneOf(v, "true", "false") }},
		{AnnotationAllow, s.parseAllow},
		{AnnotationProxies, func(v string) error { return oneOf(v, ProxiesManaged, ProxiesExternal) }},
		{AnnotationSiteCheck, ValidateSiteCheck},
		{AnnotationIngressClasses, s.parseIngressClasses},
		{AnnotationIngressStatus, func(v string) error { return oneOf(v, "true", "false") }},
	}, s.Telemetry.annotations()...)
}

func (s *GatewaySettings) parseBind(value string) error {
	addr, err := netip.ParseAddr(value)
	if err != nil || addr.Zone() != "" {
		return fmt.Errorf("%q is not an IP address", value)
	}
	s.Bind = addr.Unmap()
	return nil
}

func (s *GatewaySettings) parseAllow(value string) error {
	items := splitList(value)
	s.AllowEscapedSlashes = slices.Contains(items, "escaped-slashes")
	s.AllowRepeatedSlashes = slices.Contains(items, "repeated-slashes")
	s.AllowUnderscores = slices.Contains(items, "underscores")
	for _, item := range items {
		if err := oneOf(item, "escaped-slashes", "repeated-slashes", "underscores"); err != nil {
			return err
		}
	}
	return nil
}
