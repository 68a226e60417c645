package site

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
)

// portNamePrefix precedes the port in the names of the documents of a site :PORT. No hostname has only digits
// and dots, and a plain number cannot be the name of a Backend.
const portNamePrefix = "0."

// PortOf returns the port of a site that is named :PORT. Such a site serves, over plain HTTP, every
// hostname that no other site on that port has.
func PortOf(host string) (port uint16, ok bool) {
	digits, found := strings.CutPrefix(host, ":")
	if !found {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || n == 0 {
		return 0, false
	}
	return uint16(n), true
}

// parsePortHost returns the normalized form of :PORT.
func parsePortHost(text string) (string, error) {
	port, ok := PortOf(text)
	if !ok {
		return "", fmt.Errorf("%q must be a hostname, or a colon and a port between 1 and 65535, such as :8080", text)
	}
	return ":" + strconv.Itoa(int(port)), nil
}

// portHostFor returns the :PORT whose documents would have a name.
func portHostFor(name string) string { return ":" + strings.TrimPrefix(name, portNamePrefix) }

// isPort reports whether the site is named :PORT.
func (s site) isPort() bool { return strings.HasPrefix(s.host, ":") }

// Hosts returns the sorted hosts of the sites among a fleet's documents, without their aliases.
func Hosts(ids iter.Seq[string], documents Lookup) (hosts []string) {
	for id := range ids {
		if !isListenerSetID(id) {
			continue
		}
		if host := documents.hostOf(documents.find(id)); host != "" {
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	return hosts
}

func isListenerSetID(id string) bool { return strings.HasPrefix(id, "ListenerSet/") }

// hostOf returns the host of the site that a ListenerSet, which may be nil, belongs to, or "".
func (l Lookup) hostOf(set *document) string {
	if !set.isManaged() {
		return ""
	}
	// The name survives edits of the listeners, but a long one is shortened.
	name := set.Metadata.Name
	candidates := []string{name, portHostFor(name), strings.Replace(name, "wildcard", "*", 1)}
	for _, listener := range set.Spec.Listeners {
		candidates = append(candidates, listener.Hostname)
	}
	for _, host := range candidates {
		s := site{host: host, Lookup: l}
		if !s.owns(set) || s.id("ListenerSet") != set.id() {
			continue
		}
		if parsed, err := ParseHost(host); err == nil && parsed == host {
			return host
		}
	}
	return ""
}
