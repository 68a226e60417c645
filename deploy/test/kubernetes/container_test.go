//go:build full

package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
)

// container is the file system, the environment and the command line of a pod's container.
type container struct {
	*corev1.Container

	pod  *sandbox
	root string
	env  map[string]string
	argv []string
	log  *os.File
}

func (s *sandbox) newContainer(ctx context.Context, spec *corev1.Container) (*container, error) {
	c := &container{Container: spec, pod: s, root: filepath.Join(s.dir, "root-"+spec.Name)}
	if err := errors.Join(c.mountAll(), c.setEnvironment(ctx)); err != nil {
		return nil, fmt.Errorf("%s: %w", spec.Name, err)
	}
	c.argv = slices.Concat(spec.Command, spec.Args)
	if len(spec.Command) == 0 {
		c.argv = slices.Insert(c.argv, 0, "/envoy-control-plane")
	}
	for i := range c.argv {
		c.argv[i] = c.expand(c.argv[i])
	}
	var err error
	c.log, err = os.OpenFile(filepath.Join(s.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	return c, err
}

func (c *container) mountAll() error {
	mounts := maps.Clone(c.pod.runtime.programs)
	for _, dir := range []string{"/bin", "/usr", "/lib", "/lib64", "/proc", "/dev"} {
		if _, err := os.Stat(dir); err == nil {
			mounts[dir] = dir
		}
	}
	for _, m := range c.VolumeMounts {
		mounts[m.MountPath] = c.pod.volume(m.Name)
	}
	for at, from := range mounts {
		target := filepath.Join(c.root, at)
		err := os.MkdirAll(filepath.Dir(target), 0o755)
		if c.pod.runtime.programs[at] != "" {
			err = errors.Join(err, os.WriteFile(target, nil, 0o644))
		} else {
			err = errors.Join(err, os.MkdirAll(target, 0o755))
		}
		if err := errors.Join(err, unix.Mount(from, target, "", unix.MS_BIND|unix.MS_REC, "")); err != nil {
			return fmt.Errorf("mount %s: %w", at, err)
		}
	}
	resolver := "nameserver " + hubIP + "\nsearch cluster.local\noptions ndots:5\n"
	return errors.Join(
		os.MkdirAll(filepath.Join(c.root, "etc"), 0o755),
		os.WriteFile(filepath.Join(c.root, "etc/resolv.conf"), []byte(resolver), 0o644),
	)
}

func (c *container) setEnvironment(ctx context.Context) error {
	c.env = map[string]string{"PATH": "/:/usr/bin:/bin", "KUBERNETES_SERVICE_HOST": hubIP, "KUBERNETES_SERVICE_PORT": "443"}
	for _, from := range c.EnvFrom {
		var data map[string]string
		var err error
		if from.SecretRef != nil {
			data, err = c.pod.secret(ctx, from.SecretRef.Name)
		} else {
			data, err = c.pod.configMap(ctx, from.ConfigMapRef.Name)
		}
		if err != nil {
			return err
		}
		maps.Copy(c.env, data)
	}
	for _, v := range c.Env {
		var data map[string]string
		var err error
		switch from := v.ValueFrom; {
		case from == nil:
			c.env[v.Name] = c.expand(v.Value)
		case from.FieldRef != nil:
			c.env[v.Name] = c.pod.field(from.FieldRef)
		case from.SecretKeyRef != nil:
			data, err = c.pod.secret(ctx, from.SecretKeyRef.Name)
			c.env[v.Name] = data[from.SecretKeyRef.Key]
		default:
			data, err = c.pod.configMap(ctx, from.ConfigMapKeyRef.Name)
			c.env[v.Name] = data[from.ConfigMapKeyRef.Key]
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// expand replaces references of the form $(NAME).
func (c *container) expand(text string) string {
	for name, value := range c.env {
		text = strings.ReplaceAll(text, "$("+name+")", value)
	}
	return text
}

// command returns a process of the container. Start it in the pod's network namespace.
func (c *container) command(ctx context.Context, argv []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/usr/bin/env", argv...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = "/", c.log, c.log
	for name, value := range c.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: c.root}
	if user := c.pod.Spec.SecurityContext; os.Geteuid() == 0 {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(*user.RunAsUser), Gid: uint32(*user.RunAsGroup)}
	}
	return cmd
}

func (c *container) preStop(ctx context.Context) error {
	switch hook := cmp.Or(c.Lifecycle, &corev1.Lifecycle{}).PreStop; {
	case hook == nil:
	case hook.Sleep != nil:
		time.Sleep(time.Duration(hook.Sleep.Seconds) * time.Second)
	default:
		return c.pod.host.Do(c.command(ctx, hook.Exec.Command).Run)
	}
	return nil
}

func (s *sandbox) field(selector *corev1.ObjectFieldSelector) string {
	return map[string]string{"metadata.name": s.Name, "metadata.namespace": s.Namespace}[selector.FieldPath]
}

func (s *sandbox) configMap(ctx context.Context, name string) (map[string]string, error) {
	var found corev1.ConfigMap
	err := server.do(ctx, request{method: http.MethodGet, path: "/api/v1/namespaces/" + s.Namespace + "/configmaps/" + name}, &found)
	return found.Data, err
}

func (s *sandbox) secret(ctx context.Context, name string) (map[string]string, error) {
	var found corev1.Secret
	err := server.do(ctx, request{method: http.MethodGet, path: "/api/v1/namespaces/" + s.Namespace + "/secrets/" + name}, &found)
	data := map[string]string{}
	for key, value := range found.Data {
		data[key] = string(value)
	}
	return data, err
}
