package site

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/pki"
)

// LocalIssuers holds the domains of a tenant's local CAs, by issuer.
type LocalIssuers map[string][]string

// Covering returns the sorted issuers that can certify all names. Of those with nested domains, it
// returns only the most specific. Several results are therefore a tie, which the user must decide.
func (l LocalIssuers) Covering(dnsNames ...string) (best []string) {
	longest := 1
	for _, issuer := range slices.Sorted(maps.Keys(l)) {
		length := math.MaxInt
		for _, name := range dnsNames {
			length = min(length, len(pki.EnclosingDomain(l[issuer], name)))
		}
		switch {
		case length > longest:
			best = []string{issuer}
			longest = length
		case length == longest:
			best = append(best, issuer)
		}
	}
	return best
}

// Refusal returns why an issuer cannot certify a name, or "" if it can or is not local.
func (l LocalIssuers) Refusal(issuer, name string) string {
	domains, isLocal := l[issuer]
	if !isLocal || pki.EnclosingDomain(domains, name) != "" {
		return ""
	}
	return fmt.Sprintf("the local CA %s cannot certify %s, because its domains are %s", issuer, name, strings.Join(domains, ", "))
}

// LocalTie describes several results of [LocalIssuers.Covering].
func LocalTie(name string, issuers []string) string {
	return fmt.Sprintf("an issuer is required, because several local CAs cover %s: %s", name, strings.Join(issuers, ", "))
}

// WildcardWarning returns a warning if clients treat a name like *.com, or else "".
func WildcardWarning(name string) string {
	domain, isWildcard := strings.CutPrefix(name, "*.")
	clients := "browsers and curl"
	switch {
	case !isWildcard:
		return ""
	case domain == homeDomain:
		clients = "browsers such as Chromium"
	case strings.Contains(domain, "."):
		return ""
	}
	return fmt.Sprintf("%s reject a certificate for %s, because the wildcard spans a whole top-level or reserved domain; "+
		"list each name, or add a label, as in *.apps.%s", clients, name, domain)
}

const (
	// homeDomain is reserved for home networks (RFC 8375).
	homeDomain = "home.arpa"
	// suggestedIssuer is the name of the local CA in suggested commands.
	suggestedIssuer = "local"
)

// isPrivateName reports whether a host is in a domain that does not exist in the public DNS.
func isPrivateName(host string) bool {
	i := strings.LastIndexByte(host, '.')
	private := []string{"localhost", "local", "internal", "lan", "arpa", "test", "example", "invalid"}
	return i < 0 || slices.Contains(private, host[i+1:])
}

// LocalCommand returns the command that creates a local CA for a private name, or "" for a public one.
// It avoids the names of existing issuers.
func LocalCommand(host string, issuers []string) string {
	// These get advice, but no notice: that would fail the strict scripts of private ACME CAs.
	customary := []string{"lab", "home", "corp"}
	domain := host[strings.LastIndexByte(host, '.')+1:]
	if !isPrivateName(host) && !slices.Contains(customary, domain) {
		return ""
	}
	domain = cmp.Or(pki.EnclosingDomain([]string{homeDomain}, host), domain)
	return fmt.Sprintf("ecpctl issuers put %s --local %s", unusedName(suggestedIssuer, issuers), wire.ShellWord(domain))
}

// unusedName returns name, with a number if it is taken.
func unusedName(name string, taken []string) string {
	unused := name
	for n := 2; slices.Contains(taken, unused); n++ {
		unused = fmt.Sprintf("%s-%d", name, n)
	}
	return unused
}
