package site

import (
	"regexp"
	"strings"
)

var (
	credentialName  = regexp.MustCompile(`(?i)^cookie$|(authorization|token|secret|password|(api|access|auth|secret)[-_]?key)$`)
	credentialValue = regexp.MustCompile(`(?i)^bearer +[-\w.~+/]+=*$`)
	// substitution matches a value that Envoy takes from the request or from its environment.
	substitution = regexp.MustCompile(`^(\w+ )?%[A-Z_]+(\(.*\))?%$`)
)

// IsCredentialHeader reports whether a configured header seems to contain a token or a password.
func IsCredentialHeader(name, value string) bool {
	value = strings.TrimSpace(value)
	if value == "" || substitution.MatchString(value) {
		return false
	}
	return credentialName.MatchString(name) || credentialValue.MatchString(value)
}
