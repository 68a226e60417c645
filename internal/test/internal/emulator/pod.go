//go:build linux

package emulator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/org/envoy-control-plane/internal/test/namespace"
	"github.com/org/envoy-control-plane/internal/wait"
)

// backoff is the time before a container is started again.
const backoff = time.Second

// Pod is a pod that the kubelet has started. It may have init containers, sidecars and one main container.
type Pod struct {
	// Pod is the object as it was when the pod started.
	*corev1.Pod

	IP string

	cluster      *Cluster
	host         *namespace.Host
	dir, logFile string
	// terminate begins the graceful termination.
	terminate context.CancelFunc
	// Only the goroutine of run uses the remaining fields.
	volumes  map[string]*volume
	restarts int32
}

// Do runs f in the pod's network namespace. Processes that f starts inherit the namespace.
func (p *Pod) Do(f func() error) error { return p.host.Do(f) }

// Log returns the output of the pod's containers.
func (p *Pod) Log() string {
	text, _ := os.ReadFile(p.logFile) // missing before the first container starts
	return string(text)
}

// LogTail returns the end of the log.
func (p *Pod) LogTail() string {
	log := p.Log()
	return log[max(0, len(log)-4000):]
}

// run runs the pod until running ends, and then stops and deletes it. When ctx ends, the pod is killed.
func (p *Pod) run(ctx, running context.Context) {
	defer p.host.Close()
	if err := p.runContainers(ctx, running); err != nil {
		p.crashed(ctx, err)
	}
	<-running.Done()
	now := metav1.DeleteOptions{GracePeriodSeconds: new(int64), Preconditions: metav1.NewUIDPreconditions(string(p.UID))}
	p.retry(ctx, func() error {
		return ignoreStale(p.cluster.client.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, now))
	})
}

func (p *Pod) runContainers(ctx, running context.Context) error {
	if len(p.Spec.Containers) > 1 {
		return errors.New("the emulator runs only one container in a pod")
	}
	if err := p.Do(p.setSysctls); err != nil {
		return err
	}
	if !p.retry(running, func() error { return p.syncVolumes(running) }) {
		return nil
	}
	p.report(ctx, corev1.PodPending, false, corev1.ContainerState{})
	for i := range p.Spec.InitContainers {
		c, err := p.newContainer(&p.Spec.InitContainers[i])
		if err != nil {
			return err
		}
		run := c.run
		if c.RestartPolicy != nil {
			run = c.startSidecar
		}
		if !p.retry(running, func() error { return run(running) }) {
			return nil
		}
	}
	c, err := p.newContainer(&p.Spec.Containers[0])
	if err != nil {
		return err
	}
	for ; running.Err() == nil; p.restarts++ {
		var process *process
		if !p.retry(running, func() (err error) { process, err = c.start(ctx); return err }) {
			return nil
		}
		p.supervise(running, c, process)
		if running.Err() != nil {
			return p.stop(ctx, c, process)
		}
		if !p.exited(ctx, process) {
			return nil
		}
		wait.Sleep(running, backoff)
	}
	return nil
}

// setSysctls must run in the pod's network namespace.
func (p *Pod) setSysctls() (err error) {
	for _, s := range p.Spec.SecurityContext.Sysctls {
		if !strings.HasPrefix(s.Name, "net.") { // any other would change the host
			return fmt.Errorf("the emulator cannot set the sysctl %s", s.Name)
		}
		err = errors.Join(err, os.WriteFile("/proc/sys/"+strings.ReplaceAll(s.Name, ".", "/"), []byte(s.Value), 0))
	}
	return err
}

// supervise reports the container's readiness and updates the volumes, until the process exits or
// ctx ends.
func (p *Pod) supervise(ctx context.Context, c *container, process *process) {
	state := corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.Now()}}
	p.report(ctx, corev1.PodRunning, false, state)
	failed, ready := time.Now(), false
	for {
		// The first success is seen sooner than by a real kubelet, which shortens the tests.
		period := 2 * interval
		if ready {
			period = time.Second
		}
		select {
		case <-ctx.Done():
			return
		case <-process.done:
			return
		case <-time.After(period):
		}
		if err := p.syncVolumes(ctx); err != nil && !apierrors.IsNotFound(err) {
			p.logf(ctx, err)
		}
		passed := c.probe(ctx, process)
		if !passed {
			failed = time.Now()
		}
		if now := passed && time.Since(failed) > c.settlingTime(); now != ready {
			ready = now
			p.report(ctx, corev1.PodRunning, ready, state)
		}
	}
}

// exited reports a container's exit, and returns whether it must be restarted.
func (p *Pod) exited(ctx context.Context, process *process) (restart bool) {
	code := process.ProcessState.ExitCode()
	state := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: int32(code), FinishedAt: metav1.Now()}}
	switch policy := p.Spec.RestartPolicy; {
	case policy != corev1.RestartPolicyAlways && code == 0:
		p.report(ctx, corev1.PodSucceeded, false, state)
	case policy == corev1.RestartPolicyNever:
		p.report(ctx, corev1.PodFailed, false, state)
	default:
		p.crashed(ctx, fmt.Errorf("the container exited: %s", process.ProcessState))
		p.report(ctx, corev1.PodRunning, false, state)
		return true
	}
	return false
}

// stop runs the preStop hook, sends SIGTERM, and waits for the process within the grace period.
func (p *Pod) stop(ctx context.Context, c *container, process *process) error {
	grace, cancel := context.WithTimeout(ctx, time.Duration(*p.Spec.TerminationGracePeriodSeconds)*time.Second)
	defer cancel()
	err := c.preStop(grace)
	_ = process.Process.Signal(syscall.SIGTERM) // fails if the process has exited
	select {
	case <-process.done:
		if process.ProcessState.ExitCode() > 0 && p.Spec.RestartPolicy == corev1.RestartPolicyAlways {
			err = errors.Join(err, fmt.Errorf("after SIGTERM: %s", process.ProcessState))
		}
		return err
	case <-grace.Done():
		return errors.Join(errors.New("the container outlasted its grace period"), err, process.Process.Kill())
	}
}

// report writes the pod's status. The state is that of the main container.
func (p *Pod) report(ctx context.Context, phase corev1.PodPhase, ready bool, state corev1.ContainerState) {
	main := &p.Spec.Containers[0]
	status := corev1.PodStatus{
		Phase: phase, StartTime: &p.CreationTimestamp, HostIP: hostIP, PodIP: p.IP, PodIPs: []corev1.PodIP{{IP: p.IP}},
		ContainerStatuses: []corev1.ContainerStatus{{Name: main.Name, Image: main.Image, Ready: ready, RestartCount: p.restarts, State: state}},
	}
	for kind, met := range map[corev1.PodConditionType]bool{
		corev1.PodInitialized: phase != corev1.PodPending, corev1.ContainersReady: ready, corev1.PodReady: ready,
	} {
		condition := corev1.PodCondition{Type: kind, Status: corev1.ConditionFalse, LastTransitionTime: metav1.Now()}
		if met {
			condition.Status = corev1.ConditionTrue
		}
		status.Conditions = append(status.Conditions, condition)
	}
	p.retry(ctx, func() error {
		// With the UID, the patch is invalid for a later pod of the same name.
		patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": p.UID}, "status": status})
		if err != nil {
			return err
		}
		pods := p.cluster.client.CoreV1().Pods(p.Namespace)
		if _, err = pods.Patch(ctx, p.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status"); apierrors.IsInvalid(err) {
			p.logf(ctx, err)
			return nil
		}
		return ignoreStale(err)
	})
}

// retry calls f until it succeeds, and returns false if ctx ends first.
func (p *Pod) retry(ctx context.Context, f func() error) bool {
	for logged := ""; ctx.Err() == nil; wait.Sleep(ctx, backoff) {
		err := f()
		if err == nil {
			return true
		}
		if err.Error() != logged {
			logged = err.Error()
			p.logf(ctx, err)
		}
	}
	return false
}

func (p *Pod) logf(ctx context.Context, err error) {
	if ctx.Err() == nil {
		p.cluster.options.Logf("pod %s/%s: %v", p.Namespace, p.Name, err)
	}
}

func (p *Pod) crashed(ctx context.Context, err error) {
	if ctx.Err() == nil {
		p.cluster.options.Crashed(fmt.Errorf("pod %s/%s: %w\n%s", p.Namespace, p.Name, err, p.LogTail()))
	}
}
