//go:build full

package statefulset

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/namespace"
)

// hub is the bridge that connects all pods and the test. Each test has its own process and bridge.
var hub *namespace.Bridge

// isolate runs the test in a network where every program resolves names with the test's own DNS
// server. If it returns false, the test is over and must return.
func isolate(t *testing.T) bool {
	t.Helper()
	prepare := func() error {
		if _, err := local.Binaries(t.Context()); err != nil {
			return err
		}
		_, err := local.Make(t.Context(), "helm")
		return err
	}
	if !namespace.Enter(t, prepare, "ECP_BUILT=1") {
		return false
	}
	var err error
	if hub, err = namespace.NewBridge("br0", hubIP+"/16"); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(file, []byte(resolvConf("default")), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(file, "/etc/resolv.conf", "", unix.MS_BIND, ""); err != nil {
		t.Fatalf("bind resolv.conf: %v", err)
	}
	return true
}
