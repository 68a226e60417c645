// Package keyring encrypts secrets before they are written to the replicated log,
// and decrypts them for proxies. It also signs backups.
//
// The API encrypts and the xDS server decrypts; no other component sees the plaintext. A Ring is
// immutable and safe for concurrent use. It logs nothing, and its errors never contain keys or
// secrets.
package keyring
