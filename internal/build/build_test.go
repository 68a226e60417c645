package build

import (
	"runtime/debug"
	"testing"
)

func TestWhatGoRecords(t *testing.T) {
	const hash = "0123456789abcdef0123456789abcdef01234567"
	for _, c := range []struct{ recorded, revision, version, commit string }{
		{"v1.2.3", "", "v1.2.3", ""},
		{"v0.0.0-20261224004716-0123456789ab", "", "v0.0.0-20261224004716-0123456789ab", "0123456789ab"},
		{"v1.2.4-0.20261224004716-0123456789ab", "", "v1.2.4-0.20261224004716-0123456789ab", "0123456789ab"},
		{"v0.0.0-20261224004716-0123456789ab+dirty", hash, "v0.0.0-20261224004716-0123456789ab+dirty", hash},
		{"(devel)", hash, "", hash},
		{"(devel)", "", "", ""},
		{"", "", "", ""},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: c.recorded}}
		if c.revision != "" {
			info.Settings = []debug.BuildSetting{{Key: "vcs", Value: "git"}, {Key: "vcs.revision", Value: c.revision}}
		}
		if version, commit := from(info); version != c.version || commit != c.commit {
			t.Errorf("%q with revision %q: version %q and commit %q, want %q and %q", c.recorded, c.revision, version, commit, c.version, c.commit)
		}
	}
}

func TestTheLinkerDecides(t *testing.T) {
	if Version() == "" {
		t.Error("a test has no version")
	}
	version, commit = "v9", "abc"
	defer func() { version, commit = "", "" }()
	if Version() != "v9" || Commit() != "abc" {
		t.Errorf("the linker has set v9 and abc, but the binary says %q and %q", Version(), Commit())
	}
}
