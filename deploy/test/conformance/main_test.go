package conformance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/deploy/local"
	"github.com/org/envoy-control-plane/deploy/namespace"
)

// pathsVariable passes paths, as JSON, to the process inside the namespaces.
const pathsVariable = "ECP_CONFORMANCE_PATHS"

// paths locates everything that must be built or downloaded before the network is left behind.
var paths struct {
	// Binaries and Servers are the directories of the product's and of Kubernetes' programs.
	Binaries, Servers string
	Envoy, Echo, Helm string
	// CRDs is the directory of the Gateway API's experimental channel, which has HTTPRoute retries.
	CRDs string
	// Run holds the data and logs of the last run.
	Run string
}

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
	if text, inside := os.LookupEnv(pathsVariable); inside {
		if err := errors.Join(json.Unmarshal([]byte(text), &paths), namespace.Settle()); err != nil {
			return 1, err
		}
		if err := local.IsolateConfig(filepath.Join(paths.Run, "user-config")); err != nil {
			return 1, err
		}
		return m.Run(), nil
	}
	if err := prepare(context.Background()); err != nil {
		return 1, err
	}
	text, err := json.Marshal(paths)
	if err != nil {
		return 1, err
	}
	return namespace.Run(pathsVariable+"="+string(text), "no_proxy=*", "NO_PROXY=*")
}

// prepare fills in paths. It changes to the root of the checkout, where package local expects to be.
func prepare(ctx context.Context) (err error) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		return err
	}
	paths.Run = filepath.Join(root, "dist/conformance/run")
	paths.Echo = filepath.Join(root, "dist/conformance/echo-basic")
	if err := errors.Join(os.RemoveAll(paths.Run), os.MkdirAll(paths.Run, 0o755)); err != nil {
		return err
	}
	if _, err := output(ctx, "go", "build", "-o", paths.Echo, "sigs.k8s.io/gateway-api/conformance/echo-basic"); err != nil {
		return err
	}
	module, err := output(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "sigs.k8s.io/gateway-api")
	if err != nil {
		return err
	}
	paths.CRDs = filepath.Join(module, "config/crd/experimental")

	if err := os.Chdir(root); err != nil {
		return err
	}
	if paths.Binaries, err = local.Binaries(ctx); err != nil {
		return err
	}
	if paths.Envoy, err = local.FindEnvoy(); err != nil {
		return err
	}
	tools, err := local.Make(ctx, "helm", "kubernetes")
	if err != nil {
		return err
	}
	paths.Helm, paths.Servers = tools[0], tools[1]
	_, err = local.FindDebian(ctx, "etcd", "etcd-server")
	return err
}

// output runs a program and returns its standard output. An error includes standard error.
func output(ctx context.Context, program string, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, program, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}
