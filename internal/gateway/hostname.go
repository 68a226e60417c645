package gateway

import (
	"iter"
	"strings"
)

// anyHost is the hostname of a listener or route that specifies none.
const anyHost = "*"

// covers reports whether pattern matches every name that hostname matches.
func covers(pattern, hostname string) bool {
	suffix, wildcard := strings.CutPrefix(pattern, "*")
	return pattern == hostname || wildcard && strings.HasSuffix(hostname, suffix)
}

// intersect returns the hostname that matches exactly the names that both a and b match.
func intersect(a, b string) (string, bool) {
	if covers(a, b) {
		return b, true
	}
	return a, covers(b, a)
}

// covering yields every hostname that covers the given one, from the most to the least specific:
// a.example.com, *.example.com, *.com, *.
func covering(hostname string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if hostname != anyHost && !yield(hostname) {
			return
		}
		for rest := strings.TrimPrefix(hostname, "*."); ; {
			var more bool
			if _, rest, more = strings.Cut(rest, "."); !more {
				break
			}
			if !yield("*." + rest) {
				return
			}
		}
		yield(anyHost)
	}
}
