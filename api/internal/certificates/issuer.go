package api

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/mail"
	"strings"

	"github.com/mholt/acmez/v3/acme"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	maxURLBytes   = 2048
	maxEmailBytes = 254
	maxKIDBytes   = 1024
	maxCABytes    = 64 << 10
)

func issuerJSON(x *fsmpb.Issuer, thumbprint string) wire.Issuer {
	out := wire.Issuer{
		Name: x.GetName(), Tenant: x.GetTenant(), Directory: x.GetSpec().GetDirectory(), Email: x.GetSpec().GetEmail(),
		CA: x.GetSpec().GetCa(), Thumbprint: thumbprint, Index: x.GetIndex(), At: instantJSON(x.GetAt()), By: x.GetBy(),
	}
	if kid := x.GetSpec().GetEabKid(); kid != "" {
		out.EAB = &wire.ExternalAccount{KID: kid}
	}
	out.DNS = dnsProofJSON(x.GetSpec().GetDns())
	out.Local = localCAJSON(x.GetSpec().GetLocal())
	out.AcceptTerms = out.Local == nil
	return out
}

func listIssuers(_ *Server, c *call, st *fsm.State) (any, error) {
	if _, err := tenantOf(c, st); err != nil {
		return nil, err
	}
	p, err := c.page("issuers")
	if err != nil {
		return nil, err
	}
	account, _ := st.Account(c.param("tenant"))
	return paged(p, st.Issuers(c.param("tenant"), p.after), (*fsmpb.Issuer).GetName, nil, func(x *fsmpb.Issuer) wire.Issuer {
		return issuerJSON(x, account.GetThumbprint())
	}), nil
}

func getIssuer(_ *Server, c *call, st *fsm.State) (any, error) {
	if _, err := tenantOf(c, st); err != nil {
		return nil, err
	}
	row, ok := st.Issuer(c.param("tenant"), c.param("issuer"))
	if !ok {
		return nil, refuse(wire.CodeIssuerNotFound, "tenant %q has no issuer %q", c.param("tenant"), c.param("issuer"))
	}
	account, _ := st.Account(c.param("tenant"))
	return issuerJSON(row, account.GetThumbprint()), nil
}

// putIssuer also makes the tenant's account key, if there is none. It does so for a local CA too,
// because clients read the thumbprint from any issuer.
func (s *Server) putIssuer(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, withoutText(err)
	}
	var in wire.IssuerPut
	d := decodeBody(raw, &in)
	if err := s.keepCloudflare(c, in.DNS); err != nil {
		return nil, err
	}
	spec := d.issuer(&in, s.deps.Directories)
	if err := d.Err(); err != nil {
		return nil, err
	}
	tenant, name := c.param("tenant"), c.param("issuer")
	st, err := s.confirmed(c.ctx)
	if err != nil {
		return nil, err
	}
	if _, err := tenantOf(c, st); err != nil {
		return nil, err
	}
	old, _ := st.Issuer(tenant, name)
	put := &fsmpb.PutIssuer{Tenant: tenant, Name: name, Spec: spec}
	if in.Local != nil {
		err = s.generateLocalCA(c, put)
	} else {
		err = s.sealPasswords(tenant, name, &in, old.GetSpec(), spec)
	}
	if err != nil {
		return nil, err
	}
	if _, there := st.Account(tenant); !there {
		if err := s.makeAccount(c, tenant); err != nil {
			return nil, err
		}
	}
	sum, err := s.keyedSum(raw) // the body may have a key
	if err != nil {
		return nil, err
	}
	r, err := s.propose(c, sum, &fsmpb.Command{Op: &fsmpb.Command_PutIssuer{PutIssuer: put}})
	if err != nil {
		return nil, err
	}
	return &answer{status: statusOf(r), body: wire.IssuerWritten{Name: name, Tenant: tenant, Index: r.GetIndex(), Unchanged: r.GetUnchanged()}}, nil
}

// issuer converts the body of a PUT, but for what is encrypted.
func (d decoder) issuer(in *wire.IssuerPut, allowed []string) *fsmpb.IssuerSpec {
	if in.Local != nil {
		return d.localIssuer(in)
	}
	directory := in.Directory
	if directory == "" && len(allowed) > 0 {
		directory = allowed[0]
	}
	spec := &fsmpb.IssuerSpec{
		Directory: d.Text("directory", directory, maxURLBytes),
		Email:     d.Text("email", in.Email, maxEmailBytes), Ca: d.Text("ca", in.CA, maxCABytes),
	}
	if !fsm.AllowsDirectory(allowed, spec.Directory) {
		d.Fail(wire.CodeInvalid, "directory", "this ACME directory is not allowed (allowed: %s); to allow it, add it to the control plane's --acme-directories setting", cmp.Or(strings.Join(allowed, ", "), "none"))
	}
	d.email(in.Email)
	if !in.AcceptTerms {
		d.Fail(wire.CodeInvalid, "accept_terms", "must be true: the CA only issues certificates if you accept its terms of service")
	}
	if in.CA != "" {
		if err := checkCA([]byte(in.CA)); err != nil {
			d.Fail(wire.CodeInvalid, "ca", "%v", err)
		}
	}
	spec.Dns = d.dnsProof(in.DNS)
	if in.EAB != nil {
		d.externalAccount(in.EAB)
		spec.EabKid = in.EAB.KID
	}
	return spec
}

// email checks the field of that name, which may be empty.
func (d decoder) email(text string) {
	if a, err := mail.ParseAddress(text); text != "" && (err != nil || a.Address != text) {
		d.Fail(wire.CodeInvalid, "email", "%.100q is not a valid email address", text)
	}
}

// externalAccount validates an external account binding and normalizes its key.
func (d decoder) externalAccount(in *wire.ExternalAccount) {
	if kid := d.Text("eab.kid", in.KID, maxKIDBytes); kid == "" || !printableASCII(kid) {
		d.Fail(wire.CodeInvalid, "eab.kid", "must be the external account binding (EAB) key ID from the CA")
	}
	// Authorities also hand out the other alphabet, and padding.
	in.Key = strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(strings.TrimSpace(in.Key))
	if key, err := base64.RawURLEncoding.DecodeString(in.Key); err != nil || len(key) > maxKIDBytes {
		d.Fail(wire.CodeInvalid, "eab.key", "must be the external account binding (EAB) key from the CA, in base64url")
	}
}

// checkCA returns what is wrong with certificates in PEM.
func checkCA(text []byte) error {
	for n := 1; ; n++ {
		block, rest := pem.Decode(text)
		switch {
		case block == nil && n == 1:
			return fmt.Errorf("no PEM certificate found")
		case block == nil:
			return nil
		case block.Type != "CERTIFICATE":
			return fmt.Errorf("PEM block %d has type %.40q, not CERTIFICATE", n, block.Type)
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return fmt.Errorf("cannot parse certificate %d: %w", n, err)
		}
		text = rest
	}
}

// sealPasswords encrypts the key of an external account and the password for the DNS into the spec.
func (s *Server) sealPasswords(tenant, issuer string, in *wire.IssuerPut, old, spec *fsmpb.IssuerSpec) (err error) {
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
func (s *Server) sealAnew(tenant, name, path, password string, old interface {
	GetSealed() []byte
	GetKeyId() string
}, same bool,
) (sealed []byte, keyID string, err error) {
	if same && len(old.GetSealed()) > 0 {
		had, err := s.deps.Secrets.Open(tenant, name, old.GetKeyId(), old.GetSealed())
		if password == "" || err == nil && string(had) == password {
			return old.GetSealed(), old.GetKeyId(), nil
		}
	}
	if password == "" {
		return nil, "", refuseAll([]wire.FieldError{{Path: path, Detail: "a value is required, unless one is already stored for the same account", Code: wire.CodeInvalid}})
	}
	sealed, keyID = s.deps.Secrets.Seal(tenant, name, []byte(password))
	return sealed, keyID, nil
}

// newAccount returns the command that gives a tenant a new key for authorities.
func (s *Server) newAccount(tenant, replaces string) (*fsmpb.PutAccount, error) {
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
	command.Sealed, command.KeyId = s.deps.Secrets.Seal(tenant, fsm.SealedAccount, plain)
	return command, nil
}

// makeAccount gives a tenant its first key, unless another request does it at the same time.
func (s *Server) makeAccount(c *call, tenant string) error {
	command, err := s.newAccount(tenant, "")
	if err != nil {
		return err
	}
	_, err = s.send(c, &fsmpb.Command{Op: &fsmpb.Command_PutAccount{PutAccount: command}})
	if fsm.CodeOf(err) == fsm.CodeRevisionConflict {
		return nil
	}
	return err
}

func (s *Server) deleteIssuer(c *call) (*answer, error) {
	return s.delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteIssuer{
		DeleteIssuer: &fsmpb.DeleteIssuer{Tenant: c.param("tenant"), Name: c.param("issuer")},
	}})
}
