//go:build full

package faults

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/namespace"
)

// binEnv names the folder of the binaries. It is set only inside the namespaces.
const binEnv = "ECP_FAULTS_BIN"

func TestMain(m *testing.M) {
	if os.Getenv(binEnv) != "" {
		if err := namespace.Settle(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(m.Run())
	}
	code, err := outside()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(code)
}

// outside prepares what needs the network, then runs the tests in their
// namespaces.
func outside() (code int, err error) {
	ctx := context.Background()
	bin, err := local.Binaries(ctx)
	if err != nil {
		return 1, err
	}
	if err := launch.FetchPostgres(ctx); err != nil {
		return 1, err
	}
	if _, err := local.FindDebian(ctx, "strace", "strace"); err != nil {
		return 1, fmt.Errorf("slow and failing disks: %w", err)
	}
	envoy, err := launch.FindEnvoy()
	if err != nil {
		return 1, err
	}
	return namespace.Run(binEnv+"="+bin, "ENVOY_BIN="+envoy)
}

func nodeBinary() string { return filepath.Join(os.Getenv(binEnv), "envoy-control-plane") }
