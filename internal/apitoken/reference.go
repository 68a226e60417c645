package apitoken

import (
	"crypto/sha256"
	"strings"
)

// Form is the way in which a text refers to a token.
type Form int

const (
	// Plain is the name of a cluster-issued token, or the jti claim of a signed one.
	Plain Form = iota
	// Issued is the value or the credential ID of a cluster-issued token.
	Issued
	// Signed is the value of a signed token.
	Signed
	// Join is the value of a join token.
	Join
	// Garbled contains the start of a token's value, but is none. It may still be a name.
	Garbled
)

// Reference is a text that a user has given to revoke a token.
type Reference struct {
	Form Form
	// ID is the name of an Issued token, the credential ID of a Signed one, and otherwise the text. For
	// the forms Join and Garbled, it may contain a secret, and must be neither stored nor shown.
	ID string
	// Hash is set if the text was the value of a cluster-issued token.
	Hash []byte
	// WrongLength is set if the signature of a Signed token has probably been cut or extended.
	WrongLength bool
}

// ParseReference determines what a text refers to. A value may have been copied with its surroundings:
// white space, quotes, a byte order mark, or the scheme of an Authorization header.
func ParseReference(text string) Reference {
	bare := strings.Trim(text, " \t\r\n\"'\ufeff")
	if scheme, rest, found := strings.Cut(bare, " "); found && strings.EqualFold(scheme, "Bearer") {
		bare = strings.TrimSpace(rest)
	}
	if value, ok := Parse(bare); ok {
		return Reference{Form: Issued, ID: value.Name, Hash: value.Hash()}
	}
	name, isCredential := strings.CutPrefix(bare, credentialPrefix)
	switch {
	case isCredential && name != "":
		return Reference{Form: Issued, ID: name}
	case signedValue.MatchString(bare):
		return Reference{Form: Signed, ID: SignedCredential(sha256.Sum256([]byte(bare))), WrongLength: hasWrongLength(bare)}
	case strings.HasPrefix(bare, JoinPrefix), len(text) > maxNameLength && strings.Contains(text, JoinPrefix):
		return Reference{Form: Join, ID: text}
	case strings.HasPrefix(bare, Prefix) || MayContainValue(text):
		return Reference{Form: Garbled, ID: text}
	}
	return Reference{Form: Plain, ID: text}
}

// MayContainValue reports whether a text contains a signed token, or has room for a whole
// cluster-issued one after its prefix.
func MayContainValue(text string) bool {
	_, rest, found := strings.Cut(text, Prefix)
	return found && len(rest) > secretLength || mayContainSigned(text)
}
