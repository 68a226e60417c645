package fsm

import (
	"iter"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// SealedAccount is the name under which a tenant's key for authorities is encrypted. No secret can have it, nor those of
// SealedIssuer, SealedDNS and SealedOrder, because of the control character.
const SealedAccount = "\x01account"

// SealedIssuer is the name under which the key of an issuer's external account is encrypted.
func SealedIssuer(name string) string { return "\x01issuer/" + name }

// SealedDNS is the name under which the password is encrypted with which an issuer's proofs get into the DNS.
func SealedDNS(issuer string) string { return "\x01dns/" + issuer }

// SealedOrder is the name under which the private key of a certificate's order is encrypted.
func SealedOrder(name string) string { return "\x01order/" + name }

// AllowsDirectory reports whether nodes may ask the authority with a directory. Its scheme and host must be those of an allowed
// URL, and its path the same or below.
func AllowsDirectory(allowed []string, directory string) bool {
	d, err := url.Parse(directory)
	if err != nil || d.Host == "" || d.User != nil || d.RawQuery != "" || d.ForceQuery || strings.Contains(directory, "#") {
		return false
	}
	plain := d.Path
	if plain != "/" {
		plain = strings.TrimSuffix(plain, "/")
	}
	if d.EscapedPath() != d.Path || plain != "" && path.Clean(plain) != plain {
		return false // servers may take it for another path
	}
	return slices.ContainsFunc(allowed, func(text string) bool {
		a, err := url.Parse(text)
		return err == nil && a.Host != "" && d.Scheme == a.Scheme && d.Host == a.Host &&
			(d.Path == a.Path || strings.HasPrefix(d.Path, strings.TrimSuffix(a.Path, "/")+"/"))
	})
}

// Account returns the key by which a tenant proves its names to authorities.
func (s *State) Account(tenant string) (*fsmpb.Account, bool) { return s.accounts.Get(key(tenant)) }

// Issuer returns a tenant's issuer by name.
func (s *State) Issuer(tenant, name string) (*fsmpb.Issuer, bool) {
	return s.issuers.Get(key(tenant, name))
}

// Issuers yields a tenant's issuers whose names lie after the given one, in order.
func (s *State) Issuers(tenant, after string) iter.Seq[*fsmpb.Issuer] {
	return values(s.issuers, prefix(tenant), after)
}

// Certificate returns a certificate that the leader renews, by name.
func (s *State) Certificate(tenant, name string) (*fsmpb.ManagedCertificate, bool) {
	return s.certificates.Get(key(tenant, name))
}

// Certificates yields a tenant's certificates whose names lie after the given one, in order.
func (s *State) Certificates(tenant, after string) iter.Seq[*fsmpb.ManagedCertificate] {
	return values(s.certificates, prefix(tenant), after)
}

// CertificateFleets returns the fleets that may use the managed certificate with this name once it
// is issued; none means all. They are the secret's fleets, unless the certificate was restricted
// after the secret was last written. Older versions applied such a restriction only on issuance.
func (s *State) CertificateFleets(tenant, name string) []string {
	c, _ := s.Certificate(tenant, name)
	secret, ok := s.Secret(tenant, name)
	if fleets := c.GetSpec().GetFleets(); !ok || len(fleets) > 0 && c.GetIndex() > secret.GetIndex() {
		return fleets
	}
	return secret.GetFleets()
}
