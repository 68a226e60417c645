// Package apitoken defines the format of the tokens that the cluster issues, and the texts by which
// users refer to a token. It has no state.
//
// A token's value is "ecp_<name>_<secret>". The cluster stores only the hash of the secret. The secret is
// random, so it needs neither a salt nor a slow hash.
package apitoken

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

const (
	// Prefix starts the value of every cluster-issued token.
	Prefix = "ecp_"
	// JoinPrefix starts the value of an agent's join token, which is revoked by another command.
	JoinPrefix = "ecpjoin1."

	credentialPrefix = "token:"
	secretBytes      = 32
	// secretLength is the length of the secret in unpadded base64.
	secretLength = (secretBytes*8 + 5) / 6
)

// Value is a cluster-issued token, including its secret.
type Value struct {
	Name   string
	secret [secretBytes]byte
}

// New returns a token with a new secret.
func New(name string) Value {
	v := Value{Name: name}
	_, _ = rand.Read(v.secret[:]) // never fails
	return v
}

// Parse reads a bearer token. It checks only the format.
func Parse(text string) (Value, bool) {
	rest, hasPrefix := strings.CutPrefix(text, Prefix)
	start := len(rest) - secretLength
	if !hasPrefix || start < 2 || rest[start-1] != '_' {
		return Value{}, false
	}
	secret, err := base64.RawURLEncoding.DecodeString(rest[start:])
	if err != nil || len(secret) != secretBytes {
		return Value{}, false
	}
	return Value{Name: rest[:start-1], secret: [secretBytes]byte(secret)}, true
}

// Text returns the bearer token. Parse accepts several spellings of its last character, and this is the
// one that the cluster issues.
func (v Value) Text() string {
	return Prefix + v.Name + "_" + base64.RawURLEncoding.EncodeToString(v.secret[:])
}

// NameMayContainSecret reports whether the name is unsafe to record. If a token was pasted twice, or
// with other text, Parse takes its secret for a part of the name.
func (v Value) NameMayContainSecret() bool {
	_, rest, _ := strings.Cut(v.Name, "_")
	return len(rest) >= secretLength
}

// Hash returns the hash that the cluster stores.
func (v Value) Hash() []byte {
	sum := sha256.Sum256(v.secret[:])
	return sum[:]
}

// Credential returns the ID of a cluster-issued token in the audit log.
func Credential(name string) string { return credentialPrefix + name }

// SignedCredential returns the ID of a signed token without a jti claim, from the token's SHA-256.
func SignedCredential(sum [sha256.Size]byte) string {
	return wire.SignedToken + hex.EncodeToString(sum[:8])
}
