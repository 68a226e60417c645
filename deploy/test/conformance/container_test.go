package conformance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/deploy/local"
	"github.com/org/envoy-control-plane/deploy/local/launch"
	"github.com/org/envoy-control-plane/deploy/namespace"
	"github.com/org/envoy-control-plane/deploy/testkit"
)

// container is the only container of a pod: a process in its own network namespace. It shares the
// file system with the test.
type container struct {
	pod     *corev1.Pod
	host    *namespace.Host
	ip      string
	process *local.Process
}

// start runs the container of a pod and returns when it listens on a port.
func (l *kubelet) start(ctx context.Context, pod *corev1.Pod) (*container, error) {
	command, err := l.command(ctx, pod)
	if err != nil {
		return nil, err
	}
	c := &container{pod: pod.DeepCopy()}
	if c.host, c.ip, err = l.network.addPod(); err != nil {
		return nil, err
	}
	if err := c.host.Do(func() (err error) { c.process, err = launch.Start(command); return err }); err != nil {
		c.host.Close()
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	if err := c.process.WaitUntil(ctx, c.listens); err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

// listens reports whether the container's network namespace has a socket.
func (c *container) listens(context.Context) bool {
	for _, table := range []string{"tcp", "tcp6", "udp", "udp6"} {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", c.process.Pid(), table))
		if strings.Count(string(text), "\n") > 1 { // the first line has the column names
			return true
		}
	}
	return false
}

func (c *container) stop() {
	c.process.Kill()
	c.host.Close()
}

// command writes the volumes of a pod into its directory, and returns the command that replaces its
// container. Mount paths in arguments and variables are rewritten to that directory.
func (l *kubelet) command(ctx context.Context, pod *corev1.Pod) (launch.Command, error) {
	spec := pod.Spec.Containers[0]
	dir := filepath.Join(paths.Run, "pods", pod.Namespace, pod.Name)
	c := launch.Command{Dir: dir, Log: filepath.Join(dir, "log"), Stop: "TERM"}
	image, _, _ := strings.Cut(path.Base(spec.Image), ":")
	c.Path = map[string]string{"echo-basic": paths.Echo, "envoy": paths.Envoy, "coredns": filepath.Join(paths.Servers, "coredns")}[image]
	if c.Path == "" || len(pod.Spec.Containers) > 1 {
		return c, fmt.Errorf("cannot emulate a pod with the image %s and %d containers", spec.Image, len(pod.Spec.Containers))
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return c, err
	}
	for _, volume := range pod.Spec.Volumes {
		if err := l.writeVolume(ctx, pod.Namespace, volume, filepath.Join(dir, volume.Name)); err != nil {
			return c, fmt.Errorf("volume %s: %w", volume.Name, err)
		}
	}
	rewrite := func(value string) string {
		for _, mount := range spec.VolumeMounts {
			if file, ok := strings.CutPrefix(value, mount.MountPath+"/"); ok {
				return filepath.Join(dir, mount.Name, file)
			}
		}
		return value
	}
	for _, arg := range spec.Args {
		c.Args = append(c.Args, rewrite(arg))
	}
	for _, v := range spec.Env {
		if v.ValueFrom != nil && v.ValueFrom.FieldRef != nil {
			v.Value = map[string]string{"metadata.name": pod.Name, "metadata.namespace": pod.Namespace}[v.ValueFrom.FieldRef.FieldPath]
		}
		c.Env = append(c.Env, v.Name+"="+rewrite(v.Value))
	}
	return c, nil
}

// writeVolume copies a Secret or ConfigMap into a directory. No pod reads other kinds of volumes.
func (l *kubelet) writeVolume(ctx context.Context, ns string, volume corev1.Volume, dir string) error {
	data := map[string][]byte{}
	var items []corev1.KeyToPath
	switch {
	case volume.Secret != nil:
		secret, err := l.kube.CoreV1().Secrets(ns).Get(ctx, volume.Secret.SecretName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		data, items = secret.Data, volume.Secret.Items
	case volume.ConfigMap != nil:
		configMap, err := l.kube.CoreV1().ConfigMaps(ns).Get(ctx, volume.ConfigMap.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		for key, value := range configMap.Data {
			data[key] = []byte(value)
		}
		items = volume.ConfigMap.Items
	default:
		return nil
	}
	if len(items) == 0 {
		for key := range data {
			items = append(items, corev1.KeyToPath{Key: key, Path: key})
		}
	}
	err := os.MkdirAll(dir, 0o755)
	for _, item := range items {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, item.Path), data[item.Key], 0o600))
	}
	return err
}
