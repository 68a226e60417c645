//go:build full

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
)

// TestKeysAreDurable checks that each key and certificate is synced before it is renamed into place,
// and its directory afterwards.
func TestKeysAreDurable(t *testing.T) {
	t.Parallel()
	strace, err := local.FindDebian(t.Context(), "strace", "strace")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, line := range []string{
		"envoy-control-plane ca init --dir pki",
		"ecpctl bootstrap edge-1 --fleet edge --xds 127.0.0.1:18000 --pki pki --out edge-1",
	} {
		args := strings.Fields(line)
		args[0] = filepath.Join(bin, args[0])
		cmd := exec.CommandContext(t.Context(), strace, append([]string{"-f", "-o", "trace", "-e", "trace=fsync,/^rename"}, args...)...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
		trace, err := os.ReadFile(filepath.Join(dir, "trace"))
		if err != nil {
			t.Fatal(err)
		}
		calls := ""
		for _, call := range regexp.MustCompile(`(fsync|rename)\w*\(`).FindAllStringSubmatch(string(trace), -1) {
			calls += call[1] + " "
		}
		if want := strings.Repeat("fsync rename fsync ", 4); calls != want { // both commands write four files
			t.Errorf("%s calls %q, want %q", line, calls, want)
		}
	}
}
