// Package build reports the version and commit of the running binary.
//
// The Makefile, the Dockerfile and release builds set both with linker flags. Other binaries fall
// back to Go's build information: `go install ...@main` and `go build` in a checkout both record a
// version that identifies the commit.
package build

import (
	"cmp"
	"regexp"
	"runtime/debug"
)

// Set by the linker.
var (
	version = ""
	commit  = ""
)

// unknown is the version of a binary that Go knows nothing about, such as a test.
const unknown = "dev"

// Version returns the version of the running binary, or "dev".
func Version() string {
	v, _ := recorded()
	return cmp.Or(version, v, unknown)
}

// Commit returns the commit that the running binary was built from, all of it or its beginning. It is empty if
// nobody has recorded it.
func Commit() string {
	_, c := recorded()
	return cmp.Or(commit, c)
}

func recorded() (version, commit string) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "", ""
	}
	return from(info)
}

// pseudo matches the versions that Go gives to commits without a tag: v0.0.0-20261224004716-0123456789ab.
var pseudo = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(\+|$)`)

// from returns what Go has recorded. Only a build in a checkout has the setting; the version of every other commit
// without a tag has the beginning of its hash.
func from(info *debug.BuildInfo) (version, commit string) {
	if info.Main.Version != "(devel)" {
		version = info.Main.Version
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return version, s.Value
		}
	}
	if m := pseudo.FindStringSubmatch(version); m != nil {
		commit = m[1]
	}
	return version, commit
}
