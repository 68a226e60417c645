package certificates

import (
	"crypto/x509"
	"encoding/pem"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/site"
)

// maxLocalDomains is the number of domains of a local CA. A request with more gets invalid_argument.
const maxLocalDomains = 100

func localCAJSON(ca *fsmpb.LocalCA) *wire.LocalCA {
	if ca == nil {
		return nil
	}
	expires, _ := LocalCAExpiry(ca, time.Time{})
	root := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.GetRoot()})
	return &wire.LocalCA{Domains: ca.GetDomains(), Root: string(root), Expires: expires}
}

// LocalCAExpiry returns when a local CA expires, and whether it should be replaced now. Every client
// must install the successor, so the warning starts as soon as certificates get shorter lifetimes.
// For nil, it returns zero values.
func LocalCAExpiry(ca *fsmpb.LocalCA, now time.Time) (expires time.Time, soon bool) {
	root, err := x509.ParseCertificate(ca.GetRoot())
	if err != nil {
		return time.Time{}, false
	}
	return root.NotAfter, root.NotAfter.Sub(now) <= pki.LocalCertificateLife
}

// decodeLocalIssuer converts the body of a PUT of a local CA. The result has only the domains.
func decodeLocalIssuer(d *decode.Decoder, in *wire.IssuerPut) *fsmpb.IssuerSpec {
	for _, field := range []struct {
		path string
		set  bool
	}{{"directory", in.Directory != ""}, {"email", in.Email != ""}, {"ca", in.CA != ""}, {"eab", in.EAB != nil}, {"dns", in.DNS != nil}} {
		if field.set {
			d.Fail(wire.CodeInvalid, field.path, "is an ACME setting, which a local CA cannot have")
		}
	}
	if n := len(in.Local.Domains); n == 0 || n > maxLocalDomains {
		d.Fail(wire.CodeInvalid, "local.domains", "must have 1 to %d domains, not %d", maxLocalDomains, n)
		return nil
	}
	var domains []string
	for i, text := range in.Local.Domains {
		path := decode.ItemPath("local.domains", i)
		domain := strings.ToLower(strings.Trim(strings.TrimSpace(text), "."))
		if detail := checkDNSName(domain); detail != "" {
			d.Fail(wire.CodeInvalid, path, "%s", detail)
		} else if parent, isWildcard := strings.CutPrefix(domain, "*."); isWildcard {
			d.Fail(wire.CodeInvalid, path, "a domain includes its subdomains, so write %s instead of %s", parent, domain)
		}
		domains = append(domains, domain)
	}
	return &fsmpb.IssuerSpec{Local: &fsmpb.LocalCA{Domains: rest.SortedSet(domains)}}
}

// generateLocalCA adds the certificates and the encrypted key to a command. Apply discards them if the
// CA exists, so neither a repeated nor a concurrent request replaces a root that clients trust.
func (s *Service) generateLocalCA(put *fsmpb.PutIssuer) error {
	spec := put.Spec
	ca, err := pki.NewLocalCA(put.Name, spec.Local.Domains, time.Now())
	if err != nil {
		return err
	}
	defer clear(ca.Key)
	spec.Local.Root, spec.Local.Intermediate = ca.Root, ca.Intermediate
	spec.Sealed, spec.KeyId = s.deps.Sealer.Seal(put.Tenant, fsm.SealedIssuer(put.Name), ca.Key)
	return nil
}

// localIssuers returns the domains of a tenant's local CAs.
func localIssuers(st *fsm.State, tenant string) site.LocalIssuers {
	local := site.LocalIssuers{}
	for x := range st.Issuers(tenant, "") {
		if ca := x.GetSpec().GetLocal(); ca != nil {
			local[x.GetName()] = ca.GetDomains()
		}
	}
	return local
}

// acmeIssuers returns a tenant's issuers, without the local CAs.
func acmeIssuers(st *fsm.State, tenant string) []*fsmpb.Issuer {
	return slices.DeleteFunc(slices.Collect(st.Issuers(tenant, "")), func(x *fsmpb.Issuer) bool { return x.GetSpec().GetLocal() != nil })
}

// defaultIssuer returns the issuer of a new certificate whose request names none.
func defaultIssuer(st *fsm.State, tenant string, dnsNames ...string) (string, error) {
	local := localIssuers(st, tenant)
	switch covering := local.Covering(dnsNames...); len(covering) {
	case 0:
		uncovered := slices.IndexFunc(dnsNames, func(name string) bool { return local.Covering(name) == nil })
		return onlyIssuer(st, tenant, dnsNames[max(uncovered, 0)])
	case 1:
		return covering[0], nil
	default:
		return "", problem.InvalidBody([]wire.FieldError{{Path: "issuer", Code: wire.CodeInvalid, Detail: site.LocalTie(dnsNames[0], covering)}})
	}
}

// impliedIssuer returns the issuer for a PUT of a certificate that names none. An existing certificate
// never moves to or from a local CA by default, because its clients may not trust the other CA.
func impliedIssuer(st *fsm.State, tenant, name string, dnsNames []string) (string, error) {
	old, exists := st.Certificate(tenant, name)
	if !exists {
		return defaultIssuer(st, tenant, dnsNames...)
	}
	if issuer, _ := st.Issuer(tenant, old.GetSpec().GetIssuer()); issuer.GetSpec().GetLocal() != nil {
		return issuer.GetName(), nil
	}
	return onlyIssuer(st, tenant, dnsNames[0])
}

// ExplicitIssuer returns the issuer of a site's certificate, or "" if it is the default for that host.
func ExplicitIssuer(st *fsm.State, tenant, host string) string {
	spec, _ := st.RenewalSpec(tenant, host)
	issuer := spec.GetIssuer()
	if usual, _ := defaultIssuer(st, tenant, host); usual == issuer {
		return ""
	}
	return issuer
}

// CheckLocalCertificate refuses a certificate that its issuer, if that is a local CA, cannot issue.
func CheckLocalCertificate(st *fsm.State, tenant string, spec *fsmpb.CertificateSpec) error {
	local := localIssuers(st, tenant)
	var errs []wire.FieldError
	for i, name := range spec.GetNames() {
		if detail := local.Refusal(spec.GetIssuer(), name); detail != "" {
			errs = append(errs, wire.FieldError{Path: decode.ItemPath("names", i), Code: wire.CodeInvalid, Detail: detail})
		}
	}
	if _, isLocal := local[spec.GetIssuer()]; isLocal && spec.GetProfile() != "" {
		errs = append(errs, wire.FieldError{Path: "profile", Code: wire.CodeInvalid, Detail: "must be empty, because a local CA has no profiles"})
	}
	if errs != nil {
		return problem.InvalidBody(errs)
	}
	return nil
}

// wildcardWarnings returns a notice for each of a certificate's names that clients will not accept.
func wildcardWarnings(spec *fsmpb.CertificateSpec) (notices []wire.FieldError) {
	for _, name := range spec.GetNames() {
		if warning := site.WildcardWarning(name); warning != "" {
			notices = append(notices, wire.FieldError{Detail: warning})
		}
	}
	return notices
}
