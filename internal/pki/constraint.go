package pki

import "strings"

// EnclosingDomain returns the longest of the domains that is a DNS name or one of its parents, or "".
// This is how a name constraint matches (RFC 5280). The name may be a wildcard, and all are lowercase.
func EnclosingDomain(domains []string, name string) (longest string) {
	for _, domain := range domains {
		encloses := name == domain || strings.HasSuffix(name, "."+domain)
		if encloses && len(domain) > len(longest) {
			longest = domain
		}
	}
	return longest
}
