//go:build linux

package emulator

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/wait"
)

// controllers are those that the product's objects need. The others need nodes with heartbeats,
// volumes or a cloud.
const controllers = "deployment-controller,replicaset-controller,statefulset-controller,job-controller," +
	"disruption-controller,horizontal-pod-autoscaler-controller,endpointslice-controller," +
	"serviceaccount-controller,root-ca-certificate-publisher-controller,garbage-collector-controller," +
	"namespace-controller,persistentvolumeclaim-protection-controller"

// ControlPlane is etcd, the API server and the controller manager, on loopback.
type ControlPlane struct {
	*local.Kubernetes

	// Kubeconfig is the path of a file that grants full permissions.
	Kubeconfig string
	// Environment makes kubectl, helm and the product's programs available, and points them at this
	// cluster instead of the user's.
	Environment []string
}

// StartControlPlane starts a control plane without nodes, which stops with this process. Each of
// crds is a kubectl flag that names CRDs to install, such as --filename=DIR.
func StartControlPlane(ctx context.Context, tools Tools, dir string, crds ...string) (*ControlPlane, error) {
	server, err := local.StartKubernetes(ctx, tools.Servers, dir)
	if err != nil {
		return nil, err
	}
	p := &ControlPlane{Kubernetes: server, Kubeconfig: filepath.Join(dir, "kubeconfig")}
	if err := os.WriteFile(p.Kubeconfig, []byte(server.Config(server.Token)), 0o600); err != nil {
		return nil, err
	}
	p.Environment = []string{
		"PATH=" + strings.Join([]string{tools.Servers, filepath.Dir(tools.Helm), tools.Binaries, os.Getenv("PATH")}, ":"),
		"KUBECONFIG=" + p.Kubeconfig, "HOME=" + dir, "XDG_CACHE_HOME=", "XDG_CONFIG_HOME=", "XDG_DATA_HOME=",
	}

	// The garbage collector looks for new kinds only every 30 seconds, so they are installed first.
	if len(crds) > 0 {
		if err := p.Run(ctx, append([]string{"kubectl", "create"}, crds...)...); err != nil {
			return nil, err
		}
		if err := p.WaitForCRDs(ctx); err != nil {
			return nil, err
		}
	}
	_, err = local.StartProgram(ctx, local.ProgramOptions{
		Path: filepath.Join(tools.Servers, "kube-controller-manager"), Dir: dir,
		Args: []string{
			"--kubeconfig=" + p.Kubeconfig, "--secure-port=0", "--leader-elect=false", "--controllers=" + controllers,
			"--root-ca-file=" + server.CA, "--horizontal-pod-autoscaler-sync-period=1s",
		},
	})
	if err != nil {
		return nil, err
	}
	return p, p.Run(ctx, "kubectl", "wait", "--for=create", "serviceaccount/default", "--timeout=3m")
}

// WaitForCRDs waits until the API server serves all CRDs.
func (p *ControlPlane) WaitForCRDs(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for {
		// kubectl fails, instead of waiting, while a CRD has no conditions.
		err := p.Run(ctx, "kubectl", "wait", "--for=condition=Established", "crd", "--all")
		if err == nil || !wait.Sleep(ctx, backoff) {
			return err
		}
	}
}

// Run runs a command in the cluster's environment. An error includes its output.
func (p *ControlPlane) Run(ctx context.Context, argv ...string) error {
	cmd := exec.CommandContext(ctx, "env", argv...) // env searches the new PATH
	cmd.Env = append(os.Environ(), p.Environment...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(argv, " "), err, out)
	}
	return nil
}
