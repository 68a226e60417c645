package gateway

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/util/validation"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/internal/document"
)

const annotationPrefix = ownGroup + "/"

// annotation is a setting of a Gateway or Service that the Gateway API has no field for.
type annotation struct {
	name  string
	parse func(value string) error
}

// gatewaySettings are the annotations of a Gateway.
type gatewaySettings struct {
	bind                     netip.Addr
	portOffset, trustedHops  uint32
	proxyProtocol, accessLog bool

	allowEscapedSlashes, allowRepeatedSlashes, allowUnderscores bool
}

func (s *gatewaySettings) annotations() []annotation {
	return []annotation{
		{"bind", s.parseBind},
		{"port-offset", func(v string) (err error) { s.portOffset, err = parseNumber(v, 0, maxPort-1); return err }},
		{"trusted-hops", func(v string) (err error) { s.trustedHops, err = parseNumber(v, 0, 100); return err }},
		{"proxy-protocol", func(v string) error { s.proxyProtocol = v == "true"; return oneOf(v, "true", "false") }},
		{"access-log", func(v string) error { s.accessLog = true; return oneOf(v, "stdout") }},
		{"allow", s.parseAllow},
	}
}

func (s *gatewaySettings) parseBind(value string) error {
	addr, err := netip.ParseAddr(value)
	if err != nil || addr.Zone() != "" {
		return fmt.Errorf("%q is not an IP address", value)
	}
	s.bind = addr.Unmap()
	return nil
}

func (s *gatewaySettings) parseAllow(value string) error {
	items := splitList(value)
	s.allowEscapedSlashes = slices.Contains(items, "escaped-slashes")
	s.allowRepeatedSlashes = slices.Contains(items, "repeated-slashes")
	s.allowUnderscores = slices.Contains(items, "underscores")
	for _, item := range items {
		if err := oneOf(item, "escaped-slashes", "repeated-slashes", "underscores"); err != nil {
			return err
		}
	}
	return nil
}

// serviceSettings are the annotations of a Service.
type serviceSettings struct {
	// endpoints maps ports to the names of the tenant's endpoints.
	endpoints map[int32]string
	addresses []address
}

// address is an IP address or DNS name with a port.
type address struct {
	host string
	port uint32
}

func (a address) isIP() bool {
	_, err := netip.ParseAddr(a.host)
	return err == nil
}

func (s *serviceSettings) annotations() []annotation {
	return []annotation{{"endpoints", s.parseEndpoints}, {"addresses", s.parseAddresses}}
}

func (s *serviceSettings) parseEndpoints(value string) error {
	s.endpoints = map[int32]string{}
	for _, item := range splitList(value) {
		number, name, _ := strings.Cut(item, "=")
		port, err := parseNumber(strings.TrimSpace(number), 1, maxPort)
		if name = strings.TrimSpace(name); err != nil || !isPrintable(name) || len(name) > maxEndpointsName {
			return fmt.Errorf("%q must have the form PORT=NAME, as in 80=web", item)
		}
		if s.endpoints[int32(port)] != "" {
			return fmt.Errorf("port %d appears twice", port)
		}
		s.endpoints[int32(port)] = name
	}
	if len(s.endpoints) == 0 {
		return errors.New("at least one PORT=NAME is required")
	}
	return nil
}

func (s *serviceSettings) parseAddresses(value string) error {
	if s.endpoints != nil {
		return errors.New("cannot be combined with " + annotationPrefix + "endpoints")
	}
	seen := map[address]bool{}
	for _, item := range splitList(value) {
		host, number, _ := net.SplitHostPort(item)
		port, err := parseNumber(number, 1, maxPort)
		host, ok := canonicalHost(host)
		if err != nil || !ok {
			return fmt.Errorf("%q must have the form HOST:PORT, as in 10.0.0.5:8080, [2001:db8::5]:8080 or app.example:8080", item)
		}
		if a := (address{host, port}); !seen[a] {
			s.addresses, seen[a] = append(s.addresses, a), true
		}
	}
	if len(s.addresses) == 0 {
		return errors.New("at least one HOST:PORT is required")
	}
	return nil
}

// canonicalHost normalizes an IP address or a DNS name, and reports whether it is one.
func canonicalHost(host string) (string, bool) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap().String(), ip.Zone() == ""
	}
	host = strings.ToLower(host)
	name := strings.TrimSuffix(host, ".")
	mistypedIP := strings.Trim(name, "0123456789.") == ""
	// Container names often have underscores, and resolvers accept them.
	return host, !mistypedIP && validation.IsDNS1123Subdomain(strings.ReplaceAll(name, "_", "a")) == nil
}

const (
	maxPort          = 65535
	maxEndpointsName = 1024 // as in the REST API
)

func parseNumber(value string, least, most uint32) (uint32, error) {
	n, err := strconv.ParseUint(value, 10, 32)
	if err != nil || uint32(n) < least || uint32(n) > most {
		return 0, fmt.Errorf("%q is not a number from %d to %d", value, least, most)
	}
	return uint32(n), nil
}

func oneOf(value string, allowed ...string) error {
	if !slices.Contains(allowed, value) {
		return fmt.Errorf("%q is not supported; use %s", value, strings.Join(allowed, " or "))
	}
	return nil
}

// splitList splits at commas and line breaks, and drops empty items.
func splitList(value string) (items []string) {
	for item := range strings.FieldsFuncSeq(value, func(r rune) bool { return r == ',' || r == '\n' }) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

func isPrintable(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) })
}

func annotationAt(id, key string) Location { return Location{id, "metadata.annotations." + key} }

// parseAnnotations parses the known annotations of a document, and returns the first failure.
func (b *builder) parseAnnotations(id string, values map[string]string, known []annotation) (first *failure) {
	for _, a := range known {
		key := annotationPrefix + a.name
		value, set := values[key]
		if !set {
			continue
		}
		if err := a.parse(strings.TrimSpace(value)); err != nil {
			f := failuref(gatewayv1.GatewayReasonInvalidParameters, "annotation %s: %v", key, err)
			b.reportError(annotationAt(id, key), f)
			if first == nil {
				first = f
			}
		}
	}
	return first
}

// checkAnnotationNames reports annotations with our prefix that a document's kind does not have.
func (b *builder) checkAnnotationNames(doc *document.Document) {
	values := doc.Object.GetAnnotations()
	if len(values) == 0 {
		return
	}
	var known []annotation
	switch kindOf(doc.ID) {
	case "Gateway":
		known = new(gatewaySettings).annotations()
	case "Service":
		known = new(serviceSettings).annotations()
	}
	var names []string
	for _, a := range known {
		names = append(names, annotationPrefix+a.name)
	}
	advice := "only Gateways and Services have such annotations"
	if names != nil {
		advice = "a " + kindOf(doc.ID) + " can have " + strings.Join(names, ", ")
	}
	for _, key := range sortedKeys(values) {
		if strings.HasPrefix(strings.ToLower(key), annotationPrefix) && !slices.Contains(names, key) {
			f := failuref(gatewayv1.GatewayReasonInvalidParameters, "unknown annotation %s; %s", key, advice)
			b.reportError(annotationAt(doc.ID, key), f)
		}
	}
}
