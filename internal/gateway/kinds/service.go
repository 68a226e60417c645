package kinds

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"unicode"
)

// The annotations of a Service.
const (
	AnnotationEndpoints = OwnPrefix + "endpoints"
	AnnotationAddresses = OwnPrefix + "addresses"
)

const (
	maxEndpointsName = 1024 // as in the REST API
	maxDNSName       = 253
)

// dnsName matches a lowercase RFC 1123 name.
var dnsName = regexp.MustCompile(`^[a-z0-9]+(-+[a-z0-9]+)*(\.[a-z0-9]+(-+[a-z0-9]+)*)*$`)

// ServiceSettings are the parsed annotations of a Service. A valid Service has at most one of them.
type ServiceSettings struct {
	// Endpoints maps ports to the names of the tenant's endpoints.
	Endpoints map[int32]string
	Addresses []Address
}

// Address is an IP address or DNS name with a port.
type Address struct {
	Host string
	Port uint32
}

// IsIP reports whether the host is an IP address.
func (a Address) IsIP() bool {
	_, err := netip.ParseAddr(a.Host)
	return err == nil
}

// ParseService parses the annotations of a Service. It ignores unknown keys. If there are errors,
// the settings are incomplete.
func ParseService(annotations map[string]string) (ServiceSettings, []AnnotationError) {
	var s ServiceSettings
	errs := parseAnnotations(annotations, s.annotations())
	return s, errs
}

func (s *ServiceSettings) annotations() []annotation {
	return []annotation{{AnnotationEndpoints, s.parseEndpoints}, {AnnotationAddresses, s.parseAddresses}}
}

func (s *ServiceSettings) parseEndpoints(value string) error {
	s.Endpoints = map[int32]string{}
	for _, item := range splitList(value) {
		number, name, _ := strings.Cut(item, "=")
		port, err := parseNumber(strings.TrimSpace(number), 1, maxPort)
		if name = strings.TrimSpace(name); err != nil || !IsPrintable(name) || len(name) > maxEndpointsName {
			return fmt.Errorf("%q must have the form PORT=NAME, as in 80=web", item)
		}
		if s.Endpoints[int32(port)] != "" {
			return fmt.Errorf("port %d appears twice", port)
		}
		s.Endpoints[int32(port)] = name
	}
	if len(s.Endpoints) == 0 {
		return errors.New("at least one PORT=NAME is required")
	}
	return nil
}

func (s *ServiceSettings) parseAddresses(value string) error {
	if s.Endpoints != nil {
		return errors.New("cannot be combined with " + AnnotationEndpoints)
	}
	seen := map[Address]bool{}
	for _, item := range splitList(value) {
		a, ok := ParseAddress(item)
		if !ok {
			return fmt.Errorf("%q must have the form HOST:PORT, as in 10.0.0.5:8080, [2001:db8::5]:8080 or app.example:8080", item)
		}
		if !seen[a] {
			s.Addresses, seen[a] = append(s.Addresses, a), true
		}
	}
	if len(s.Addresses) == 0 {
		return errors.New("at least one HOST:PORT is required")
	}
	return nil
}

// ParseAddress parses and normalizes HOST:PORT.
func ParseAddress(value string) (Address, bool) {
	host, number, _ := net.SplitHostPort(value)
	port, err := parseNumber(number, 1, maxPort)
	host, ok := canonicalHost(host)
	return Address{host, port}, err == nil && ok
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
	return host, !mistypedIP && len(name) <= maxDNSName && dnsName.MatchString(strings.ReplaceAll(name, "_", "a"))
}

// IsPrintable reports whether a name is not empty and has only printable characters.
func IsPrintable(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) })
}
