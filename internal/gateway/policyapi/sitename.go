package policyapi

import (
	"crypto/sha256"
	"encoding/hex"
)

// PortSitePrefix starts the label of a site that is named :PORT. No hostname has an underscore.
const PortSitePrefix = "port_"

// AliasInfix is part of each result of [AliasListener].
const AliasInfix = "-alias-"

// AliasListener returns the name of the listener that serves an alias of a site as the site's
// listener main, which is http or https, serves the main name.
func AliasListener(main, hostname string) string {
	sum := sha256.Sum256([]byte(hostname))
	return main + AliasInfix + hex.EncodeToString(sum[:4])
}
