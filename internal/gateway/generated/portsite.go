package generated

import "strings"

// portHostPrefix starts the names of the virtual hosts of a site that is named :PORT. Their domain "*"
// would not tell two such sites apart. Other hosts are named after a hostname, whose dots may have
// become underscores, and no hostname starts with a dot.
const portHostPrefix = "_port_"

// PortHost returns the name of the virtual hosts of the site :PORT.
func PortHost(port string) string { return portHostPrefix + port }

// PortSite returns the site :PORT that a generated virtual host belongs to, or "".
func PortSite(virtualHost string) string {
	if port, found := strings.CutPrefix(virtualHost, portHostPrefix); found {
		return ":" + port
	}
	return ""
}
