//go:build linux

package emulator

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// Tools has the paths of the programs and files that a cluster needs.
type Tools struct {
	// Binaries and Servers are the directories of the product's and of Kubernetes' programs.
	Binaries, Servers string
	Envoy, Helm       string
	// GatewayAPI has the Gateway API's CRDs, in the directories standard and experimental.
	GatewayAPI string
	// Definitions is the directory with the other CRDs that the chart can use.
	Definitions string
}

// FindTools builds or downloads missing tools, which takes minutes the first time. Call it once
// before leaving the host's network.
func FindTools(ctx context.Context) (Tools, error) {
	paths, err := local.Make(ctx, "kubernetes", "helm")
	if err != nil {
		return Tools{}, err
	}
	if len(paths) != 3 {
		return Tools{}, fmt.Errorf("make printed %q", paths)
	}
	t := Tools{Servers: paths[0], Definitions: paths[1], Helm: paths[2]}
	if t.Binaries, err = local.Binaries(ctx); err != nil {
		return t, err
	}
	// The build has downloaded the module.
	module, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "sigs.k8s.io/gateway-api").Output()
	if err != nil {
		return t, fmt.Errorf("find the Gateway API module: %w", err)
	}
	t.GatewayAPI = filepath.Join(strings.TrimSpace(string(module)), "config/crd")
	if t.Envoy, err = launch.FindEnvoy(); err != nil {
		return t, err
	}
	_, err = local.FindDebian(ctx, "etcd", "etcd-server")
	return t, err
}
