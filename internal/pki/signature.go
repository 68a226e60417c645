package pki

import (
	"bytes"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"math/big"
)

// Revocations name a certificate or token by a hash that includes its signature. Anyone can rewrite
// a signature so that it still verifies, so a check for revocation must consider each valid form.

// MirrorECDSA returns the other value of s with which the signature (r, s) verifies. It assumes the
// smallest curve that has room for both numbers, which is wrong for one signature in 2^64, and
// returns s if there is none.
func MirrorECDSA(r, s *big.Int) *big.Int {
	for _, curve := range []elliptic.Curve{elliptic.P224(), elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		if n := curve.Params().N; r.Cmp(n) < 0 && s.Cmp(n) < 0 {
			return new(big.Int).Sub(n, s)
		}
	}
	return s
}

// MirrorCertificate returns the other DER encoding of a verified certificate, or its own if it has
// only one. It fails for the encodings that crypto/x509 merely tolerates, such as data after the
// signature, because their number is unlimited.
func MirrorCertificate(c *x509.Certificate) ([]byte, error) {
	var outer struct {
		Content, Algorithm asn1.RawValue
		Signature          asn1.BitString
	}
	if _, err := asn1.Unmarshal(c.Raw, &outer); err != nil {
		return nil, err
	}
	encode := func(signature []byte) ([]byte, error) {
		outer.Signature = asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}
		return asn1.Marshal(outer)
	}
	if canonical, err := encode(c.Signature); err != nil || !bytes.Equal(canonical, c.Raw) {
		return nil, errors.New("the certificate's encoding was altered after it was signed")
	}
	if a := c.SignatureAlgorithm; a != x509.ECDSAWithSHA256 && a != x509.ECDSAWithSHA384 && a != x509.ECDSAWithSHA512 {
		return c.Raw, nil
	}
	var pair struct{ R, S *big.Int }
	if _, err := asn1.Unmarshal(c.Signature, &pair); err != nil {
		return nil, err
	}
	pair.S = MirrorECDSA(pair.R, pair.S)
	signature, err := asn1.Marshal(pair)
	if err != nil {
		return nil, err
	}
	return encode(signature)
}
