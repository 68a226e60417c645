package rest

import (
	"fmt"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/fsm"
)

// maxVersionBytes exceeds the length of every version. A conflict quotes the expected version, and
// the replicated state keeps that result for retries.
const maxVersionBytes = 64

// ExpectedVersion returns the parameter expect_version, or "" for an unconditional write.
func (c *Call) ExpectedVersion() (string, error) {
	const name = "expect_version"
	if !c.Query.Has(name) {
		return "", nil
	}
	version := c.Query.Get(name)
	if detail := CheckVersion(version); detail != "" {
		return "", problem.InvalidParameter(name, "%s", detail)
	}
	return version, nil
}

// CheckVersion returns why a text cannot be an expected version, or "" if it can.
func CheckVersion(version string) string {
	if version == "" || len(version) > maxVersionBytes {
		return fmt.Sprintf("must be the version from a GET, or %q, not %.100q", fsm.VersionNone, version)
	}
	return ""
}
