package rest

import (
	"fmt"
	"regexp"
	"unicode"
	"unicode/utf8"
)

// MaxNameBytes is the length of a resource, service, secret or proxy name. A longer name gets
// invalid_name.
const MaxNameBytes = 1024

// strictName is the pattern for tenant and fleet names (up to 63 characters). Any other name gets
// invalid_name.
var strictName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9._]{0,61}[a-z0-9])?$`)

// CheckStrictName returns why a text is not a valid name for a tenant or fleet, or "" if it is.
func CheckStrictName(name string) string {
	if strictName.MatchString(name) {
		return ""
	}
	return fmt.Sprintf("%q must consist of 1 to 63 lowercase letters, digits, '-', '.' or '_', and must start and end with a letter or digit", name)
}

// CheckName returns why a text is not a valid name for a resource, service or proxy, or "" if it
// is.
func CheckName(name string) string {
	switch {
	case name == "":
		return "a name is required"
	case len(name) > MaxNameBytes:
		return fmt.Sprintf("the name must be at most %d bytes long, not %d", MaxNameBytes, len(name))
	case !utf8.ValidString(name):
		return "the name must be valid UTF-8"
	}
	for _, r := range name {
		if !unicode.IsPrint(r) {
			return fmt.Sprintf("%q contains a non-printable character", name)
		}
	}
	return ""
}

// TokenNamePattern matches the names of API tokens and join tokens. A token contains its name.
var TokenNamePattern = regexp.MustCompile(`^[A-Za-z0-9]([-A-Za-z0-9._]{0,61}[A-Za-z0-9])?$`)

// IsPrintableASCII reports whether a text consists only of spaces and printable ASCII characters.
func IsPrintableASCII(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}
