package explain

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/names"
)

// PlaceholderPrefix starts the common name of the certificate that is served until ACME has issued one.
const PlaceholderPrefix = "waits for "

// clockSkew is how far the clock of a certificate's issuer may be ahead.
const clockSkew = 5 * time.Minute

// SecretSource looks up secrets, as [fsm.State] does.
type SecretSource interface {
	Secret(tenant, name string) (*fsmpb.Secret, bool)
}

// CertificateProblem returns why clients cannot use the site's certificate, or "" if they can or the
// site has none. pending means that the certificate has not been stored or issued yet.
func (s *Site) CertificateProblem(st SecretSource, tenant, fleet string, now time.Time) (problem string, pending bool) {
	best := 0
	for _, name := range s.Secrets {
		secret, ok := st.Secret(tenant, name)
		if !ok || !fsm.Serves(secret, fleet) {
			return "the certificate is missing, so TLS handshakes fail", true
		}
		chain := secret.GetInfo().GetCertificates()
		if len(chain) == 0 { // a file on the proxies, for example
			return "", false
		}
		// Envoy may serve any of the certificates that match best.
		if match := nameMatch(chain[0].GetDnsNames(), s.Host); match > best || match == best && problem == "" {
			best = match
			problem, pending = chainProblem(chain, now)
		}
	}
	if best == 0 && len(s.Secrets) > 0 {
		return fmt.Sprintf("the certificate is not valid for %s, so clients refuse to connect", s.Host), false
	}
	return problem, pending
}

// CanUse reports whether clients of the site accept the certificate in a version of a secret.
func (s *Site) CanUse(secret *fsmpb.Secret, now time.Time) bool {
	chain := secret.GetInfo().GetCertificates()
	if len(chain) == 0 || nameMatch(chain[0].GetDnsNames(), s.Host) == 0 {
		return false
	}
	problem, _ := chainProblem(chain, now)
	return problem == ""
}

// nameMatch returns 2 if a certificate's names include a site's host, 1 if they may cover it, and
// otherwise 0.
func nameMatch(dnsNames []string, host string) int {
	if slices.ContainsFunc(dnsNames, func(name string) bool { return strings.EqualFold(name, host) }) {
		return 2
	}
	// The IP addresses of certificates are not recorded, and a host such as "www.*" has no known domain.
	_, notIP := netip.ParseAddr(strings.Trim(host, "[]"))
	unknown := notIP == nil || strings.HasSuffix(host, "*")

	suffix, wildcard := strings.CutPrefix(host, "*")
	coversPart := wildcard && slices.ContainsFunc(dnsNames, func(name string) bool {
		return strings.HasSuffix(strings.ToLower(name), suffix)
	})
	if unknown || coversPart || names.CertificateCovers(dnsNames, host) {
		return 1
	}
	return 0
}

// chainProblem checks the leaf and its issuer. Clients often have their own path from there to a root.
func chainProblem(chain []*fsmpb.Certificate, now time.Time) (problem string, pending bool) {
	if strings.HasPrefix(chain[0].GetSubject(), "CN="+PlaceholderPrefix) {
		return "the certificate is missing, so TLS handshakes fail", true
	}
	for _, c := range chain[:min(len(chain), 2)] {
		// A date after 2262 overflows. Unlike the dates in certificates, the result is no whole second.
		exact := c.GetNotBefore()%int64(time.Second) == 0 && c.GetNotAfter()%int64(time.Second) == 0
		overflowed := !exact && c.GetNotAfter() < max(c.GetNotBefore(), 0)
		switch {
		case exact && c.GetNotAfter() < c.GetNotBefore():
			return "the certificate ends before it begins, so clients refuse to connect", false
		case c.GetNotAfter() <= now.UnixNano() && !overflowed:
			return "the certificate has expired, so clients refuse to connect", false
		case c.GetNotBefore() > now.Add(clockSkew).UnixNano():
			return "the certificate is not valid yet, so clients refuse to connect", false
		}
	}
	return "", false
}
