package traffic

import "strings"

// SiteName returns the site name for a virtual host's domain or a request's host: in lower case and
// without a port. The list of sites and the request log are joined by this name.
func SiteName(host string) string {
	if i := strings.LastIndexByte(host, ':'); i > strings.LastIndexByte(host, ']') {
		host = host[:i]
	}
	return strings.ToLower(host)
}
