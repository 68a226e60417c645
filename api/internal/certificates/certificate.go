package certificates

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
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/secrets"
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
)

// CertificateJSON converts a managed certificate for a response, with its current status.
func CertificateJSON(st *fsm.State, x *fsmpb.ManagedCertificate) wire.ManagedCertificate {
	return certificateAt(st, x, time.Now())
}

func certificateAt(st *fsm.State, x *fsmpb.ManagedCertificate, now time.Time) wire.ManagedCertificate {
	return wire.ManagedCertificate{
		Name: x.GetName(), Tenant: x.GetTenant(), Names: x.GetSpec().GetNames(), Issuer: x.GetSpec().GetIssuer(), Profile: x.GetSpec().GetProfile(),
		Fleets: st.CertificateFleets(x.GetTenant(), x.GetName()), Index: x.GetIndex(), At: rest.Time(x.GetAt()), By: x.GetBy(), Status: Status(st, x, now),
		FollowsSite: fsm.IsReleasable(x),
	}
}

// MayUse reports whether one of the caller's fleets may use a certificate.
func MayUse(c *rest.Call, st *fsm.State, x *fsmpb.ManagedCertificate) bool {
	return secrets.MayUse(c, &fsmpb.Secret{Fleets: st.CertificateFleets(x.GetTenant(), x.GetName())})
}

func listCertificates(c *rest.Call, st *fsm.State) (any, error) {
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	p, err := c.Page("certificates")
	if err != nil {
		return nil, err
	}
	state, now := c.Query.Get("state"), time.Now()
	if state != "" && !slices.Contains(states, state) {
		return nil, problem.InvalidParameter("state", "must be one of %s", strings.Join(states, ", "))
	}
	visible := func(x *fsmpb.ManagedCertificate) bool {
		return MayUse(c, st, x) && (state == "" || Status(st, x, now).State == state)
	}
	return rest.Paginate(p, st.Certificates(c.Param("tenant"), p.After), (*fsmpb.ManagedCertificate).GetName, visible,
		func(x *fsmpb.ManagedCertificate) wire.ManagedCertificate { return certificateAt(st, x, now) }), nil
}

func getCertificate(c *rest.Call, st *fsm.State) (any, error) {
	row, err := certificateOf(c, st)
	if err != nil {
		return nil, err
	}
	return CertificateJSON(st, row), nil
}

// certificateOf returns the certificate that the path names.
func certificateOf(c *rest.Call, st *fsm.State) (*fsmpb.ManagedCertificate, error) {
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	row, ok := Renewed(st, c.Param("tenant"), c.Param("certificate"))
	if !ok || !MayUse(c, st, row) {
		return nil, problem.New(wire.CodeCertificateNotFound, "tenant %q has no managed certificate %q", c.Param("tenant"), c.Param("certificate"))
	}
	return row, nil
}

// putCertificate creates or updates a managed certificate, which the leader then orders.
func (s *Service) putCertificate(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in wire.ManagedCertificatePut
	d := rest.DecodeBody(raw, &in)
	keepFleets := len(in.Fleets) == 0
	spec := DecodeCertificate(d, &in)
	if err := d.Err(); err != nil {
		return nil, err
	}
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	tenant, name := c.Param("tenant"), c.Param("certificate")
	if spec.Issuer == "" {
		if spec.Issuer, err = impliedIssuer(st, tenant, name, spec.Names); err != nil {
			return s.replayOrRefuse(c, raw, err)
		}
	}
	if err := cmp.Or(CheckLocalCertificate(st, tenant, spec), checkWildcards(st, tenant, spec)); err != nil {
		return s.replayOrRefuse(c, raw, err)
	}
	if keepFleets {
		spec.Fleets = st.CertificateFleets(tenant, name) // a placeholder secret needs them too
	}
	command := &fsmpb.PutCertificate{Tenant: tenant, Name: name, Spec: spec, KeepFleets: keepFleets}
	command.ForSite = keepFleets && movesSiteCertificate(st, command)
	first, err := c.Recall(st, raw)
	if err != nil {
		return nil, err
	}
	var prepared PreparedSecret
	if first == nil { // a repeated request must not write the secret again
		if prepared, err = s.PrepareSecret(c, st, command); err != nil {
			return nil, err
		}
	}
	return s.writeCertificate(c, raw, command, prepared)
}

// movesSiteCertificate reports whether a put changes the issuer or profile of a site's certificate, but not
// its names. A site has no other way to change those, so the certificate remains the site's.
func movesSiteCertificate(st *fsm.State, put *fsmpb.PutCertificate) bool {
	old, _ := st.Certificate(put.Tenant, put.Name)
	moves := old.GetSpec().GetIssuer() != put.Spec.Issuer || old.GetSpec().GetProfile() != put.Spec.Profile
	return old.GetForSite() && moves && slices.Equal(old.Spec.Names, put.Spec.Names)
}

// replayOrRefuse is [rest.Node.ReplayOrRefuse] for the write of a certificate.
func (s *Service) replayOrRefuse(c *rest.Call, raw []byte, refusal error) (*rest.Response, error) {
	return s.node.ReplayOrRefuse(c, raw, refusal, func(first *fsmpb.Result) any {
		return wire.ManagedCertificateWritten{
			Name: c.Param("certificate"), Tenant: c.Param("tenant"), Index: first.GetIndex(), Unchanged: first.GetUnchanged(),
		}
	})
}

// PreparedSecret tells whether an existing secret got further fleets, and whether it lost a copy for that.
type PreparedSecret struct{ widened, withdrawn bool }

// PrepareSecret writes a certificate's secret before the certificate is put, if necessary. A
// missing secret gets a placeholder, because a listener never starts without its secret. So does a
// copy whose key would spread. Further fleets get only the version that was checked here, whereas
// Apply would also give them a copy that has arrived since.
func (s *Service) PrepareSecret(c *rest.Call, st *fsm.State, command *fsmpb.PutCertificate) (PreparedSecret, error) {
	tenant, name := command.Tenant, command.Name
	x, exists := st.Secret(tenant, name)
	var out PreparedSecret
	if exists && command.ForSite && !command.KeepFleets {
		addCurrentFleets(st, command)
	}
	if exists && !command.KeepFleets {
		out.widened = !secrets.ServesAll(x, command.Spec.Fleets)
		out.withdrawn = s.deps.Secrets.MustWithdrawCopy(st, x, command.Spec.Fleets)
	}
	if exists && !out.widened { // Apply restricts the secret
		return PreparedSecret{}, nil
	}
	if _, _, err := s.node.DryRun(c, &fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: command}}); err != nil {
		return out, err
	}
	secret := &fsmpb.PutSecret{Tenant: tenant, Name: name, Sealed: x.GetSealed(), KeyId: x.GetKeyId(), Hash: x.GetHash(), Info: x.GetInfo()}
	if !exists || out.withdrawn {
		chain, key, err := standIn(command.Spec.Names, time.Now())
		if err != nil {
			return out, err
		}
		if secret, err = s.deps.Secrets.CertificateSecret(c.Ctx, tenant, name, chain, key); err != nil {
			return out, err
		}
	}
	secret.Fleets = command.Spec.Fleets
	secret.ExpectVersion = cmp.Or(x.GetVersion(), fsm.VersionNone)
	_, err := s.node.ProposeWithoutKey(c, &fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: secret}})
	if fsm.CodeOf(err) == fsm.CodeRevisionConflict { // the certificate has just been issued, copied or ordered
		if st, err = s.node.ConfirmedState(c.Ctx); err != nil {
			return out, err
		}
		return s.PrepareSecret(c, st, command)
	}
	command.KeepFleets = true
	command.Renew = command.Renew || out.withdrawn
	return out, err
}

// addCurrentFleets keeps the order of a site from taking the certificate away from another fleet, whose
// site may have ordered it at the same time.
func addCurrentFleets(st *fsm.State, command *fsmpb.PutCertificate) {
	current := st.CertificateFleets(command.Tenant, command.Name)
	command.KeepFleets = secrets.ServesAll(&fsmpb.Secret{Fleets: current}, command.Spec.Fleets)
	command.Spec.Fleets = rest.SortedSet(slices.Concat(current, command.Spec.Fleets))
}

func (s *Service) writeCertificate(c *rest.Call, raw []byte, command *fsmpb.PutCertificate, prepared PreparedSecret) (*rest.Response, error) {
	r, err := s.node.Propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: command}})
	if err != nil {
		return nil, err
	}
	out := wire.ManagedCertificateWritten{Name: command.Name, Tenant: command.Tenant, Index: r.GetIndex()}
	out.Unchanged = r.GetUnchanged() && !prepared.widened
	notices := wildcardWarnings(command.Spec)
	if prepared.withdrawn && c.HeaderBool(wire.HeaderReview) {
		pending := review.PendingCertificates(command.Name)[0]
		pending.Finding = true
		notices = append(notices, pending)
	}
	if fleets := command.Spec.Fleets; len(fleets) > 0 {
		secret := &fsmpb.PutSecret{Tenant: command.Tenant, Name: command.Name, Fleets: fleets}
		barred, _ := secrets.ExcludedFleetWarnings(c, s.node.StateAfter(c, r), secret)
		notices = append(notices, barred...)
	}
	if len(notices) > 0 {
		out.Notices = &notices
	}
	return &rest.Response{Status: rest.WriteStatus(r), Body: out}, nil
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
		return "", problem.New(wire.CodeIssuerNotFound, "tenant %q has no %s: create one first (%s)", tenant, missing, command)
	case 1:
		return names[0], nil
	}
	return "", problem.InvalidBody([]wire.FieldError{{
		Path: "issuer", Code: wire.CodeInvalid,
		Detail: "the tenant has several issuers; specify one of: " + strings.Join(names[:min(len(names), rest.MaxListed)], ", "),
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
	return problem.InvalidBody([]wire.FieldError{{Path: decode.ItemPath("names", i), Code: wire.CodeInvalid, Detail: fmt.Sprintf(
		"the wildcard name %s requires a DNS-01 challenge, but issuer %q has no DNS settings: "+
			"add them (ecpctl issuers put --help)", spec.Names[i], spec.Issuer)}})
}

// dnsName is a name in lower case, without a dot at the end.
var dnsName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?([.][a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)*$`)

// DecodeCertificate validates and converts the body of a PUT of a managed certificate.
func DecodeCertificate(d *decode.Decoder, in *wire.ManagedCertificatePut) *fsmpb.CertificateSpec {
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
	if detail := rest.CheckName(in.Issuer); in.Issuer != "" && detail != "" {
		d.Fail(wire.CodeInvalidName, "issuer", "%s", detail)
	}
	if !rest.IsPrintableASCII(in.Profile) {
		d.Fail(wire.CodeInvalid, "profile", "must contain only printable ASCII characters")
	}
	if slices.Equal(in.Fleets, []string{secrets.AllFleets}) {
		in.Fleets = nil
	}
	for i, fleet := range in.Fleets {
		if detail := rest.CheckStrictName(fleet); detail != "" {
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
		SerialNumber: serial, Subject: pkix.Name{CommonName: explain.PlaceholderPrefix + names[0]}, DNSNames: names,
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
func (s *Service) renewCertificate(c *rest.Call) (*rest.Response, error) {
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	row, err := certificateOf(c, st)
	if err != nil {
		return s.replayOrRefuse(c, nil, err)
	}
	first, err := c.Recall(st, nil)
	if err != nil {
		return nil, err
	}
	if first == nil && row.GetProgress() == nil && st.ReadOnly() == nil {
		// Without any progress the certificate counts as new, and the leader may reuse its secret.
		record := &fsmpb.RecordCertificate{Tenant: row.Tenant, Name: row.Name, Index: row.Index, Progress: &fsmpb.CertificateProgress{}}
		if _, err := s.node.ProposeWithoutKey(c, &fsmpb.Command{Op: &fsmpb.Command_RecordCertificate{RecordCertificate: record}}); err != nil {
			return nil, err
		}
	}
	spec := proto.CloneOf(row.GetSpec())
	spec.Fleets = st.CertificateFleets(row.GetTenant(), row.GetName())
	return s.writeCertificate(c, nil, &fsmpb.PutCertificate{
		Tenant: row.GetTenant(), Name: row.GetName(), Spec: spec, Renew: true, KeepFleets: true, ForSite: row.GetForSite(),
	}, PreparedSecret{})
}

// deleteCertificate ends the renewals. The secret stays.
func (s *Service) deleteCertificate(c *rest.Call) (*rest.Response, error) {
	fleet := c.Query.Get("released_by")
	if detail := rest.CheckStrictName(fleet); c.Query.Has("released_by") && detail != "" {
		return nil, problem.InvalidParameter("released_by", "%s", detail)
	}
	return s.node.Delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteCertificate{
		DeleteCertificate: &fsmpb.DeleteCertificate{Tenant: c.Param("tenant"), Name: c.Param("certificate"), ReleasedBy: fleet},
	}})
}
