package api

import (
	"github.com/org/envoy-control-plane/fsm"
)

// maxVersionBytes exceeds the length of every version. A conflict quotes the expected version, and
// the replicated state keeps that result for retries.
const maxVersionBytes = 64

// expectedVersion returns the parameter expect_version, or "" for an unconditional write. It refuses
// a precondition that Apply would not enforce at the cluster's feature level.
func (s *Server) expectedVersion(c *call) (string, error) {
	const name = "expect_version"
	if !c.query.Has(name) {
		return "", nil
	}
	version := c.query.Get(name)
	if version == "" || len(version) > maxVersionBytes {
		return "", refuseParameter(name, "must be the version from a GET, or %q, not %.100q", fsm.VersionNone, version)
	}
	if version == fsm.VersionNone {
		return version, s.requireLevel(c, fsm.LevelOutcomes)
	}
	return version, s.requireLevel(c, fsm.LevelPreconditions)
}
