package localnode

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// IsOwnListener reports whether only root and the caller, with or without sudo, listen on a TCP port.
// It is false if the system does not say who does.
func IsOwnListener(port int) bool {
	own := []string{"0", strconv.Itoa(os.Geteuid()), os.Getenv("SUDO_UID")}
	var owners []string
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, _ := os.ReadFile(table) // IPv6 may be disabled
		owners = append(owners, listenerOwners(string(text), port)...)
	}
	hasOthers := slices.ContainsFunc(owners, func(uid string) bool { return !slices.Contains(own, uid) })
	return len(owners) > 0 && !hasOthers
}

// listenerOwners returns the user IDs of the sockets in a table of the kernel that listen on a port.
func listenerOwners(table string, port int) (uids []string) {
	const addressColumn, stateColumn, uidColumn = 1, 3, 7
	const listening = "0A"
	suffix := fmt.Sprintf(":%04X", port)
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) <= uidColumn {
			continue
		}
		if fields[stateColumn] == listening && strings.HasSuffix(fields[addressColumn], suffix) {
			uids = append(uids, fields[uidColumn])
		}
	}
	return uids
}
