//go:build full

package files_test

import (
	"reflect"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
)

func TestChartPodsRunOnTaintedNodes(t *testing.T) {
	all := render(t, chart+"/values-gateway.yaml", "postgresql.enabled=true", "nodeSelector.pool=edge", "tolerations[0].key=edge")
	for name, pod := range pods(all) {
		// A selector could separate an existing database from its volume.
		if len(pod.Spec.Tolerations) != 1 || pod.Spec.NodeSelector["pool"] != "edge" && !strings.Contains(name, "postgresql") {
			t.Errorf("%s has the tolerations %v and the selector %v", name, pod.Spec.Tolerations, pod.Spec.NodeSelector)
		}
	}
}

// `kubectl apply` fails if the pod template of an existing Job changes.
func TestChartNeverChangesAJob(t *testing.T) {
	seen := map[string]*batchv1.Job{}
	for _, values := range []string{"image.tag=", "image.tag=v2", "image.tag=v3", "image.tag=v3,nodeSelector.pool=edge"} {
		all := render(t, chart+"/values-gateway.yaml", values, "fullnameOverride="+strings.Repeat("x", 40))
		each(all, func(name string, job *batchv1.Job) {
			if old := seen[name]; old != nil && !reflect.DeepEqual(old.Spec.Template, job.Spec.Template) {
				t.Errorf("%s changes %s", values, name)
			}
			if job.Spec.TTLSecondsAfterFinished == nil || len(job.Name) > 63 {
				t.Errorf("%s is never deleted, or its name is too long", name)
			}
			seen[name] = job
		})
	}
}
