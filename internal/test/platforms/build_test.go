//go:build full && linux

package platforms

import (
	"os"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/short"
)

// TestCrossBuild builds each program for the systems that docs/start/install.md lists.
func TestCrossBuild(t *testing.T) {
	short.Soak(t)
	for _, system := range []struct {
		name     string
		programs []string
	}{
		{"linux", []string{"envoy-control-plane", "ecpctl", "ecpbench", "ecp-agent"}},
		{"darwin", []string{"envoy-control-plane", "ecpctl", "ecpbench"}},
		{"windows", []string{"ecpctl"}},
	} {
		for _, arch := range []string{"amd64", "arm64"} {
			platform := system.name + "/" + arch
			t.Run(platform, func(t *testing.T) {
				built, err := os.ReadDir(build(t, platform, system.programs...))
				if err != nil || len(built) != len(system.programs) {
					t.Errorf("built %v, want %v: %v", built, system.programs, err)
				}
			})
		}
	}
}

// TestCrossBuildOfTests compiles all packages and their untagged tests for macOS, without linking them.
func TestCrossBuildOfTests(t *testing.T) {
	short.Soak(t)
	goFor("darwin/arm64").run(t, "list", "-export", "-test", "./...")
}
