package apitoken

import (
	"encoding/base64"
	"encoding/json"
	"regexp"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// The cluster has no list of signed tokens, so it accepts the revocation of any text. The checks in
// this file find the texts that were copied wrongly, whose revocation would leave the token valid.
var (
	// signedValue matches exactly one signed token.
	signedValue = regexp.MustCompile(`^eyJ[\w-]*\.[\w-]*\.[\w-]*$`)
	// signedPart matches the header and claims of a signed token within any text.
	signedPart = regexp.MustCompile(`eyJ[\w-]{10,}\.[\w-]{20,}`)
	// signedCredential matches the result of SignedCredential, which may follow the token's
	// subject.
	signedCredential = regexp.MustCompile(`(^| )` + wire.SignedToken + `[0-9a-f]{16}$`)
)

// maxNameLength is the length of the longest name of a cluster-issued token.
const maxNameLength = 63

// mayContainSigned reports whether a text contains a signed token, and is too long for a token's
// name.
func mayContainSigned(text string) bool {
	return len(text) > maxNameLength && signedPart.MatchString(text)
}

// IsSignedCredential reports whether a text is the ID of a signed token without a jti claim, as the
// audit log shows it.
func IsSignedCredential(text string) bool { return signedCredential.MatchString(text) }

// hasWrongLength reports whether the signature of a text that matches signedValue is too short or
// too long for its algorithm. An RSA key can have any size, so this is only evidence.
func hasWrongLength(value string) bool {
	parts := strings.Split(value, ".")
	var header struct{ Alg string }
	raw, err := base64.RawURLEncoding.DecodeString(parts[0])
	if err != nil || json.Unmarshal(raw, &header) != nil {
		return false
	}
	signature, err := base64.RawURLEncoding.DecodeString(parts[2])
	if err != nil {
		return true
	}
	switch size := len(signature); header.Alg {
	case "HS256":
		return size != 32
	case "ES256", "EdDSA":
		return size != 64
	case "ES384":
		return size != 96
	case "ES512":
		return size != 132
	case "RS256", "RS384", "RS512", "PS256", "PS384", "PS512":
		return size == 0 || size%128 != 0
	}
	return false
}
