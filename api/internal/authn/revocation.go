package authn

import (
	"crypto/sha256"
	"encoding/base64"
	"math/big"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/apitoken"
	"github.com/org/envoy-control-plane/internal/pki"
)

// isRevoked reports whether a token is revoked by its ID, or by the fingerprint of any of its
// spellings. Each counts with and without the subject, which the audit log adds only if there is a
// display name.
func (v *verified) isRevoked(access *fsm.Access, token string) bool {
	isListed := func(id string) bool { return access.TokenRevoked(id, v.principal.ID+" "+id) }
	return v.jti != "" && isListed(v.jti) || slices.ContainsFunc(spellings(token, v.ecdsa), func(text string) bool {
		return isListed(apitoken.SignedCredential(sha256.Sum256([]byte(text))))
	})
}

// spellings returns the texts, at most 32, that anyone can derive from a verified token and that
// verify too. Base64 decoders ignore the unused bits of the last character, and an ECDSA signature has
// two forms. Accepting only one text would not do: issuers produce both forms, and a stored
// revocation may name any spelling.
func spellings(token string, ecdsa bool) (all []string) {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	start := strings.LastIndexByte(token, '.') + 1
	signature, _ := base64.RawURLEncoding.DecodeString(token[start:]) // verification has decoded it
	add := func() {
		text := base64.RawURLEncoding.EncodeToString(signature)
		last, unusedBits := len(text)-1, 6*len(text)-8*len(signature)
		for _, c := range alphabet[strings.IndexByte(alphabet, text[last]):][:1<<unusedBits] {
			all = append(all, token[:start]+text[:last]+string(c))
		}
	}
	add()
	if ecdsa {
		r, s := signature[:len(signature)/2], signature[len(signature)/2:]
		if other := pki.MirrorECDSA(new(big.Int).SetBytes(r), new(big.Int).SetBytes(s)); other.BitLen() <= 8*len(s) {
			other.FillBytes(s)
			add()
		}
	}
	return all
}
