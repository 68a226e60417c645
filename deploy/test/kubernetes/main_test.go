//go:build full

package kubernetes

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/deploy/local"
	"github.com/org/envoy-control-plane/deploy/namespace"
)

// All tests share one cluster, and each has its own namespace.
var (
	server *api
	node   *kubelet
	tools  programs
)

// isolated is set in the environment of a test that runs in its own namespaces.
const isolated = "ECP_KUBERNETES_ISOLATED"

func TestMain(m *testing.M) {
	err := build()
	if err == nil && os.Getenv(isolated) != "" {
		err = namespace.Settle() // the API server needs loopback before the test starts
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	// The tests mostly wait for controllers.
	flag.Parse()
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	code := local.RunTests(m, func(setup context.Context, dir string) (err error) {
		if server, err = startServer(setup, dir); err != nil {
			return err
		}
		node = &kubelet{api: server}
		if err := node.join(setup); err != nil {
			return err
		}
		go node.run(ctx)
		return prepareServer(setup)
	})
	cancel()
	os.Exit(code)
}

// build lets make build missing programs. The first time, this takes minutes.
func build() error {
	paths, err := local.Make(context.Background(), "kubernetes", "helm")
	if err != nil {
		return err
	}
	if len(paths) != 3 {
		return fmt.Errorf("make printed %q", paths)
	}
	tools.kubernetes, tools.definitions, tools.helm = paths[0], paths[1], paths[2]
	module, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "sigs.k8s.io/gateway-api").Output()
	if err != nil {
		return fmt.Errorf("find the Gateway API module: %w", err)
	}
	tools.gatewayAPI = filepath.Join(strings.TrimSpace(string(module)), "config/crd/standard")
	return nil
}

// prepareServer installs the definitions of kinds that are not Kubernetes' own, and waits until the
// controllers work.
func prepareServer(ctx context.Context) error {
	files, err := filepath.Glob(filepath.Join(tools.definitions, "*.yaml"))
	if err != nil || len(files) != 3 {
		return fmt.Errorf("definitions of more kinds: %v, %w", files, err)
	}
	for _, file := range append(files, filepath.Join(tools.gatewayAPI, "gateway.networking.k8s.io_gatewayclasses.yaml")) {
		// The definitions are too big for the annotation of a normal apply.
		if out, err := command(ctx, "kubectl", "apply", "--server-side", "-f", file).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
	}
	class := map[string]any{
		"metadata":    map[string]any{"name": "grows", "annotations": map[string]any{"storageclass.kubernetes.io/is-default-class": "true"}},
		"provisioner": "tests/none", "allowVolumeExpansion": true,
	}
	if err := server.do(ctx, request{method: http.MethodPost, path: "/apis/storage.k8s.io/v1/storageclasses", body: class}, nil); err != nil {
		return err
	}
	for _, wait := range [][]string{
		{"wait", "--for=create", "serviceaccount/default", "--timeout=60s"},
		{"wait", "--for=condition=Established", "crd", "--all", "--timeout=60s"},
	} {
		if out, err := command(ctx, "kubectl", wait...).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
	}
	return nil
}
