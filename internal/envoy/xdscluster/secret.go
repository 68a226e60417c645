package xdscluster

import (
	"fmt"
	"strings"
)

// maxNamedSecrets is the number of secrets that the text of a rejection names. The rest are only counted.
const maxNamedSecrets = 10

// secretsPrefix starts the list of names in the text of a rejection.
const secretsPrefix = " (secret"

// NameRejectedSecrets returns the text that a node appends to a proxy's error once it has found the
// certificates that cause it.
func NameRejectedSecrets(names []string) string {
	switch more := len(names) - maxNamedSecrets; {
	case len(names) == 1:
		return fmt.Sprintf("%s %s)", secretsPrefix, names[0])
	case more > 0:
		return fmt.Sprintf("%ss %s and %d more)", secretsPrefix, strings.Join(names[:maxNamedSecrets], ", "), more)
	}
	return fmt.Sprintf("%ss %s)", secretsPrefix, strings.Join(names, ", "))
}

// HasSecretNames reports whether the text of a stored rejection contains the result of
// [NameRejectedSecrets]. Otherwise the rejection lists a whole response, with good secrets too. No stored
// field distinguishes the two cases.
func HasSecretNames(detail string) bool { return strings.Contains(detail, secretsPrefix) }
