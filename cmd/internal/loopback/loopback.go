// Package loopback recognizes addresses that no other machine can reach. It does not use DNS: Debian
// resolves its own hostname to a loopback address, although other machines reach it by that name.
package loopback

import (
	"net"
	"strings"
)

// IP returns the address on which to listen for a loopback host, or "" for any other host.
func IP(host string) string {
	if ip := net.ParseIP(host); ip.IsLoopback() {
		return ip.String()
	}
	name := strings.ToLower(strings.TrimSuffix(host, "."))
	if name == "localhost" || name == "localhost.localdomain" || strings.HasSuffix(name, ".localhost") {
		return "127.0.0.1"
	}
	return ""
}

// Is reports whether a DNS name or IP address means the local machine wherever it is used.
func Is(host string) bool { return IP(host) != "" }

// Only reports whether there are addresses, as host:port, and all of them are loopback addresses.
func Only(addresses []string) bool {
	for _, address := range addresses {
		if host, _, err := net.SplitHostPort(address); err != nil || !Is(host) {
			return false
		}
	}
	return len(addresses) > 0
}
