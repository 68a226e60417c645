package api

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/site"
)

const (
	// maxCertificateNames is the number of DNS names in a certificate. A request with more gets
	// invalid_argument.
	maxCertificateNames = 100
	maxDNSNameBytes     = 253
	maxProfileBytes     = 64
	// standInLife is the lifetime of the placeholder certificate that listeners start with.
	standInLife = 90 * 24 * time.Hour
	// standInPrefix begins its common name.
	standInPrefix = explain.PlaceholderPrefix
)

func certificateJSON(st *fsm.State, x *fsmpb.ManagedCertificate) wire.ManagedCertificate {
	return wire.ManagedCertificate{
		Name: x.GetName(), Tenant: x.GetTenant(), Names: x.GetSpec().GetNames(), Issuer: x.GetSpec().GetIssuer(), Profile: x.GetSpec().GetProfile(),
		Fleets: st.CertificateFleets(x.GetTenant(), x.GetName()), Index: x.GetIndex(), At: instantJSON(x.GetAt()), By: x.GetBy(), Status: CertificateStatus(st, x, time.Now()),
	}
}

// CertificateStatus tells how far the leader is. The secret decides whether there is a certificate, whoever has stored it.
func CertificateStatus(st *fsm.State, x *fsmpb.ManagedCertificate, now time.Time) wire.CertificateStatus {
	progress := x.GetProgress()
	out := wire.CertificateStatus{State: wire.CertificateOrdering, Detail: progress.GetDetail()}
	if out.Detail != "" && progress.GetFailures() > 0 {
		out.State = wire.CertificateFailing
	}
	secret, _ := st.Secret(x.GetTenant(), x.GetName())
	if secret.GetInfo().GetKind() != "tls_certificate" || len(secret.Info.Certificates) == 0 {
		return out
	}
	leaf := secret.Info.Certificates[0]
	if leaf.GetSubject() == leaf.GetIssuer() {
		return out
	}
	out.Expires = nanosJSON(leaf.GetNotAfter())
	names := x509.Certificate{DNSNames: leaf.GetDnsNames()}
	lacks := func(name string) bool {
		return !slices.Contains(names.DNSNames, name) && names.VerifyHostname(name) != nil
	}
	if leaf.GetNotBefore() <= now.UnixNano() && now.UnixNano() < leaf.GetNotAfter() && !slices.ContainsFunc(x.GetSpec().GetNames(), lacks) {
		if out.State != wire.CertificateFailing { // a renewal that fails is told while the old certificate holds
			out.State, out.Renews = wire.CertificateValid, nanosJSON(progress.GetNext())
		}
	}
	return out
}

// mayUseCertificate reports whether one of the caller's fleets may use a certificate.
func (c *call) mayUseCertificate(st *fsm.State, x *fsmpb.ManagedCertificate) bool {
	return c.mayUse(&fsmpb.Secret{Fleets: st.CertificateFleets(x.GetTenant(), x.GetName())})
}

func listCertificates(_ *Server, c *call, st *fsm.State) (any, error) {
	if _, err := tenantOf(c, st); err != nil {
		return nil, err
	}
	p, err := c.page("certificates")
	if err != nil {
		return nil, err
	}
	visible := func(x *fsmpb.ManagedCertificate) bool { return c.mayUseCertificate(st, x) }
	return paged(p, st.Certificates(c.param("tenant"), p.after), (*fsmpb.ManagedCertificate).GetName, visible,
		func(x *fsmpb.ManagedCertificate) wire.ManagedCertificate { return certificateJSON(st, x) }), nil
}

func getCertificate(_ *Server, c *call, st *fsm.State) (any, error) {
	row, err := certificateOf(c, st)
	if err != nil {
		return nil, err
	}
	return certificateJSON(st, row), nil
}

// certificateOf returns the certificate that the path names.
func certificateOf(c *call, st *fsm.State) (*fsmpb.ManagedCertificate, error) {
	if _, err := tenantOf(c, st); err != nil {
		return nil, err
	}
	row, ok := st.Certificate(c.param("tenant"), c.param("certificate"))
	if !ok || !c.mayUseCertificate(st, row) {
		return nil, refuse(wire.CodeCertificateNotFound, "tenant %q has no managed certificate %q", c.param("tenant"), c.param("certificate"))
	}
	return row, nil
}

// putCertificate creates or updates a managed certificate, which the leader then orders.
func (s *Server) putCertificate(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	var in wire.ManagedCertificatePut
	d := decodeBody(raw, &in)
	keepFleets := len(in.Fleets) == 0
	spec := d.certificate(&in)
	if err := d.Err(); err != nil {
		return nil, err
	}
	st, err := s.confirmed(c.ctx)
	if err != nil {
		return nil, err
	}
	if _, err := tenantOf(c, st); err != nil {
		return nil, err
	}
	tenant, name := c.param("tenant"), c.param("certificate")
	if spec.Issuer == "" {
		if spec.Issuer, err = impliedIssuer(st, tenant, name, spec.Names); err != nil {
			return nil, err
		}
	}
	if err := cmp.Or(checkLocalCertificate(st, tenant, spec), checkWildcards(st, tenant, spec)); err != nil {
		return nil, err
	}
	if keepFleets {
		spec.Fleets = st.CertificateFleets(tenant, name) // older feature levels ignore KeepFleets
	}
	command := &fsmpb.PutCertificate{Tenant: tenant, Name: name, Spec: spec, KeepFleets: keepFleets}
	key, err := c.idempotency(raw)
	if err != nil {
		return nil, err
	}
	var prepared preparedSecret
	if first, _ := c.replayOr(st, key, nil); first == nil { // a repeated request must not write the secret again
		if prepared, err = s.prepareSecret(c, st, command); err != nil {
			return nil, err
		}
	}
	return s.writeCertificate(c, raw, command, prepared)
}

// preparedSecret tells whether an existing secret got further fleets, and whether it lost a copy for that.
type preparedSecret struct{ widened, withdrawn bool }

// prepareSecret writes a certificate's secret before the certificate is put, if necessary. A
// missing secret gets a placeholder, because a listener never starts without its secret. So does a
// copy whose key would spread. Further fleets get only the version that was checked here, whereas
// Apply would also give them a copy that has arrived since.
func (s *Server) prepareSecret(c *call, st *fsm.State, command *fsmpb.PutCertificate) (preparedSecret, error) {
	tenant, name := command.Tenant, command.Name
	x, exists := st.Secret(tenant, name)
	var out preparedSecret
	if exists && !command.KeepFleets {
		out.widened = !servesAll(x, command.Spec.Fleets)
		out.withdrawn = s.mustWithdrawCopy(st, x, command.Spec.Fleets)
	}
	leftToApply := st.FeatureLevel() >= fsm.LevelPreconditions && !out.widened
	if exists && (leftToApply || slices.Equal(x.Fleets, command.Spec.Fleets)) {
		return preparedSecret{}, nil
	}
	if _, _, err := s.tryOut(c, &fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: command}}); err != nil {
		return out, err
	}
	secret := &fsmpb.PutSecret{Tenant: tenant, Name: name, Sealed: x.GetSealed(), KeyId: x.GetKeyId(), Hash: x.GetHash(), Info: x.GetInfo()}
	if !exists || out.withdrawn {
		chain, key, err := standIn(command.Spec.Names, time.Now())
		if err != nil {
			return out, err
		}
		if secret, err = s.CertificateSecret(c.ctx, tenant, name, chain, key); err != nil {
			return out, err
		}
	}
	secret.Fleets = command.Spec.Fleets
	secret.ExpectVersion = x.GetVersion()
	_, err := s.send(c, &fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: secret}})
	if fsm.CodeOf(err) == fsm.CodeRevisionConflict { // the certificate has just been issued or copied
		if st, err = s.confirmed(c.ctx); err != nil {
			return out, err
		}
		return s.prepareSecret(c, st, command)
	}
	command.KeepFleets = true
	command.Renew = command.Renew || out.withdrawn
	return out, err
}

func (s *Server) writeCertificate(c *call, raw []byte, command *fsmpb.PutCertificate, prepared preparedSecret) (*answer, error) {
	r, err := s.propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: command}})
	if err != nil {
		return nil, err
	}
	out := wire.ManagedCertificateWritten{Name: command.Name, Tenant: command.Tenant, Index: r.GetIndex()}
	out.Unchanged = r.GetUnchanged() && !prepared.widened
	notices := wildcardWarnings(command.Spec)
	if prepared.withdrawn && c.asksFor(wire.HeaderReview) {
		pending := review.PendingCertificates(command.Name)[0]
		pending.Finding = true
		notices = append(notices, pending)
	}
	if fleets := command.Spec.Fleets; len(fleets) > 0 {
		secret := &fsmpb.PutSecret{Tenant: command.Tenant, Name: command.Name, Fleets: fleets}
		barred, _ := c.barredBy(s.since(c, r), secret)
		notices = append(notices, barred...)
	}
	if len(notices) > 0 {
		out.Notices = &notices
	}
	return &answer{status: statusOf(r), body: out}, nil
}

// onlyIssuer returns the ACME issuer of a tenant that has one. Local CAs do not count, so that adding
// one changes nothing for other names. host is a name of the certificate, for the error.
func onlyIssuer(st *fsm.State, tenant, host string) (string, error) {
	var names []string
	for _, x := range acmeIssuers(st, tenant) {
		names = append(names, x.GetName())
	}
	switch len(names) {
	case 0:
		local := slices.Collect(maps.Keys(localIssuers(st, tenant)))
		missing := "certificate issuer"
		if len(local) > 0 {
			missing = "ACME issuer, and no local CA that covers all the names"
		}
		command := cmp.Or(site.LocalCommand(host, local), "ecpctl issuers put")
		return "", refuse(wire.CodeIssuerNotFound, "tenant %q has no %s: create one first (%s)", tenant, missing, command)
	case 1:
		return names[0], nil
	}
	return "", refuseAll([]wire.FieldError{{
		Path: "issuer", Code: wire.CodeInvalid,
		Detail: "the tenant has several issuers; specify one of: " + strings.Join(names[:min(len(names), maxNamed)], ", "),
	}})
}

// checkWildcards refuses names with * if the issuer has no way into the DNS: authorities accept no other proof of them.
func checkWildcards(st *fsm.State, tenant string, spec *fsmpb.CertificateSpec) error {
	issuer, ok := st.Issuer(tenant, spec.Issuer)
	i := slices.IndexFunc(spec.Names, func(name string) bool { return strings.HasPrefix(name, "*.") })
	allowsWildcards := issuer.GetSpec().GetDns() != nil || issuer.GetSpec().GetLocal() != nil
	if !ok || i < 0 || allowsWildcards {
		return nil // Apply refuses an issuer that is unknown
	}
	return refuseAll([]wire.FieldError{{Path: decode.ItemPath("names", i), Code: wire.CodeInvalid, Detail: fmt.Sprintf(
		"the wildcard name %s requires a DNS-01 challenge, but issuer %q has no DNS settings: "+
			"add them (ecpctl issuers put --help)", spec.Names[i], spec.Issuer)}})
}

// dnsName is a name in lower case, without a dot at the end.
var dnsName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?([.][a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)*$`)

// certificate converts the body of a PUT.
func (d decoder) certificate(in *wire.ManagedCertificatePut) *fsmpb.CertificateSpec {
	if n := len(in.Names); n == 0 || n > maxCertificateNames {
		d.Fail(wire.CodeInvalid, "names", "must have 1 to %d DNS names, not %d", maxCertificateNames, n)
		in.Names = nil
	}
	for i, name := range in.Names {
		if detail := checkDNSName(name); detail != "" {
			d.Fail(wire.CodeInvalid, decode.ItemPath("names", i), "%s", detail)
		} else if slices.Contains(in.Names[:i], name) {
			d.Fail(wire.CodeInvalid, decode.ItemPath("names", i), "%s is listed twice", name)
		}
	}
	if detail := checkFreeName(in.Issuer); in.Issuer != "" && detail != "" {
		d.Fail(wire.CodeInvalidName, "issuer", "%s", detail)
	}
	if !printableASCII(in.Profile) {
		d.Fail(wire.CodeInvalid, "profile", "must contain only printable ASCII characters")
	}
	if slices.Equal(in.Fleets, []string{allFleets}) {
		in.Fleets = nil
	}
	for i, fleet := range in.Fleets {
		if detail := checkOwnName(fleet); detail != "" {
			d.Fail(wire.CodeInvalidName, decode.ItemPath("fleets", i), "%s", detail)
		}
	}
	slices.Sort(in.Fleets)
	return &fsmpb.CertificateSpec{
		Names: in.Names, Issuer: in.Issuer, Profile: d.Text("profile", in.Profile, maxProfileBytes), Fleets: slices.Compact(in.Fleets),
	}
}

// checkDNSName returns why an authority cannot be asked for a name, "" if it can.
func checkDNSName(name string) string {
	_, notIP := netip.ParseAddr(name)
	switch {
	case notIP == nil:
		return name + " is an IP address, not a DNS name"
	case name != strings.ToLower(name):
		return fmt.Sprintf("%.100q must be lowercase", name)
	case len(name) > maxDNSNameBytes || !dnsName.MatchString(strings.TrimPrefix(name, "*.")):
		return fmt.Sprintf("%.100q is not a valid DNS name", name)
	}
	return ""
}

// standIn returns a certificate that nobody trusts and its private key, both in PEM. Listeners start with it.
func standIn(names []string, now time.Time) (chain, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate a key: %w", err)
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, nil, fmt.Errorf("generate a serial number: %w", err)
	}
	c := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: standInPrefix + names[0]}, DNSNames: names,
		NotBefore: now.Add(-time.Hour), NotAfter: now.Add(standInLife),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, c, c, private.Public(), private)
	if err != nil {
		return nil, nil, fmt.Errorf("create a placeholder certificate: %w", err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, nil, fmt.Errorf("encode a key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), nil
}

// renewCertificate orders a certificate now, as it is.
func (s *Server) renewCertificate(c *call) (*answer, error) {
	st, err := s.confirmed(c.ctx)
	if err != nil {
		return nil, err
	}
	row, err := certificateOf(c, st)
	if err != nil {
		return nil, err
	}
	if row.GetProgress() == nil && st.ReadOnly() == nil {
		// Without any progress the certificate counts as new, and the leader may reuse its secret.
		record := &fsmpb.RecordCertificate{Tenant: row.Tenant, Name: row.Name, Index: row.Index, Progress: &fsmpb.CertificateProgress{}}
		if _, err := s.send(c, &fsmpb.Command{Op: &fsmpb.Command_RecordCertificate{RecordCertificate: record}}); err != nil {
			return nil, err
		}
	}
	spec := proto.CloneOf(row.GetSpec())
	spec.Fleets = st.CertificateFleets(row.GetTenant(), row.GetName())
	return s.writeCertificate(c, nil, &fsmpb.PutCertificate{
		Tenant: row.GetTenant(), Name: row.GetName(), Spec: spec, Renew: true, KeepFleets: true,
	}, preparedSecret{})
}

// deleteCertificate ends the renewals. The secret stays.
func (s *Server) deleteCertificate(c *call) (*answer, error) {
	fleet := c.query.Get("released_by")
	if detail := checkOwnName(fleet); c.query.Has("released_by") && detail != "" {
		return nil, refuseParameter("released_by", "%s", detail)
	}
	return s.delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteCertificate{
		DeleteCertificate: &fsmpb.DeleteCertificate{Tenant: c.param("tenant"), Name: c.param("certificate"), ReleasedBy: fleet},
	}})
}
