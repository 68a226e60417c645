package certificates

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/mail"
	"strings"

	"github.com/mholt/acmez/v3/acme"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	maxEmailBytes = 254
	maxKIDBytes   = 1024
)

// IssuerJSON converts an issuer for a response. thumbprint is that of the tenant's account key.
func IssuerJSON(x *fsmpb.Issuer, thumbprint string) wire.Issuer {
	out := wire.Issuer{
		Name: x.GetName(), Tenant: x.GetTenant(), Directory: x.GetSpec().GetDirectory(), Email: x.GetSpec().GetEmail(),
		CA: x.GetSpec().GetCa(), Thumbprint: thumbprint, Index: x.GetIndex(), At: rest.Time(x.GetAt()), By: x.GetBy(),
	}
	if kid := x.GetSpec().GetEabKid(); kid != "" {
		out.EAB = &wire.ExternalAccount{KID: kid}
	}
	out.DNS = dnsProofJSON(x.GetSpec().GetDns())
	out.Local = localCAJSON(x.GetSpec().GetLocal())
	out.AcceptTerms = out.Local == nil
	return out
}

func listIssuers(c *rest.Call, st *fsm.State) (any, error) {
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	p, err := c.Page("issuers")
	if err != nil {
		return nil, err
	}
	account, _ := st.Account(c.Param("tenant"))
	return rest.Paginate(p, st.Issuers(c.Param("tenant"), p.After), (*fsmpb.Issuer).GetName, nil, func(x *fsmpb.Issuer) wire.Issuer {
		return IssuerJSON(x, account.GetThumbprint())
	}), nil
}

func getIssuer(c *rest.Call, st *fsm.State) (any, error) {
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	row, ok := st.Issuer(c.Param("tenant"), c.Param("issuer"))
	if !ok {
		return nil, problem.New(wire.CodeIssuerNotFound, "tenant %q has no issuer %q", c.Param("tenant"), c.Param("issuer"))
	}
	account, _ := st.Account(c.Param("tenant"))
	return IssuerJSON(row, account.GetThumbprint()), nil
}

// putIssuer also makes the tenant's account key, if there is none. It does so for a local CA too,
// because clients read the thumbprint from any issuer.
func (s *Service) putIssuer(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, rest.RedactSyntaxError(err)
	}
	var in wire.IssuerPut
	d := rest.DecodeBody(raw, &in)
	if err := s.keepCloudflare(c, in.DNS); err != nil {
		return nil, err
	}
	spec := s.DecodeIssuer(d, &in)
	if err := d.Err(); err != nil {
		return nil, err
	}
	tenant, name := c.Param("tenant"), c.Param("issuer")
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	old, _ := st.Issuer(tenant, name)
	put := &fsmpb.PutIssuer{Tenant: tenant, Name: name, Spec: spec}
	if in.Local != nil {
		err = s.generateLocalCA(put)
	} else {
		err = s.sealPasswords(tenant, name, &in, old.GetSpec(), spec)
	}
	if err != nil {
		return nil, err
	}
	if _, there := st.Account(tenant); !there {
		if err := s.EnsureAccount(c, tenant); err != nil {
			return nil, err
		}
	}
	sum, err := seal.BodyDigest(s.deps.Sealer, raw) // the body may have a key
	if err != nil {
		return nil, err
	}
	r, err := s.node.Propose(c, sum, &fsmpb.Command{Op: &fsmpb.Command_PutIssuer{PutIssuer: put}})
	if err != nil {
		return nil, err
	}
	return &rest.Response{Status: rest.WriteStatus(r), Body: wire.IssuerWritten{Name: name, Tenant: tenant, Index: r.GetIndex(), Unchanged: r.GetUnchanged()}}, nil
}

// DecodeIssuer validates and converts the body of a PUT of an issuer. The result lacks the
// encrypted fields.
func (s *Service) DecodeIssuer(d *decode.Decoder, in *wire.IssuerPut) *fsmpb.IssuerSpec {
	if in.Local != nil {
		return decodeLocalIssuer(d, in)
	}
	directory, allowed := in.Directory, s.deps.Directories
	if directory == "" && len(allowed) > 0 {
		directory = allowed[0]
	}
	spec := &fsmpb.IssuerSpec{
		Directory: d.Text("directory", directory, decode.MaxURLBytes),
		Email:     d.Text("email", in.Email, maxEmailBytes), Ca: d.Text("ca", in.CA, decode.MaxCABytes),
	}
	if !fsm.AllowsDirectory(allowed, spec.Directory) {
		d.Fail(wire.CodeInvalid, "directory", "this ACME directory is not allowed (allowed: %s); to allow it, add it to the control plane's --acme-directories setting", cmp.Or(strings.Join(allowed, ", "), "none"))
	}
	CheckEmail(d, in.Email)
	if !in.AcceptTerms {
		d.Fail(wire.CodeInvalid, "accept_terms", "must be true: the CA only issues certificates if you accept its terms of service")
	}
	if in.CA != "" {
		if err := decode.CheckCA([]byte(in.CA)); err != nil {
			d.Fail(wire.CodeInvalid, "ca", "%v", err)
		}
	}
	spec.Dns = decodeDNSProof(d, in.DNS)
	if in.EAB != nil {
		decodeExternalAccount(d, in.EAB)
		spec.EabKid = in.EAB.KID
	}
	return spec
}

// CheckEmail records an error unless the field "email" is empty or a valid address.
func CheckEmail(d *decode.Decoder, text string) {
	if a, err := mail.ParseAddress(text); text != "" && (err != nil || a.Address != text) {
		d.Fail(wire.CodeInvalid, "email", "%.100q is not a valid email address", text)
	}
}

// decodeExternalAccount validates an external account binding and normalizes its key.
func decodeExternalAccount(d *decode.Decoder, in *wire.ExternalAccount) {
	if kid := d.Text("eab.kid", in.KID, maxKIDBytes); kid == "" || !rest.IsPrintableASCII(kid) {
		d.Fail(wire.CodeInvalid, "eab.kid", "must be the external account binding (EAB) key ID from the CA")
	}
	// Authorities also hand out the other alphabet, and padding.
	in.Key = strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(strings.TrimSpace(in.Key))
	if key, err := base64.RawURLEncoding.DecodeString(in.Key); err != nil || len(key) > maxKIDBytes {
		d.Fail(wire.CodeInvalid, "eab.key", "must be the external account binding (EAB) key from the CA, in base64url")
	}
}

// sealPasswords encrypts the key of an external account and the password for the DNS into the spec.
func (s *Service) sealPasswords(tenant, issuer string, in *wire.IssuerPut, old, spec *fsmpb.IssuerSpec) (err error) {
	if in.EAB != nil {
		same := old.GetEabKid() == spec.EabKid
		if spec.Sealed, spec.KeyId, err = s.sealAnew(tenant, fsm.SealedIssuer(issuer), "eab.key", in.EAB.Key, old, same); err != nil {
			return err
		}
	}
	if path, password := dnsPassword(in.DNS); path != "" {
		same := sameDNSLogin(old.GetDns(), spec.Dns)
		spec.Dns.Sealed, spec.Dns.KeyId, err = s.sealAnew(tenant, fsm.SealedDNS(issuer), path, password, old.GetDns(), same)
	}
	return err
}

// sealAnew encrypts the password that stands at a path of a body. Without one, the old one stays if it is for the same account. A
// password that stays is not encrypted anew, so that nothing differs.
func (s *Service) sealAnew(tenant, name, path, password string, old interface {
	GetSealed() []byte
	GetKeyId() string
}, same bool,
) (sealed []byte, keyID string, err error) {
	if same && len(old.GetSealed()) > 0 {
		had, err := s.deps.Sealer.Open(tenant, name, old.GetKeyId(), old.GetSealed())
		if password == "" || err == nil && string(had) == password {
			return old.GetSealed(), old.GetKeyId(), nil
		}
	}
	if password == "" {
		return nil, "", problem.InvalidBody([]wire.FieldError{{Path: path, Detail: "a value is required, unless one is already stored for the same account", Code: wire.CodeInvalid}})
	}
	sealed, keyID = s.deps.Sealer.Seal(tenant, name, []byte(password))
	return sealed, keyID, nil
}

// newAccount returns the command that gives a tenant a new key for authorities.
func (s *Service) newAccount(tenant, replaces string) (*fsmpb.PutAccount, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate an account key: %w", err)
	}
	plain, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode an account key: %w", err)
	}
	defer clear(plain)
	thumbprint, err := (&acme.Account{PrivateKey: key}).Thumbprint()
	if err != nil {
		return nil, fmt.Errorf("account key: %w", err)
	}
	command := &fsmpb.PutAccount{Tenant: tenant, Thumbprint: thumbprint, Replaces: replaces}
	command.Sealed, command.KeyId = s.deps.Sealer.Seal(tenant, fsm.SealedAccount, plain)
	return command, nil
}

// EnsureAccount gives a tenant its first ACME account key, unless a concurrent request does so.
func (s *Service) EnsureAccount(c *rest.Call, tenant string) error {
	command, err := s.newAccount(tenant, "")
	if err != nil {
		return err
	}
	_, err = s.node.ProposeWithoutKey(c, &fsmpb.Command{Op: &fsmpb.Command_PutAccount{PutAccount: command}})
	if fsm.CodeOf(err) == fsm.CodeRevisionConflict {
		return nil
	}
	return err
}

func (s *Service) deleteIssuer(c *rest.Call) (*rest.Response, error) {
	return s.node.Delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteIssuer{
		DeleteIssuer: &fsmpb.DeleteIssuer{Tenant: c.Param("tenant"), Name: c.Param("issuer")},
	}})
}
