// Package seal encrypts and compares secrets for the subjects that write them. A node without a
// secrets key has a nil Sealer.
package seal

import (
	"bytes"
	"encoding/json"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Sealer has the methods of api.Sealer.
type Sealer interface {
	Seal(tenant, name string, plain []byte) (sealed []byte, keyID string)
	Open(tenant, name, keyID string, sealed []byte) ([]byte, error)
	Digest(parts ...[]byte) []byte
}

// Require returns a handler that rejects every request if sealer is nil.
func Require(sealer Sealer, handler rest.Handler) rest.Handler {
	if sealer != nil {
		return handler
	}
	return func(*rest.Call) (*rest.Response, error) { return nil, DisabledError() }
}

// DisabledError returns the error for a request that needs a Sealer on a node without a key.
func DisabledError() error {
	return problem.New(wire.CodeSecretsDisabled, "secrets are disabled because this control plane node has no encryption key; see --secrets-key-file")
}

// Secret returns the command that stores a secret, with its content encrypted. It clears the plain content.
func Secret(sealer Sealer, tenant, name string, plain []byte) *fsmpb.PutSecret {
	command := &fsmpb.PutSecret{Tenant: tenant, Name: name, Hash: sealer.Digest([]byte(tenant), []byte(name), plain)}
	command.Sealed, command.KeyId = sealer.Seal(tenant, name, plain)
	clear(plain)
	return command
}

// SameValue compares two versions of a secret. Hashes depend on the key that was current when a version
// was stored, and resealing keeps them, so different hashes prove nothing.
func SameValue(sealer Sealer, a, b *fsmpb.Secret) bool {
	if same := bytes.Equal(a.GetHash(), b.GetHash()); same || sealer == nil {
		return same
	}
	first, err1 := sealer.Open(a.GetTenant(), a.GetName(), a.GetKeyId(), a.GetSealed())
	second, err2 := sealer.Open(b.GetTenant(), b.GetName(), b.GetKeyId(), b.GetSealed())
	defer clear(first)
	defer clear(second)
	return err1 == nil && err2 == nil && bytes.Equal(first, second)
}

// BodyDigest returns the keyed digest of a body, as JSON. It stands for a body with a secret in the
// hash of the Idempotency-Key: a plain hash in the state would let somebody guess a weak password.
func BodyDigest(sealer Sealer, raw []byte) ([]byte, error) {
	body, err := decode.Canonical(raw)
	if err != nil {
		return nil, err
	}
	return json.Marshal(sealer.Digest(body))
}
