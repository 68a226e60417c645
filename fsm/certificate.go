package fsm

import (
	"bytes"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The leader orders and renews certificates. Apply only keeps what it needs for that, and decides little, so
// that the leader's work can change without a new feature level.
//
// IssuerSpec, CertificateSpec and CertificateProgress may get new fields. Older nodes keep them as the bytes that
// came. All nodes must write the same bytes, so a new field is neither a map nor part of a oneof.

// ByCertificates is who the leader is in the log while it renews certificates.
const ByCertificates = "certificates"

// renews reports whether the present command is the leader's work on a certificate. Such a command waits for no
// room, neither in the outbox nor in the budget: no certificate expires because the archive is away or the tenant
// is at its bound. A command of a user with the same name has an origin.
func (t *transition) renews() bool {
	return t.level >= LevelCertificates && t.by == ByCertificates && t.origin == nil
}

// putAccount stores the key only if its sender knows the present one. So of two nodes that make a key at the same
// time one is refused, and the route that answers authorities stays right.
func (t *transition) putAccount(c *fsmpb.PutAccount) (*fsmpb.Result, *Error) {
	if err := t.needTenant(c.GetTenant()); err != nil {
		return nil, err
	}
	if c.Thumbprint == "" || len(c.Sealed) == 0 || c.KeyId == "" {
		return nil, Refusal(CodeInvalid, "an account needs a thumbprint and an encrypted key with the name of the key that decrypts it")
	}
	old, exists := t.Account(c.Tenant)
	switch {
	case exists && old.Thumbprint == c.Thumbprint && old.KeyId == c.KeyId:
		return unchanged(), nil
	case old.GetThumbprint() == c.Replaces:
	case c.Replaces == "":
		return nil, Refusal(CodeRevisionConflict, "tenant %q has an account key already, with the thumbprint %q", c.Tenant, old.Thumbprint)
	default:
		return nil, Refusal(CodeRevisionConflict, "the account key of tenant %q does not have the thumbprint %q", c.Tenant, c.Replaces)
	}
	if err := t.writable(); err != nil {
		return nil, err
	}
	row := &fsmpb.Account{
		Tenant: c.Tenant, Sealed: c.Sealed, KeyId: c.KeyId, Thumbprint: c.Thumbprint, Index: t.index, At: t.stamp,
	}
	t.replaceRow(c.Tenant, accountBytes(old), accountBytes(row))
	t.accounts = t.accounts.Insert(key(c.Tenant), row)
	t.emit(&fsmpb.Event{Tenant: c.Tenant, Data: &fsmpb.Event_AccountPut{AccountPut: &fsmpb.AccountPut{Thumbprint: c.Thumbprint}}})
	return &fsmpb.Result{Created: !exists}, nil
}

// dropAccount deletes a tenant's key. Only the deletion of the tenant does that.
func (t *transition) dropAccount(tenant string) {
	old, _ := t.Account(tenant)
	t.replaceRow(tenant, accountBytes(old), 0)
	t.accounts = t.accounts.Delete(key(tenant))
}

func (t *transition) putIssuer(c *fsmpb.PutIssuer) (*fsmpb.Result, *Error) {
	if err := t.needTenant(c.GetTenant()); err != nil {
		return nil, err
	}
	if c.Name == "" {
		return nil, Refusal(CodeInvalid, "an issuer needs a name")
	}
	old, exists := t.Issuer(c.Tenant, c.Name)
	if exists && sameBytes(old.Spec, c.Spec) {
		return unchanged(), nil
	}
	involvesLocalCA := old.GetSpec().GetLocal() != nil || c.GetSpec().GetLocal() != nil
	if exists && involvesLocalCA && t.level >= LevelIssuers {
		return keepIssuer(old, c.GetSpec().GetLocal())
	}
	if err := t.writable(); err != nil {
		return nil, err
	}
	row := &fsmpb.Issuer{Tenant: c.Tenant, Name: c.Name, Index: t.index, At: t.stamp, By: t.by, Spec: c.Spec}
	t.replaceRow(c.Tenant, issuerBytes(old), issuerBytes(row))
	t.issuers = t.issuers.Insert(key(c.Tenant, c.Name), row)
	t.emit(&fsmpb.Event{Tenant: c.Tenant, Data: &fsmpb.Event_IssuerPut{
		IssuerPut: &fsmpb.IssuerPut{Name: c.Name, Directory: c.GetSpec().GetDirectory()},
	}})
	if exists && t.level >= LevelPreconditions {
		t.reschedule(old, row)
	}
	return &fsmpb.Result{Created: !exists}, nil
}

// keepIssuer responds to a write that would replace a local CA, or replace an ACME issuer with one.
// Either would give sites certificates that their clients do not trust. wanted is nil for ACME.
func keepIssuer(old *fsmpb.Issuer, wanted *fsmpb.LocalCA) (*fsmpb.Result, *Error) {
	ca := old.GetSpec().GetLocal()
	domains := strings.Join(ca.GetDomains(), ", ")
	switch {
	case ca == nil:
		return nil, Refusal(CodeInvalid, "issuer %q uses ACME, and cannot become a local CA; choose another name", old.Name)
	case wanted == nil:
		return nil, Refusal(CodeInvalid, "issuer %q is the local CA for %s, and cannot use ACME; choose another name", old.Name, domains)
	case !slices.Equal(ca.Domains, wanted.Domains):
		return nil, Refusal(CodeInvalid, "issuer %q is the local CA for %s, and its root certificate fixes those domains; "+
			"for other domains, create another issuer", old.Name, domains)
	}
	return unchanged(), nil
}

// reschedule makes certificates due after their issuer has changed: all of them if it is now
// another CA, and otherwise those that are failing.
func (t *transition) reschedule(old, now *fsmpb.Issuer) {
	otherCA := old.GetSpec().GetDirectory() != now.GetSpec().GetDirectory()
	for c := range t.Certificates(now.Tenant, "") {
		if c.GetSpec().GetIssuer() != now.Name || c.Progress == nil || !otherCA && c.Progress.Failures == 0 {
			continue
		}
		row := proto.CloneOf(c)
		row.Progress.Next = 0
		if otherCA {
			row.Progress = nil
		}
		t.storeCertificate(c, row)
	}
}

// sameBytes compares messages by their bytes. So fields count that this binary does not know.
func sameBytes(a, b proto.Message) bool {
	deterministic := proto.MarshalOptions{Deterministic: true}
	x, err1 := deterministic.Marshal(a)
	y, err2 := deterministic.Marshal(b)
	return err1 == nil && err2 == nil && bytes.Equal(x, y)
}

// issuer returns an issuer or the refusal that it, or its tenant, is unknown.
func (t *transition) issuer(tenant, name string) (*fsmpb.Issuer, *Error) {
	if err := t.needTenant(tenant); err != nil {
		return nil, err
	}
	row, ok := t.Issuer(tenant, name)
	if !ok {
		return nil, Refusal(CodeIssuerNotFound, "tenant %q has no issuer %q", tenant, name)
	}
	return row, nil
}

func (t *transition) deleteIssuer(c *fsmpb.DeleteIssuer) (*fsmpb.Result, *Error) {
	old, err := t.issuer(c.GetTenant(), c.GetName())
	if err != nil {
		return nil, err
	}
	for row := range t.Certificates(c.Tenant, "") {
		if row.GetSpec().GetIssuer() == c.Name {
			return nil, Refusal(CodeInUse, "certificate %q needs the issuer %q", row.Name, c.Name)
		}
	}
	if err := t.writable(); err != nil {
		return nil, err
	}
	t.replaceRow(c.Tenant, issuerBytes(old), 0)
	t.issuers = t.issuers.Delete(key(c.Tenant, c.Name))
	t.emit(&fsmpb.Event{Tenant: c.Tenant, Data: &fsmpb.Event_IssuerDeleted{IssuerDeleted: &fsmpb.IssuerDeleted{Name: c.Name}}})
	return &fsmpb.Result{}, nil
}

func (t *transition) putCertificate(c *fsmpb.PutCertificate) (*fsmpb.Result, *Error) {
	if _, err := t.issuer(c.GetTenant(), c.GetSpec().GetIssuer()); err != nil {
		return nil, err
	}
	if c.Name == "" {
		return nil, Refusal(CodeInvalid, "a certificate needs a name")
	}
	old, exists := t.Certificate(c.Tenant, c.Name)
	spec, restricted := c.Spec, false
	if t.level >= LevelPreconditions {
		if c.KeepFleets {
			spec = proto.CloneOf(spec)
			spec.Fleets = t.CertificateFleets(c.Tenant, c.Name)
		}
		var err *Error
		if restricted, err = t.restrictSecret(c.Tenant, c.Name, spec.Fleets); err != nil {
			return nil, err
		}
	}
	same := exists && !restricted && sameBytes(old.Spec, spec)
	forSite := t.isForSite(c, old)
	// Ordering a site's certificate again changes its index, which voids a release that is on its way.
	if same && !c.Renew && !old.ForSite {
		return unchanged(), nil
	}
	noRoom := t.writable()
	if same {
		noRoom = t.writableForTraffic()
	}
	if noRoom != nil {
		return nil, noRoom
	}
	if len(spec.GetFleets()) == 0 {
		if err := t.checkSharing(c.Tenant, c.Name); err != nil {
			return nil, err
		}
	}
	row := &fsmpb.ManagedCertificate{
		Tenant: c.Tenant, Name: c.Name, Index: t.index, At: t.stamp, By: t.by, Spec: spec, Progress: old.GetProgress(),
		ForSite: forSite, Kept: forSite && old.GetKept(),
	}
	if row.Progress != nil && (c.Renew || needsOrder(old.Spec, spec)) {
		row.Progress = proto.CloneOf(row.Progress)
		row.Progress.Sealed, row.Progress.KeyId, row.Progress.Order, row.Progress.Next = nil, "", "", 0
	}
	t.startRenewal(old, row)
	return &fsmpb.Result{Created: !exists}, nil
}

// startRenewal stores a certificate that has been ordered. old may be nil.
func (t *transition) startRenewal(old, row *fsmpb.ManagedCertificate) {
	t.storeCertificate(old, row)
	t.setStoppedRenewal(row.Tenant, row.Name, nil)
	t.emit(&fsmpb.Event{Tenant: row.Tenant, Data: &fsmpb.Event_CertificatePut{
		CertificatePut: &fsmpb.CertificatePut{Name: row.Name, Names: row.Spec.Names, Issuer: row.Spec.Issuer},
	}})
}

// restrictSecret sets the fleets of a secret, if it exists, and reports whether they changed.
func (t *transition) restrictSecret(tenant, name string, fleets []string) (bool, *Error) {
	x, ok := t.Secret(tenant, name)
	if !ok || slices.Equal(x.Fleets, fleets) {
		return false, nil
	}
	_, err := t.putSecret(&fsmpb.PutSecret{
		Tenant: tenant, Name: name, Sealed: x.Sealed, KeyId: x.KeyId, Hash: x.Hash, Info: x.Info, Fleets: fleets,
	})
	return true, err
}

// keepRestriction copies the fleets of a secret that is about to be deleted to its managed
// certificate, so that the replacement is not available to more fleets.
func (t *transition) keepRestriction(tenant, name string) {
	old, ok := t.Certificate(tenant, name)
	if !ok || t.level < LevelPreconditions {
		return
	}
	row := proto.CloneOf(old)
	row.Spec.Fleets = t.CertificateFleets(tenant, name)
	t.storeCertificate(old, row)
}

// needsOrder reports whether the certificate that the authority has issued, or is about to, does not fit any more.
func needsOrder(old, now *fsmpb.CertificateSpec) bool {
	return !slices.Equal(old.GetNames(), now.GetNames()) || old.GetIssuer() != now.GetIssuer() || old.GetProfile() != now.GetProfile()
}

func (t *transition) storeCertificate(old, row *fsmpb.ManagedCertificate) {
	t.replaceRow(row.Tenant, certificateBytes(old), certificateBytes(row))
	t.certificates = t.certificates.Insert(key(row.Tenant, row.Name), row)
}

func (t *transition) deleteCertificate(c *fsmpb.DeleteCertificate) (*fsmpb.Result, *Error) {
	if err := t.needTenant(c.GetTenant()); err != nil {
		return nil, err
	}
	old, ok := t.Certificate(c.Tenant, c.Name)
	forgetsRelease := !ok && c.ReleasedBy == "" && t.ReleasedSpec(c.Tenant, c.Name) != nil
	if !ok && !forgetsRelease {
		return nil, Refusal(CodeCertificateNotFound, "tenant %q has no certificate %q that is renewed", c.Tenant, c.Name)
	}
	if err := t.writable(); err != nil {
		return nil, err
	}
	switch {
	case forgetsRelease: // or using the secret would resume the renewal
		t.setStoppedRenewal(c.Tenant, c.Name, nil)
		t.emitCertificateDeleted(c.Tenant, c.Name)
	case c.ReleasedBy == "" || t.level < LevelProbes:
		t.dropCertificate(old)
	case t.level >= LevelSiteVersions && t.SecretsInService(c.Tenant, []string{c.Name})[c.Name]:
		row := proto.CloneOf(old)
		row.ForSite, row.Kept = true, false
		t.startRenewal(old, row)
	default:
		t.releaseCertificate(old, c.ReleasedBy)
	}
	return &fsmpb.Result{}, nil
}

func (t *transition) dropCertificate(row *fsmpb.ManagedCertificate) {
	t.replaceRow(row.Tenant, certificateBytes(row), 0)
	t.certificates = t.certificates.Delete(key(row.Tenant, row.Name))
	t.emitCertificateDeleted(row.Tenant, row.Name)
}

func (t *transition) emitCertificateDeleted(tenant, name string) {
	t.emit(&fsmpb.Event{Tenant: tenant, Data: &fsmpb.Event_CertificateDeleted{
		CertificateDeleted: &fsmpb.CertificateDeleted{Name: name},
	}})
}

// isStale reports whether the issuer or the secret has changed since the leader read them.
func (t *transition) isStale(c *fsmpb.RecordCertificate, row *fsmpb.ManagedCertificate) bool {
	issuer, _ := t.Issuer(row.Tenant, row.GetSpec().GetIssuer())
	secret, _ := t.Secret(row.Tenant, row.Name)
	return c.IssuerIndex != 0 && c.IssuerIndex != issuer.GetIndex() ||
		c.Secret != nil && c.SecretVersion != secret.GetVersion()
}

// recordCertificate stores the leader's progress, and the issued certificate if there is one. It
// works while the archive is behind. The result is unchanged only if the work is no longer wanted.
func (t *transition) recordCertificate(c *fsmpb.RecordCertificate) (*fsmpb.Result, *Error) {
	old, ok := t.Certificate(c.GetTenant(), c.GetName())
	if !ok || old.Index != c.Index || t.level >= LevelPreconditions && t.isStale(c, old) {
		return unchanged(), nil
	}
	row := proto.CloneOf(old)
	row.Progress = c.Progress
	if c.Secret != nil && t.level >= LevelPreconditions {
		secret := proto.CloneOf(c.Secret)
		secret.Tenant, secret.Name, secret.Fleets = c.Tenant, c.Name, t.CertificateFleets(c.Tenant, c.Name)
		if _, err := t.putSecret(secret); err != nil {
			return nil, err
		}
	}
	t.storeCertificate(old, row)
	t.emitProgress(old, row, c.Secret)
	return &fsmpb.Result{}, nil
}
