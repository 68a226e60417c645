// Package keyring encrypts secrets and signs backups with the keys of a node. It is the public name
// of internal/keys/keyring.
package keyring

import "github.com/org/envoy-control-plane/internal/keys/keyring"

// KeyBytes is the length of a key.
const KeyBytes = keyring.KeyBytes

// Ring holds the keys of a node: the first one encrypts and signs, all decrypt and verify.
type Ring = keyring.Ring

// Errors that Ring.Open wraps.
var (
	ErrUnknownKey = keyring.ErrUnknownKey
	ErrDamaged    = keyring.ErrDamaged
)

// Parse reads keys, one per line: 32 bytes in base64. It skips empty lines and lines that begin
// with #. The error names every invalid line.
func Parse(text []byte) (*Ring, error) { return keyring.Parse(text) }
