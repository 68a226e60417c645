//go:build linux

package emulator

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/internal/wait"
)

// container is a root directory with the host's programs and the pod's volumes.
type container struct {
	*corev1.Container

	pod  *Pod
	root string
	// env is the environment of the latest start.
	env environment
}

// process is a running program. ProcessState is set once done is closed.
type process struct {
	*exec.Cmd

	done chan struct{}
}

func (p *Pod) newContainer(spec *corev1.Container) (*container, error) {
	c := &container{Container: spec, pod: p, root: filepath.Join(p.dir, "root-"+spec.Name)}
	resolver := fmt.Sprintf("nameserver %s\nsearch %s.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n", hostIP, p.Namespace)
	err := errors.Join(
		os.MkdirAll(filepath.Join(c.root, "etc"), 0o755),
		os.WriteFile(filepath.Join(c.root, "etc/resolv.conf"), []byte(resolver), 0o644),
		os.WriteFile(filepath.Join(c.root, "etc/hosts"), []byte("127.0.0.1 localhost\n"), 0o644),
	)
	for _, dir := range []string{"/bin", "/usr", "/lib", "/lib64", "/etc/ssl", "/proc", "/dev"} {
		if _, missing := os.Stat(dir); missing == nil {
			err = errors.Join(err, c.mount(dir, dir, true))
		}
	}
	for name, program := range p.cluster.options.Programs {
		err = errors.Join(err, c.mount(program, name, true))
	}
	for _, m := range spec.VolumeMounts {
		err = errors.Join(err, c.mount(filepath.Join(p.volumes[m.Name].dir, m.SubPath), m.MountPath, m.ReadOnly))
	}
	return c, err
}

// mount makes a file or directory of the host appear in the container.
func (c *container) mount(source, at string, readOnly bool) error {
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	target := filepath.Join(c.root, at)
	if info.IsDir() {
		err = os.MkdirAll(target, 0o755)
	} else {
		err = errors.Join(os.MkdirAll(filepath.Dir(target), 0o755), os.WriteFile(target, nil, 0o644))
	}
	if err == nil {
		err = unix.Mount(source, target, "", unix.MS_BIND|unix.MS_REC, "")
	}
	if err == nil && readOnly {
		err = unix.MountSetattr(unix.AT_FDCWD, target, unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	}
	if err != nil {
		return fmt.Errorf("mount %s: %w", at, err)
	}
	return nil
}

// start starts the container's command, or else the program that is named like its image.
func (c *container) start(ctx context.Context) (_ *process, err error) {
	if c.env, err = c.environment(); err != nil {
		return nil, err
	}
	argv := slices.Concat(c.Command, c.Args)
	if len(c.Command) == 0 {
		image, _, _ := strings.Cut(path.Base(c.Image), "@")
		image, _, _ = strings.Cut(image, ":")
		if c.pod.cluster.options.Programs[image] == "" {
			return nil, fmt.Errorf("no program stands in for the image %s", c.Image)
		}
		argv = slices.Insert(argv, 0, image)
	}
	for i := range argv {
		argv[i] = c.env.expand(argv[i])
	}
	return c.exec(ctx, argv)
}

// run runs an init container. A failure counts as a crash, because a real kubelet would back off for
// up to five minutes.
func (c *container) run(ctx context.Context) error {
	process, err := c.start(ctx)
	if err != nil {
		return err
	}
	err = process.wait("the init container " + c.Name)
	if err != nil {
		c.pod.crashed(ctx, err)
	}
	return err
}

// startSidecar starts an init container that runs until ctx ends. An earlier exit counts as a crash.
func (c *container) startSidecar(ctx context.Context) error {
	process, err := c.start(ctx)
	if err != nil {
		return err
	}
	go func() {
		<-process.done
		c.pod.crashed(ctx, fmt.Errorf("the sidecar %s exited: %s", c.Name, process.ProcessState))
	}()
	return nil
}

// exec starts a process in the container. It is killed when ctx ends.
func (c *container) exec(ctx context.Context, argv []string) (*process, error) {
	log, err := os.OpenFile(c.pod.logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, "/usr/bin/env", argv...) // env searches the container's PATH
	cmd.Dir, cmd.Stdout, cmd.Stderr = "/", log, log
	for name, value := range c.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: c.root, Credential: c.credential()}
	if err := c.pod.Do(cmd.Start); err != nil {
		return nil, err
	}
	p := &process{Cmd: cmd, done: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // the result is in ProcessState
		close(p.done)
	}()
	return p, nil
}

func (p *process) wait(what string) error {
	if <-p.done; !p.ProcessState.Success() {
		return fmt.Errorf("%s failed: %s", what, p.ProcessState)
	}
	return nil
}

// credential returns the container's user. A user namespace has only one.
func (c *container) credential() *syscall.Credential {
	if os.Geteuid() != 0 {
		return nil
	}
	own, pod, root := cmp.Or(c.SecurityContext, &corev1.SecurityContext{}), c.pod.Spec.SecurityContext, new(int64)
	return &syscall.Credential{
		Uid:    uint32(*cmp.Or(own.RunAsUser, pod.RunAsUser, root)),
		Gid:    uint32(*cmp.Or(own.RunAsGroup, pod.RunAsGroup, root)),
		Groups: []uint32{uint32(*cmp.Or(pod.FSGroup, root))},
	}
}

func (c *container) preStop(ctx context.Context) error {
	switch hook := cmp.Or(c.Lifecycle, &corev1.Lifecycle{}).PreStop; {
	case hook == nil:
		return nil
	case hook.Sleep != nil:
		wait.Sleep(ctx, time.Duration(hook.Sleep.Seconds)*time.Second)
		return nil
	case hook.Exec != nil:
		process, err := c.exec(ctx, hook.Exec.Command)
		if err != nil {
			return err
		}
		return process.wait("the preStop hook")
	}
	return errors.New("the emulator runs only sleep and exec hooks")
}

// probe runs the HTTP readiness probe. Without one, a container is ready once it has a socket, so
// that a slow machine does not send requests to a process that is still starting.
func (c *container) probe(ctx context.Context, process *process) bool {
	if c.ReadinessProbe == nil || c.ReadinessProbe.HTTPGet == nil {
		return slices.ContainsFunc([]string{"tcp", "tcp6", "udp", "udp6"}, func(table string) bool {
			text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", process.Process.Pid, table))
			return strings.Count(string(text), "\n") > 1 // the first line has the column names
		})
	}
	probe := c.ReadinessProbe.HTTPGet
	port := probe.Port.IntVal
	for _, p := range c.Ports {
		if p.Name != "" && p.Name == probe.Port.StrVal {
			port = p.ContainerPort
		}
	}
	url := strings.ToLower(string(probe.Scheme)) + "://" + net.JoinHostPort(c.pod.IP, strconv.Itoa(int(port))) + probe.Path
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return false
	}
	unverified := &tls.Config{InsecureSkipVerify: true} //nolint:gosec // a kubelet does not verify certificates either
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: unverified}
	res, err := (&http.Client{Transport: transport, Timeout: 30 * time.Second}).Do(req)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	return res.StatusCode == http.StatusOK
}

// settlingTime is how long the probe must succeed before the container is ready.
func (c *container) settlingTime() time.Duration {
	if c.ReadinessProbe == nil {
		return 0
	}
	return time.Duration((c.ReadinessProbe.SuccessThreshold-1)*c.ReadinessProbe.PeriodSeconds) * time.Second
}
