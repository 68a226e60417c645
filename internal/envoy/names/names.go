// Package names matches and spells names as Envoy does: the domains of virtual hosts, the server names of
// filter chains, the names in certificates, and the names of statistics.
//
// It imports only the standard library, so that every program may link it. Its functions are pure.
package names

import (
	"bytes"
	"slices"
	"strings"
)

// Site returns the site name for a virtual host's domain or a request's host: in lower case and
// without a port. The list of sites and the request log are joined by this name. A site that is
// named :PORT keeps that name.
func Site(host string) string {
	if i := strings.LastIndexByte(host, ':'); i > max(0, strings.LastIndexByte(host, ']')) {
		host = host[:i]
	}
	return strings.ToLower(host)
}

// Stat sanitizes a name as Envoy does for statistics.
func Stat(name string) string {
	if strings.ContainsAny(name, ":\x00") {
		return string(StatBytes([]byte(name)))
	}
	return strings.TrimRight(name, ".")
}

// StatBytes is like Stat, and returns a copy. It allocates only once, because proxies choose the names
// in their reports.
func StatBytes(name []byte) []byte {
	out := make([]byte, 0, len(name))
	for len(name) > 0 {
		next, length := byte('_'), 1
		switch {
		case bytes.HasPrefix(name, []byte("://")):
			length = 3
		case bytes.HasPrefix(name, []byte(":/")):
			length = 2
		case name[0] != ':' && name[0] != 0:
			next = name[0]
		}
		out = append(out, next)
		name = name[length:]
	}
	return bytes.TrimRight(out, ".")
}

// RouteStat returns the name of a route's statistics. The names of a virtual host and a route may both
// contain ".route.", so a proxy's report does not show where one ends.
func RouteStat(virtualHost, statPrefix string) string {
	return Stat(strings.Trim(virtualHost, ".") + ".route." + strings.Trim(statPrefix, "."))
}

// CertificateCovers reports whether a certificate with the given DNS names is valid for a host. A
// wildcard in a certificate stands for exactly one label.
func CertificateCovers(dnsNames []string, host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	return slices.ContainsFunc(dnsNames, func(name string) bool {
		return strings.EqualFold(name, host) || strings.EqualFold(name, "*."+parent)
	})
}

// ServerNames maps the server names of a listener's filter chains, in lower case, to values. A
// wildcard such as "*.example.com" stands for any number of labels.
type ServerNames[V any] map[string]V

// Find returns the value for a client's server name: that of the name itself, or else of the longest
// wildcard.
func (s ServerNames[V]) Find(name string) (value V, found bool) {
	if len(s) == 0 {
		return value, false
	}
	value, found = s[name]
	for !found {
		_, parent, hasParent := strings.Cut(name, ".")
		if !hasParent {
			break
		}
		value, found = s["*."+parent]
		name = parent
	}
	return value, found
}
