// Package jwks finds the public keys of an identity provider in its JSON Web Key Set (RFC 7517).
//
// One unusable key never affects the others. Only a valid set withdraws keys, so they survive an
// outage of the provider. One goroutine runs Remote.Run; any goroutine may look up keys.
package jwks

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"
)

var (
	// ErrUnknownKey means that no key has the ID that a token names.
	ErrUnknownKey = errors.New("its signing key is unknown; if the identity provider has just changed keys, " +
		"try again in ten seconds")
	// ErrNoKeys means that a JSON document is no key set. An empty list of keys is one.
	ErrNoKeys = errors.New(`the document has no list of "keys"`)
	// errUnsupported marks a key that is well-formed, but not for the signatures that a node verifies.
	errUnsupported = errors.New("not a supported signing key")
)

// Set is an immutable set of signing keys. The zero value is empty.
type Set struct {
	keys    []key
	dropped []droppedKey
}

// key is a public key for signatures. Without an algorithm, it serves all that fit its type.
type key struct {
	id, algorithm string
	public        jwt.VerificationKey
}

// droppedKey is an entry of a set that cannot verify tokens.
type droppedKey struct {
	id     string
	digest [sha256.Size]byte
	reason error
}

// members are those parts of a key that matter. The certificates and their thumbprints (x5c, x5t and
// so on) only repeat the key, and some providers get them wrong.
type members struct {
	ID         string   `json:"kid"`
	Type       string   `json:"kty"`
	Use        string   `json:"use"`
	Operations []string `json:"key_ops"`
	Algorithm  string   `json:"alg"`
	Curve      string   `json:"crv"`
	X          string   `json:"x"`
	Y          string   `json:"y"`
	N          string   `json:"n"`
	E          string   `json:"e"`
}

// Parse reads a key set, and drops the keys that cannot verify tokens. A set with a malformed key and no
// usable one is an error, because the provider cannot have meant it.
func Parse(raw []byte) (*Set, error) {
	var document struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(raw, &document); err != nil {
		return nil, fmt.Errorf("decode the key set: %w", err)
	}
	if document.Keys == nil {
		return nil, ErrNoKeys
	}
	s := &Set{}
	var malformed error
	for _, entry := range document.Keys {
		k, err := parseKey(entry)
		if err == nil {
			s.keys = append(s.keys, k)
			continue
		}
		s.dropped = append(s.dropped, droppedKey{id: k.id, digest: sha256.Sum256(entry), reason: err})
		if !errors.Is(err, errUnsupported) {
			malformed = fmt.Errorf("the set has no usable key, and the key %.100q is malformed: %w", k.id, err)
		}
	}
	if len(s.keys) == 0 && malformed != nil {
		return nil, malformed
	}
	return s, nil
}

// parseKey returns the key's ID even with an error.
func parseKey(entry []byte) (key, error) {
	var m members
	err := json.Unmarshal(entry, &m)
	k := key{id: m.ID, algorithm: m.Algorithm}
	// The JWK of a private key may list only "sign".
	isForSignatures := len(m.Operations) == 0 || slices.Contains(m.Operations, "verify") || slices.Contains(m.Operations, "sign")
	switch {
	case err != nil:
		return k, err
	case m.Use != "" && m.Use != "sig":
		return k, fmt.Errorf("%w: its use is %.40q", errUnsupported, m.Use)
	case !isForSignatures:
		return k, fmt.Errorf("%w: its key_ops lack verify", errUnsupported)
	case m.Type == "oct":
		return k, fmt.Errorf("%w: it is symmetric", errUnsupported)
	case m.Type != "" && !slices.Contains([]string{"RSA", "EC", "OKP"}, m.Type):
		return k, fmt.Errorf("%w: its type is %.40q", errUnsupported, m.Type)
	}
	material := jwkset.JWKMarshal{KTY: jwkset.Kty(m.Type), CRV: jwkset.Crv(m.Curve), X: m.X, Y: m.Y, N: m.N, E: m.E}
	parsed, err := jwkset.NewJWKFromMarshal(material, jwkset.JWKReadOptions{})
	if errors.Is(err, jwkset.ErrUnsupportedKey) && m.Type != "" {
		return k, fmt.Errorf("%w: %w", errUnsupported, err)
	}
	if err != nil {
		return k, err
	}
	switch public := parsed.Key().(type) {
	case *rsa.PublicKey, *ecdsa.PublicKey, ed25519.PublicKey:
		k.public = public
		return k, nil
	}
	return k, fmt.Errorf("%w: its curve is %s", errUnsupported, m.Curve)
}

// LogDropped logs the keys that were dropped from s, except those that were also dropped from previous.
func (s *Set) LogDropped(log *slog.Logger, previous *Set) {
	logged := map[[sha256.Size]byte]bool{}
	for _, k := range previous.dropped {
		logged[k.digest] = true
	}
	for _, k := range s.dropped {
		if !logged[k.digest] {
			log.Warn("ignoring one of the identity provider's keys", "kid", k.id, "reason", k.reason)
			logged[k.digest] = true
		}
	}
}

// Key is a [jwt.Keyfunc]. It returns all keys that fit a token's header: IDs need not be unique, and a
// token need not name one.
func (s *Set) Key(token *jwt.Token) (any, error) {
	id, hasID := token.Header["kid"]
	var found jwt.VerificationKeySet
	reason := ErrUnknownKey
	for _, k := range s.keys {
		switch {
		case hasID && id != k.id:
		case k.algorithm != "" && token.Header["alg"] != k.algorithm:
			reason = fmt.Errorf("its signing key is only for the algorithm %.40s", k.algorithm)
		default:
			found.Keys = append(found.Keys, k.public)
		}
	}
	if len(found.Keys) == 0 {
		return nil, reason
	}
	return found, nil
}
