package testkit

import (
	"bytes"
	"crypto/sha256"
)

// Signer is a key for signing backups in tests. Equal strings are the same key.
type Signer string

// Sign implements fsm.Signer.
func (s Signer) Sign(sum [sha256.Size]byte) []byte {
	signature := sha256.Sum256(append([]byte(s), sum[:]...))
	return signature[:]
}

// Signed implements fsm.Signer.
func (s Signer) Signed(sum [sha256.Size]byte, signature []byte) bool {
	return bytes.Equal(s.Sign(sum), signature)
}
