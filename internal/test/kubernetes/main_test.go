//go:build full

package kubernetes

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/internal/emulator"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// The tests without containers share one cluster, and each has its own namespace.
var (
	server *api
	node   *kubelet
	tools  emulator.Tools
)

// isolated is set in the environment of a test that runs in its own namespaces.
const isolated = "ECP_KUBERNETES_ISOLATED"

func TestMain(m *testing.M) {
	var err error
	tools, err = emulator.FindTools(context.Background())
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	// The tests mostly wait for controllers.
	flag.Parse()
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	// Helm, kubectl and the API server need less CPU if they collect garbage less often.
	if err := os.Setenv("GOGC", "400"); err != nil {
		panic(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	code := local.RunTests(m, func(setup context.Context, dir string) error {
		if os.Getenv(isolated) != "" || os.Getenv(realNode) != "" {
			return nil // the test has a cluster that runs pods
		}
		classes := filepath.Join(tools.GatewayAPI, "standard/gateway.networking.k8s.io_gatewayclasses.yaml")
		plane, err := emulator.StartControlPlane(setup, tools, dir, "--filename="+tools.Definitions, "--filename="+classes)
		if err != nil {
			return err
		}
		server = &api{plane}
		node = &kubelet{api: server}
		if err := node.join(setup); err != nil {
			return err
		}
		go node.run(ctx)
		return createStorageClass(setup)
	})
	cancel()
	os.Exit(code)
}

func createStorageClass(ctx context.Context) error {
	class := map[string]any{
		"metadata":    map[string]any{"name": "grows", "annotations": map[string]any{"storageclass.kubernetes.io/is-default-class": "true"}},
		"provisioner": "tests/none", "allowVolumeExpansion": true,
	}
	return server.do(ctx, request{method: http.MethodPost, path: "/apis/storage.k8s.io/v1/storageclasses", body: class}, nil)
}
