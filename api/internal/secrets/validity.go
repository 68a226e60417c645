package secrets

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Validity returns the validity period of whichever part of a secret expires first: a certificate,
// or a credential's token. It returns nil if none is known to expire. Credentials are decrypted for
// this, so that it also works for those stored by earlier versions; keys may be nil.
func Validity(keys seal.Sealer, x *fsmpb.Secret) *fsmpb.Certificate {
	if x.GetInfo().GetFor() == "" || keys == nil {
		return fsm.FirstToExpire(x)
	}
	plain, err := keys.Open(x.GetTenant(), x.GetName(), x.GetKeyId(), x.GetSealed())
	defer clear(plain)
	var c fsmpb.Credential
	if err != nil || proto.Unmarshal(plain, &c) != nil {
		return nil // the source's status reports this
	}
	return credentialValidity(&c, x.GetAt())
}

// CredentialExpiry returns when a credential expires, or nil for other secrets.
func (s *Service) CredentialExpiry(x *fsmpb.Secret) *time.Time {
	if x.GetInfo().GetFor() == "" {
		return nil
	}
	return rest.OptionalTime(Validity(s.deps.Sealer, x).GetNotAfter())
}

// credentialValidity is Validity for a decrypted credential. stored stands in for a token's missing
// issue time. Only a JWT reveals its expiry; verifying it is the registry's job.
func credentialValidity(c *fsmpb.Credential, stored int64) (first *fsmpb.Certificate) {
	var claims jwt.RegisteredClaims
	if _, _, err := jwt.NewParser().ParseUnverified(c.GetToken(), &claims); err == nil && claims.ExpiresAt != nil {
		first = earlier(nil, cmp.Or(claims.IssuedAt, jwt.NewNumericDate(time.Unix(0, stored))).Time, claims.ExpiresAt.Time)
	}
	return EarliestExpiry(first, c.GetCert())
}

// earlier returns whichever of two validity periods ends first. The first one may be nil.
func earlier(first *fsmpb.Certificate, from, until time.Time) *fsmpb.Certificate {
	// Nanoseconds overflow in 2262, and "never" is often written as the year 9999.
	if until.Year() < 2200 && (first == nil || until.UnixNano() < first.NotAfter) {
		return &fsmpb.Certificate{NotBefore: from.UnixNano(), NotAfter: until.UnixNano()}
	}
	return first
}

// EarliestExpiry returns the validity period that ends first, among a known one, which may be nil, and those
// of PEM certificates.
func EarliestExpiry(first *fsmpb.Certificate, text string) *fsmpb.Certificate {
	for block, tail := pem.Decode([]byte(text)); block != nil; block, tail = pem.Decode(tail) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			first = earlier(first, cert.NotBefore, cert.NotAfter)
		}
	}
	return first
}
