// Package systemca names the file in which proxies find the system's certificate authorities, and says
// what to do on a machine that lacks it. It has no state.
package systemca

import (
	"io/fs"
	"strings"
)

// File is the CA bundle on Debian, Ubuntu and Alpine, and in Envoy's images. Envoy cannot find the
// system's bundle by itself, and all proxies of a fleet get the same configuration.
const File = "/etc/ssl/certs/ca-certificates.crt"

// The bundles of other systems.
const (
	redHatFile    = "/etc/pki/tls/certs/ca-bundle.crt"
	extractedFile = "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem" // Fedora
	suseFile      = "/etc/ssl/ca-bundle.pem"
)

// ExplainRejection adds the remedy to an error of Envoy that says that [File] is missing. The remedy
// follows the first mention, because the error repeats for each cluster and may be truncated.
func ExplainRejection(text string) string {
	const missing = "Invalid path: " + File
	const remedy = " (on the proxy's machine, install ca-certificates or link the system's CA bundle, as in " +
		`"sudo ln -s ` + redHatFile + " " + File + `"; or give the site a backend-ca)`
	return strings.Replace(text, missing, missing+remedy, 1)
}

// Check returns a warning if a machine's root file system lacks [File], or else "".
func Check(root fs.FS) string {
	exists := func(path string) bool {
		_, err := fs.Stat(root, strings.TrimPrefix(path, "/"))
		return err == nil
	}
	if exists(File) {
		return ""
	}
	const problem = File + " is missing, so Envoy will reject https:// backends that rely on the system's CAs; "
	for _, bundle := range []string{redHatFile, extractedFile, suseFile} {
		if exists(bundle) {
			return problem + "run: sudo ln -sf " + bundle + " " + File
		}
	}
	return problem + "install the package ca-certificates, or link the system's CA bundle to that path"
}
