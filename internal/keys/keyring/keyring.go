package keyring

import (
	"bufio"
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
)

// KeyBytes is the length of a key.
const KeyBytes = 32

// digestBytes is the length of a Digest, the same as of all content hashes.
const digestBytes = 16

// Ring holds the keys of a node: the first one encrypts and signs, all decrypt and verify.
type Ring struct {
	keys []key
}

type key struct {
	id     string
	aead   cipher.AEAD
	digest []byte // derived key for Digest
	backup []byte // derived key for Sign
}

// Errors that Open wraps.
var (
	ErrUnknownKey = errors.New("the key is not in the keyring")
	ErrDamaged    = errors.New("the secret is corrupt, or was encrypted with a different key or under a different name")
)

// Parse reads keys, one per line: 32 bytes in base64. It skips empty lines and lines
// that begin with #. The error names every invalid line.
func Parse(text []byte) (*Ring, error) {
	r := &Ring{}
	var wrong []error
	lines := bufio.NewScanner(bytes.NewReader(text))
	for n := 1; lines.Scan(); n++ {
		line := bytes.TrimSpace(lines.Bytes())
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		k, err := parseKey(line)
		if err == nil && r.find(k.id) != nil {
			err = errors.New("duplicate of a key on an earlier line")
		}
		if err != nil {
			wrong = append(wrong, fmt.Errorf("line %d: %w", n, err))
			continue
		}
		r.keys = append(r.keys, *k)
	}
	if err := lines.Err(); err != nil {
		wrong = append(wrong, err)
	}
	if len(wrong) == 0 && len(r.keys) == 0 {
		wrong = append(wrong, fmt.Errorf("the file contains no key; a key is %d random bytes in base64", KeyBytes))
	}
	if err := errors.Join(wrong...); err != nil {
		return nil, err
	}
	return r, nil
}

func parseKey(line []byte) (*key, error) {
	secret := make([]byte, base64.StdEncoding.DecodedLen(len(line)))
	n, err := base64.StdEncoding.Decode(secret, line)
	if err != nil {
		return nil, errors.New("not base64") // the decoder's error could contain a part of the key
	}
	if n != KeyBytes {
		return nil, fmt.Errorf("the key must have %d bytes, got %d", KeyBytes, n)
	}
	return newKey(secret[:n])
}

// newKey derives a separate key for each purpose.
func newKey(secret []byte) (*key, error) {
	derive := func(purpose string, n int) ([]byte, error) {
		return hkdf.Key(sha256.New, secret, nil, "envoy-control-plane secrets v1: "+purpose, n)
	}
	sealing, err1 := derive("seal", KeyBytes)
	digest, err2 := derive("digest", sha256.Size)
	id, err3 := derive("id", 4)
	backup, err4 := derive("backup", sha256.Size)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return nil, fmt.Errorf("derive: %w", err)
	}
	block, err := aes.NewCipher(sealing)
	if err != nil {
		return nil, fmt.Errorf("cipher: %w", err)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, fmt.Errorf("cipher: %w", err)
	}
	return &key{id: hex.EncodeToString(id), aead: aead, digest: digest, backup: backup}, nil
}

// IDs returns the IDs of the keys, in order. A nil Ring has none.
func (r *Ring) IDs() (ids []string) {
	if r == nil {
		return nil
	}
	for _, k := range r.keys {
		ids = append(ids, k.id)
	}
	return ids
}

func (r *Ring) find(id string) *key {
	i := slices.IndexFunc(r.keys, func(k key) bool { return k.id == id })
	if i < 0 {
		return nil
	}
	return &r.keys[i]
}

// Seal encrypts a tenant's secret with the first key and returns that key's id. The
// result can only be opened for the same tenant and name.
func (r *Ring) Seal(tenant, name string, plain []byte) (sealed []byte, keyID string) {
	k := &r.keys[0]
	//nolint:gosec // the AEAD generates the nonce
	return k.aead.Seal(nil, nil, plain, bound(tenant, name)), k.id
}

// Open decrypts the result of Seal. Its errors wrap ErrUnknownKey or ErrDamaged.
func (r *Ring) Open(tenant, name, keyID string, sealed []byte) ([]byte, error) {
	k := r.find(keyID)
	if k == nil {
		return nil, fmt.Errorf("key %s: %w", keyID, ErrUnknownKey)
	}
	plain, err := k.aead.Open(nil, nil, sealed, bound(tenant, name))
	if err != nil {
		return nil, ErrDamaged
	}
	return plain, nil
}

// Digest returns a keyed hash of 16 bytes, which needs the first key. With a plain hash
// anyone who can read the log could guess weak passwords.
func (r *Ring) Digest(parts ...[]byte) []byte {
	mac := hmac.New(sha256.New, r.keys[0].digest)
	for _, p := range parts {
		mac.Write(binary.BigEndian.AppendUint64(nil, uint64(len(p))))
		mac.Write(p)
	}
	return mac.Sum(nil)[:digestBytes]
}

// Sign implements fsm.Signer.
func (r *Ring) Sign(sum [sha256.Size]byte) []byte { return r.keys[0].sign(sum) }

// Signed implements fsm.Signer.
func (r *Ring) Signed(sum [sha256.Size]byte, signature []byte) bool {
	return slices.ContainsFunc(r.keys, func(k key) bool { return hmac.Equal(k.sign(sum), signature) })
}

func (k *key) sign(sum [sha256.Size]byte) []byte {
	mac := hmac.New(sha256.New, k.backup)
	mac.Write(sum[:])
	return mac.Sum(nil)
}

// bound returns the associated data of a secret. The lengths distinguish ("a", "bc")
// from ("ab", "c").
func bound(tenant, name string) []byte {
	b := []byte("secret v1")
	for _, part := range []string{tenant, name} {
		b = binary.BigEndian.AppendUint64(b, uint64(len(part)))
		b = append(b, part...)
	}
	return b
}
