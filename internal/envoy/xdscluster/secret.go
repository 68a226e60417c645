package xdscluster

import (
	"fmt"
	"strings"
)

// maxNamedSecrets is the number of secrets that the text of a rejection names. The rest are only counted.
const maxNamedSecrets = 10

// severalSecrets starts the list of names in the text of a rejection.
const severalSecrets = " (secrets "

// NameRejectedSecrets returns the text that a node appends to a proxy's error once it has found the
// secrets that cause it.
func NameRejectedSecrets(names []string) string {
	switch more := len(names) - maxNamedSecrets; {
	case len(names) == 1:
		return " (secret " + names[0] + ")"
	case more > 0:
		return fmt.Sprintf("%s%s and %d more)", severalSecrets, strings.Join(names[:maxNamedSecrets], ", "), more)
	}
	return severalSecrets + strings.Join(names, ", ") + ")"
}

// RejectsEachSecret reports whether every secret of a stored rejection is known to be at fault. Otherwise
// the rejection lists the whole response. Its format has no field for this.
func RejectsEachSecret(detail string, names []string) bool {
	return len(names) == 1 || strings.Contains(detail, severalSecrets)
}
