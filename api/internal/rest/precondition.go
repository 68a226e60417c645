package rest

import (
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
	if version == "" || len(version) > maxVersionBytes {
		return "", problem.InvalidParameter(name, "must be the version from a GET, or %q, not %.100q", fsm.VersionNone, version)
	}
	return version, nil
}
