//go:build full

package kubernetes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/org/envoy-control-plane/deploy/local"
)

// controllers are the controllers that handle objects of the chart. The others
// need machines with heartbeats, volumes or a cloud.
const controllers = "statefulset-controller,disruption-controller,horizontal-pod-autoscaler-controller,job-controller," +
	"serviceaccount-controller,endpointslice-controller,garbage-collector-controller,namespace-controller," +
	"persistentvolumeclaim-protection-controller,deployment-controller,replicaset-controller"

// startServer starts etcd, the API server and the controllers on loopback. They
// stop with this process.
func startServer(ctx context.Context, dir string) (*api, error) {
	a, err := local.StartKubernetes(ctx, tools.kubernetes, dir)
	if err != nil {
		return nil, err
	}
	config := filepath.Join(dir, "kubeconfig")
	if err := os.WriteFile(config, kubeconfig(a), 0o600); err != nil {
		return nil, err
	}
	tools.environment = []string{
		"PATH=" + tools.kubernetes + ":" + filepath.Dir(tools.helm) + ":" + os.Getenv("PATH"),
		"KUBECONFIG=" + config, "HOME=" + dir, "XDG_CACHE_HOME=", "XDG_CONFIG_HOME=", "XDG_DATA_HOME=",
	}
	_, err = local.StartProgram(ctx, local.ProgramOptions{
		Path: filepath.Join(tools.kubernetes, "kube-controller-manager"), Dir: dir,
		Args: []string{
			"--kubeconfig=" + config, "--secure-port=0", "--leader-elect=false", "--controllers=" + controllers,
			"--horizontal-pod-autoscaler-sync-period=1s",
		},
	})
	return &api{a}, err
}

func kubeconfig(a *local.Kubernetes) []byte {
	return fmt.Appendf(nil, `apiVersion: v1
kind: Config
current-context: tests
contexts: [{name: tests, context: {cluster: tests, user: tests}}]
clusters: [{name: tests, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: tests, user: {token: %q}}]
`, a.URL, a.CA, a.Token)
}
