package names

import (
	"math"
	"slices"
	"strings"
)

// Domains finds the virtual host for a request's host. Envoy prefers the exact domain, then the longest
// "*suffix", then the longest "prefix*", then "*". A wildcard stands for at least one character.
//
// Domains and hosts must be in lower case. The zero value is empty, and Find is safe for concurrent use.
type Domains[V any] struct {
	// exact also has "*".
	exact              map[string]V
	suffixes, prefixes wildcards[V]
}

// wildcards holds domains with a wildcard, by their fixed part.
type wildcards[V any] struct {
	values map[string]V
	// lengths has the distinct lengths of the fixed parts, in ascending order.
	lengths []int
}

// Add adds a domain. If it was added before, the first value stays.
func (d *Domains[V]) Add(domain string, value V) {
	switch {
	case domain != "*" && strings.HasPrefix(domain, "*"):
		d.suffixes.add(domain[1:], value)
	case domain != "*" && strings.HasSuffix(domain, "*"):
		d.prefixes.add(domain[:len(domain)-1], value)
	default:
		d.exact = addFirst(d.exact, domain, value)
	}
}

func (w *wildcards[V]) add(fixed string, value V) {
	w.values = addFirst(w.values, fixed, value)
	if i, found := slices.BinarySearch(w.lengths, len(fixed)); !found {
		w.lengths = slices.Insert(w.lengths, i, len(fixed))
	}
}

// addFirst adds an entry to a map, which may be nil, unless the map has the key.
func addFirst[V any](values map[string]V, key string, value V) map[string]V {
	if values == nil {
		values = map[string]V{}
	}
	if _, taken := values[key]; !taken {
		values[key] = value
	}
	return values
}

// Find returns the value of the domain that matches a host best. An empty host matches none.
func (d *Domains[V]) Find(host string) (value V, found bool) {
	if host == "" {
		return value, false
	}
	if value, found = d.exact[host]; found {
		return value, true
	}
	if value, found = d.suffixes.longest(host, func(n int) string { return host[len(host)-n:] }); found {
		return value, true
	}
	if value, found = d.prefixes.longest(host, func(n int) string { return host[:n] }); found {
		return value, true
	}
	value, found = d.exact["*"]
	return value, found
}

// longest returns the value of the longest matching wildcard. cut returns the part of the host that
// must equal a fixed part of the given length.
func (w *wildcards[V]) longest(host string, cut func(length int) string) (value V, found bool) {
	for _, length := range slices.Backward(w.lengths) {
		if length >= len(host) {
			continue
		}
		if value, found = w.values[cut(length)]; found {
			break
		}
	}
	return value, found
}

// The lowest and highest results of [DomainRank].
const (
	NoMatch    = 0
	ExactMatch = math.MaxInt
)

// DomainRank returns how well a domain matches a host. The domain with the highest rank is the one that
// [Domains] finds. It serves callers that look up a single host, and so need no index.
func DomainRank(domain, host string) int {
	switch {
	case host == "", len(domain) > len(host):
	case domain == "*":
		return NoMatch + 1
	case strings.HasPrefix(domain, "*"):
		if strings.HasSuffix(host, domain[1:]) {
			return len(host) + len(domain) // above every prefix
		}
	case strings.HasSuffix(domain, "*"):
		if strings.HasPrefix(host, domain[:len(domain)-1]) {
			return len(domain)
		}
	case domain == host:
		return ExactMatch
	}
	return NoMatch
}
