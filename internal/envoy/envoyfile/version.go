package envoyfile

import "go/version"

// OldestSupported is the oldest Envoy release that the control plane is tested with.
const OldestSupported = "1.36"

// ValidVersion reports whether text is an Envoy version, such as "1.40", "1.40.2" or "1.41.0-dev".
func ValidVersion(text string) bool { return version.IsValid("go" + text) } // Go numbers its releases alike.

// OlderThan reports whether v is a valid Envoy version from before a release, such as "1.37".
func OlderThan(v, release string) bool {
	return ValidVersion(v) && version.Compare("go"+v, "go"+release) < 0
}
