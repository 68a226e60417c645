package conformance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/internal/emulator"
	"github.com/org/envoy-control-plane/internal/test/namespace"
)

// isolated is set in the environment of the process inside the namespaces.
const isolated = "ECP_CONFORMANCE_ISOLATED"

// These paths are relative to the root of the checkout, in which the tests run.
const (
	// runDir holds the data and logs of the last run.
	runDir     = "dist/conformance/run"
	echoServer = "dist/conformance/echo-basic"
)

func TestMain(m *testing.M) {
	code, err := runIsolated(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// runIsolated runs the tests in new network and PID namespaces. No packet leaves them, and all
// processes in them end with the tests.
func runIsolated(m *testing.M) (code int, err error) {
	if os.Getenv(isolated) != "" {
		if err := namespace.Settle(); err != nil {
			return 1, err
		}
		return m.Run(), nil
	}
	if err := prepare(context.Background()); err != nil {
		return 1, err
	}
	return namespace.Run(isolated+"=1", "ECP_BUILT=1", "no_proxy=*", "NO_PROXY=*")
}

// prepare builds and downloads all programs, and changes to the root of the checkout.
func prepare(ctx context.Context) error {
	const root = "../../.."
	build := exec.CommandContext(ctx, "go", "build", "-o", filepath.Join(root, echoServer), "sigs.k8s.io/gateway-api/conformance/echo-basic")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the echo server: %w\n%s", err, out)
	}
	if err := os.Chdir(root); err != nil {
		return err
	}
	_, err := emulator.FindTools(ctx)
	return errors.Join(err, os.RemoveAll(runDir))
}
