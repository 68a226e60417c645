package workload

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

const maxNameLength = validation.DNS1123LabelMaxLength // of fleets, Services and label values

// Name returns the name of a Gateway's Deployment, PodDisruptionBudget, ServiceAccount and Secret.
func Name(gateway string) string { return objectName(gateway, "-ecp") }

// ServiceName returns the name of a Gateway's Service.
func ServiceName(gateway string) string { return objectName(gateway, "-envoy") }

// objectName returns a DNS label, which a Gateway's name need not be. A name that ends in a hash
// cannot equal one that ends in the suffix.
func objectName(gateway, suffix string) string {
	if name := gateway + suffix; len(validation.IsDNS1035Label(name)) == 0 {
		return name
	}
	return withHash("gateway-"+strings.ReplaceAll(gateway, ".", "-"), "-", gateway)
}

// Shorten makes a name fit into a label value or the name of a fleet. No Kubernetes name has an
// underscore, so nobody can choose a name that equals the result for another one.
func Shorten(name string) string {
	if len(name) <= maxNameLength {
		return name
	}
	return withHash(name, "_", name)
}

// withHash appends the hash of original to as much of prefix as fits. Existing objects and fleets
// have these names, so the result must never change.
func withHash(prefix, separator, original string) string {
	sum := sha256.Sum256([]byte(original + "\x00"))
	suffix := separator + hex.EncodeToString(sum[:8])
	return prefix[:min(len(prefix), maxNameLength-len(suffix))] + suffix
}
