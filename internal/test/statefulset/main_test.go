//go:build full

package statefulset

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/org/envoy-control-plane/deploy/local"
	"github.com/org/envoy-control-plane/deploy/namespace"
)

// binEnv names the folder of the binaries. It is set only inside the namespaces.
const binEnv = "ECP_STATEFULSET_BIN"

// hub is the bridge that connects all pods and the test.
var hub *namespace.Bridge

func TestMain(m *testing.M) {
	run := outside
	if os.Getenv(binEnv) != "" {
		run = func() (int, error) { return inside(m) }
	}
	code, err := run()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(code)
}

// outside prepares what needs the host, then runs the tests in their namespaces.
func outside() (code int, err error) {
	bin, err := local.Binaries(context.Background())
	if err != nil {
		return 1, err
	}
	return namespace.Run(binEnv + "=" + bin)
}

// inside sets up the network. Every program in it resolves names with the test's
// own DNS server.
func inside(m *testing.M) (code int, err error) {
	if err := namespace.Settle(); err != nil {
		return 1, err
	}
	if hub, err = namespace.NewBridge("br0", hubIP+"/16"); err != nil {
		return 1, err
	}
	dir, err := os.MkdirTemp("", "ecp-statefulset-")
	if err != nil {
		return 1, err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "resolv.conf")
	if err := os.WriteFile(file, []byte(resolvConf("default")), 0o644); err != nil {
		return 1, err
	}
	if err := unix.Mount(file, "/etc/resolv.conf", "", unix.MS_BIND, ""); err != nil {
		return 1, fmt.Errorf("bind resolv.conf: %w", err)
	}
	return m.Run(), nil
}
