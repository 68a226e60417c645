//go:build full

package files_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
)

// TestSystemdAcceptsUnits checks the unit for hosts that have no package, and that of the package.
func TestSystemdAcceptsUnits(t *testing.T) {
	verifyUnit(t, unitFile, "/usr/local/bin/envoy-control-plane")
	verifyUnit(t, "packages/envoy-control-plane.service", "/usr/bin/envoy-control-plane")
}

// verifyUnit fails the test if systemd finds an error in a unit, or gives it a high exposure score (the maximum is 100).
func verifyUnit(t *testing.T, path, installed string) {
	t.Helper()
	analyze, err := local.FindDebian(t.Context(), "systemd-analyze", "systemd")
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(text), "ExecStart="+installed+" serve --config ") {
		t.Errorf("the unit does not run %s", installed)
	}
	unit := filepath.Join(t.TempDir(), filepath.Base(path))
	if err := os.WriteFile(unit, []byte(strings.ReplaceAll(string(text), installed, binary(t))), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"verify", "--man=no", unit},
		{"security", "--offline=true", "--threshold=15", "--no-pager", unit},
	} {
		out, err := exec.CommandContext(t.Context(), analyze, args...).CombinedOutput()
		if err != nil || args[0] == "verify" && len(out) > 0 {
			t.Errorf("systemd-analyze %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
}
