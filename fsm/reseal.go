package fsm

import (
	"bytes"
	"crypto/sha256"
	"iter"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Ciphertext is one encrypted value in the state.
type Ciphertext struct {
	// Tenant and Name are the names under which the value is encrypted.
	Tenant, Name string
	// Kind says what the value is, such as "secret" or "ACME account key".
	Kind   string
	KeyID  string
	Sealed []byte
}

// PreviousSecret is the Kind of a Ciphertext that only a rollback needs.
const PreviousSecret = "previous version of a secret"

// sealedPart is a message that holds a ciphertext.
type sealedPart interface {
	GetKeyId() string
	GetSealed() []byte
}

// Ciphertexts yields every encrypted value, tenant by tenant. A new kind must be added here and in
// replaceCiphertext, or a key rotation would make it unreadable.
func (s *State) Ciphertexts() iter.Seq[Ciphertext] {
	return func(yield func(Ciphertext) bool) {
		for t := range values(s.tenants, nil, "") {
			if !s.ciphertextsOf(t.Name, yield) {
				return
			}
		}
	}
}

func (s *State) ciphertextsOf(tenant string, yield func(Ciphertext) bool) bool {
	next := func(kind, name string, p sealedPart) bool {
		return len(p.GetSealed()) == 0 || yield(Ciphertext{tenant, name, kind, p.GetKeyId(), p.GetSealed()})
	}
	for x := range s.SecretsOf(tenant, "") {
		if !next("secret", x.Name, x) {
			return false
		}
	}
	for p := range values(s.past.rows, prefix(tenant, "secret"), "") {
		if !next(PreviousSecret, p.Secret.Name, p.Secret) {
			return false
		}
	}
	for i := range s.Issuers(tenant, "") {
		kind := "external account key"
		if i.Spec.GetLocal() != nil {
			kind = "key of a local CA"
		}
		if !next(kind, SealedIssuer(i.Name), i.Spec) || !next("DNS password", SealedDNS(i.Name), i.Spec.GetDns()) {
			return false
		}
	}
	for c := range s.Certificates(tenant, "") {
		if !next("key of a certificate order", SealedOrder(c.Name), c.Progress) {
			return false
		}
	}
	account, _ := s.Account(tenant)
	return next("ACME account key", SealedAccount, account)
}

// reseal replaces ciphertexts and nothing else. Hashes, versions and indexes stay, so that proxies
// receive nothing and running orders remain valid. It needs no room in the outbox: a key that may be
// stolen must not stay in use because the archive is down.
func (t *transition) reseal(c *fsmpb.Reseal) (*fsmpb.Result, *Error) {
	if err := t.needTenant(c.GetTenant()); err != nil {
		return nil, err
	}
	count := uint32(0)
	for _, item := range c.Items {
		count += t.replaceCiphertext(c.Tenant, c.KeyId, item)
	}
	if count == 0 {
		return unchanged(), nil
	}
	t.emit(&fsmpb.Event{Tenant: c.Tenant, Data: &fsmpb.Event_SecretsResealed{
		SecretsResealed: &fsmpb.SecretsResealed{KeyId: c.KeyId, Count: count},
	}})
	return &fsmpb.Result{}, nil
}

// replaceCiphertext replaces the copies of one ciphertext, and returns their number.
func (t *transition) replaceCiphertext(tenant, keyID string, item *fsmpb.Reseal_Item) (count uint32) {
	// Equal lengths keep the quotas correct without counting again.
	replaces := func(old sealedPart) bool {
		if len(item.Sealed) == 0 || len(old.GetSealed()) != len(item.Sealed) || len(old.GetKeyId()) != len(keyID) {
			return false
		}
		sum := sha256.Sum256(old.GetSealed())
		if !bytes.Equal(sum[:], item.Replaces) {
			return false
		}
		count++
		return true
	}
	if x, _ := t.Secret(tenant, item.Name); replaces(x) {
		x = proto.CloneOf(x)
		x.Sealed, x.KeyId = item.Sealed, keyID
		t.secrets = t.secrets.Insert(key(tenant, x.Name), x)
	}
	for _, p := range t.past.of(secretPrefix(tenant, item.Name)) {
		if replaces(p.Secret) {
			p = proto.CloneOf(p)
			p.Secret.Sealed, p.Secret.KeyId = item.Sealed, keyID
			t.past.insert(p)
		}
	}
	_, owner, _ := strings.Cut(item.Name, "/")
	issuer, _ := t.Issuer(tenant, owner)
	certificate, _ := t.Certificate(tenant, owner)
	account, _ := t.Account(tenant)
	switch {
	case item.Name == SealedAccount && replaces(account):
		account = proto.CloneOf(account)
		account.Sealed, account.KeyId = item.Sealed, keyID
		t.accounts = t.accounts.Insert(key(tenant), account)
	case item.Name == SealedIssuer(owner) && replaces(issuer.GetSpec()):
		issuer = proto.CloneOf(issuer)
		issuer.Spec.Sealed, issuer.Spec.KeyId = item.Sealed, keyID
		t.issuers = t.issuers.Insert(key(tenant, owner), issuer)
	case item.Name == SealedDNS(owner) && replaces(issuer.GetSpec().GetDns()):
		issuer = proto.CloneOf(issuer)
		issuer.Spec.Dns.Sealed, issuer.Spec.Dns.KeyId = item.Sealed, keyID
		t.issuers = t.issuers.Insert(key(tenant, owner), issuer)
	case item.Name == SealedOrder(owner) && replaces(certificate.GetProgress()):
		certificate = proto.CloneOf(certificate)
		certificate.Progress.Sealed, certificate.Progress.KeyId = item.Sealed, keyID
		t.certificates = t.certificates.Insert(key(tenant, owner), certificate)
	}
	return count
}
