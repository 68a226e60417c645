//go:build full

package controller

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/namespace"
)

// pathsVariable passes paths, as JSON, to the process inside the namespaces.
const pathsVariable = "ECP_CONTROLLER_PATHS"

// podNetwork is local to the network namespace. The API server refuses loopback addresses in an
// EndpointSlice.
const podNetwork = "10.244.0.1/16"

// paths locates everything that must be built or downloaded before the network is left behind.
var paths struct {
	Binary, Envoy, Servers string
	Definitions            []string
	// ReleasedBinary is the envoy-control-plane of the latest release.
	ReleasedBinary string
	// NextDefinitions has a directory for each channel of the next Gateway API version.
	NextDefinitions string
}

// The fixtures that the tests share. They end with the PID namespace.
var (
	kube        *local.Kubernetes
	sharedNodes *local.Cluster
)

func TestMain(m *testing.M) {
	if text, inside := os.LookupEnv(pathsVariable); inside {
		os.Exit(local.RunTests(m, func(ctx context.Context, dir string) error {
			flag.Parse()
			// The tests mostly wait.
			if err := errors.Join(json.Unmarshal([]byte(text), &paths), flag.Set("test.parallel", "8"), setUpNetwork()); err != nil {
				return err
			}
			return startServers(ctx, dir)
		}))
	}
	code, err := 1, findPrograms(context.Background())
	if err == nil {
		code, err = namespace.Run(pathsVariable+"="+string(must(json.Marshal(paths))), "no_proxy=*", "NO_PROXY=*")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(code)
}

func findPrograms(ctx context.Context) error {
	bin, err := local.Binaries(ctx)
	if err != nil {
		return err
	}
	tools, err := local.Make(ctx, "kubernetes")
	if err != nil {
		return err
	}
	next, err := local.Make(ctx, "next-crds")
	if err != nil {
		return err
	}
	paths.Binary, paths.Servers, paths.NextDefinitions = filepath.Join(bin, "envoy-control-plane"), tools[0], next[0]
	released, err := local.ReleasedBinaries(ctx)
	if err != nil {
		return err
	}
	paths.ReleasedBinary = filepath.Join(released, "envoy-control-plane")
	var errs [3]error
	paths.Envoy, errs[0] = launch.FindEnvoy()
	// This channel has fields that the nodes refuse.
	paths.Definitions, errs[1] = local.GatewayAPIDefinitions(ctx, "experimental")
	_, errs[2] = local.FindDebian(ctx, "etcd", "etcd-server")
	return errors.Join(errs[:]...)
}

func setUpNetwork() error {
	if err := namespace.Settle(); err != nil {
		return err
	}
	loopback, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	return netlink.AddrAdd(loopback, must(netlink.ParseAddr(podNetwork)))
}

func startServers(ctx context.Context, dir string) (err error) {
	if sharedNodes, err = local.NewCluster(nodeOptions(dir)); err != nil {
		return err
	}
	started := make(chan error, 1)
	go func() { started <- sharedNodes.Start(ctx) }()
	if kube, err = local.StartDualStackKubernetes(ctx, paths.Servers, filepath.Join(dir, "kubernetes")); err != nil {
		return err
	}
	return errors.Join(kube.InstallGatewayAPI(ctx, paths.Definitions), <-started)
}

// nodeOptions describes three nodes that can store secrets.
func nodeOptions(dir string) local.ClusterOptions {
	key := writeFile(filepath.Join(dir, "secrets.key"), base64.StdEncoding.EncodeToString([]byte(rand.Text() + rand.Text())[:32]))
	return local.ClusterOptions{
		Bin: paths.Binary, Nodes: 3, Dir: dir,
		Each: func(_ int, o *launch.NodeOptions) {
			o.Args = []string{"--secrets-key-file", key, "--proxy-grace", "1s"}
		},
	}
}

func writeFile(path, content string) string {
	return must(path, os.WriteFile(path, []byte(content), 0o600))
}

// must is for operations that fail only if the test itself is wrong.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
