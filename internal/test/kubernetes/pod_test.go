//go:build full

package kubernetes

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/internal/test/internal/emulator"
)

// startedPod is a pod of the emulator or of the real node.
type startedPod struct {
	*corev1.Pod
	containers

	IP string
}

// containers gives access to the inside of a pod.
type containers interface {
	Log() string
	// Volume returns the directory of an emptyDir volume.
	Volume(name string) string
	// bash runs a script in the pod's network, and returns its output.
	bash(t *testing.T, script string) string
}

type emulatedContainers struct{ *emulator.Pod }

func (c emulatedContainers) bash(t *testing.T, script string) (out string) {
	if err := c.Do(func() (err error) {
		out, err = try(t, "bash", "-c", script)
		return err
	}); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// Pods returns the started pods whose names have a prefix. The emulator includes deleted ones.
func (g *guide) Pods(prefix string) (found []startedPod) {
	if g.onRealNode() {
		return realPods(g.t, prefix)
	}
	for _, pod := range g.Cluster.Pods(prefix) {
		found = append(found, startedPod{pod.Pod, emulatedContainers{pod}, pod.IP})
	}
	return found
}
