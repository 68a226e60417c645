//go:build full

package kubernetes

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	plain    = "envoy-control" // the namespace of deploy/k8s
	plainSet = "api-server"
)

// applyPlain applies deploy/k8s with the command from its own comment.
func applyPlain(t *testing.T) string {
	t.Helper()
	return must(t, "kubectl", "apply", "-k", "deploy/k8s", "--validate=strict", "--warnings-as-errors")
}

// installPlain installs deploy/k8s and waits until its nodes are ready.
func installPlain(t *testing.T) *appsv1.StatefulSet {
	t.Helper()
	cleared(t, plain)
	applyPlain(t)
	must(t, "kubectl", "-n", plain, "create", "secret", "generic", "envoy-control-secrets", "--from-literal=JWT_SECRET="+strings.Repeat("s", 64))
	return ready(t, plain, plainSet, 3)
}

// TestManifests: the documented installation works in an empty cluster, both with
// Helm and with the plain manifests. The server accepts the manifests without a
// warning, and a second apply changes nothing.
func TestManifests(t *testing.T) {
	t.Parallel()
	t.Run("with Helm", installsAsTheReadmeSays)
	t.Run("plain", installsPlain)
}

// installsAsTheReadmeSays runs the commands of docs/deploy/helm.md.
func installsAsTheReadmeSays(t *testing.T) {
	cleared(t, plain)
	text, err := os.ReadFile("../../../docs/deploy/helm.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## Without TLS\n")
	parts := strings.SplitN(section, "```", 3)
	if len(parts) != 3 || strings.Count(parts[1], "kubectl ") != 3 || strings.Count(parts[1], "helm ") != 2 {
		t.Fatalf("the README has unexpected commands\n%s", section)
	}
	shell(t, parts[1])
	ready(t, plain, release, 3)
	must(t, "helm", "-n", plain, "uninstall", release, "--wait")
}

func installsPlain(t *testing.T) {
	set := installPlain(t)
	// If a list is replaced as a whole, kubectl reports "configured" even without a
	// change. So the test looks at the difference.
	must(t, "kubectl", "diff", "-k", "deploy/k8s")
	applyPlain(t)
	if now := get[appsv1.StatefulSet](t, setPath(plain, plainSet)); now.Generation != set.Generation || *now.Spec.Replicas != 3 {
		t.Errorf("after a second apply the StatefulSet has generation %d, was %d, and asks for %d pods", now.Generation, set.Generation, *now.Spec.Replicas)
	}
	// Kubernetes would delete the finished Job and its pod only after ten minutes.
	must(t, "kubectl", "-n", plain, "delete", "job", plainSet+"-create-keys", "--cascade=foreground")
	must(t, "kubectl", "apply", "-f", "deploy/k8s/example/secret.yaml", "--server-side", "--force-conflicts", "--dry-run=server", "--validate=strict")

	for name, pod := range pods(t, plain) {
		// The ZONE of the nodes comes from this label.
		if zone := pod.Labels[corev1.LabelTopologyZone]; !strings.HasPrefix(zone, "zone-") {
			t.Errorf("%s has the zone %q", name, zone)
		}
	}
	t.Run("restricted", refusesOtherPods)
	t.Run("scaled", scalesBehindTheVoters)
	t.Run("evicted", evictsOne)
	t.Run("updated", updates)
	t.Run("not updated", updatesWholeOnesOnly)
	t.Run("applied after updates", func(t *testing.T) {
		applyPlain(t)
		ready(t, plain, plainSet, 3)
		if got := images(t, plain); got == updated {
			t.Errorf("the nodes still run %s", got)
		}
	})
	t.Run("blue and green", movesToGreen)
}

// refusesOtherPods: the namespace refuses a pod that is not restricted. (It
// accepts the nodes' pods, because they run.)
func refusesOtherPods(t *testing.T) {
	pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "any"}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "any", Image: "any:1"}}}}
	err := server.do(t.Context(), request{method: http.MethodPost, path: podsPath(plain), body: pod}, nil)
	if err == nil || !strings.Contains(err.Error(), `violates PodSecurity \"restricted:latest\"`) {
		t.Errorf("a pod that may run as root: %v", err)
	}
}

// scalesBehindTheVoters: four pods are added and removed at once. The first three
// pods stay, and the autoscaler keeps the minimum.
func scalesBehindTheVoters(t *testing.T) {
	before := pods(t, plain)
	scale := func(to string) { must(t, "kubectl", "-n", plain, "scale", "statefulset/"+plainSet, "--replicas="+to) }
	scale("7")
	ready(t, plain, plainSet, 7)
	scale("3")
	ready(t, plain, plainSet, 3)
	scale("1")
	ready(t, plain, plainSet, 3)
	after := pods(t, plain)
	if first := plainSet + "-0"; after[first].UID != before[first].UID || len(after) != 3 {
		t.Errorf("with %d pods, the first pod was replaced", len(after))
	}
	claims := get[corev1.PersistentVolumeClaimList](t, "/api/v1/namespaces/"+plain+"/persistentvolumeclaims")
	if len(claims.Items) != 7 {
		t.Errorf("%d of 7 volumes remain", len(claims.Items))
	}
}

// evictsOne: the budget allows one eviction, and the next one only when the first
// pod is back.
func evictsOne(t *testing.T) {
	evict := func(pod string) error {
		eviction := policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: pod, Namespace: plain}}
		return server.do(t.Context(), request{method: http.MethodPost, path: podsPath(plain) + "/" + pod + "/eviction", body: eviction}, nil)
	}
	node.hold(plain, true)
	testkit.Eventually(t, "evict the first", func() error { return evict(plainSet + "-0") })
	err := evict(plainSet + "-1")
	if r, ok := errors.AsType[*refusal](err); !ok || r.code != http.StatusTooManyRequests {
		t.Errorf("a second eviction at the same time: %v", err)
	}
	node.hold(plain, false)
	ready(t, plain, plainSet, 3)
	testkit.Eventually(t, "evict the second", func() error { return evict(plainSet + "-1") })
	ready(t, plain, plainSet, 3)
}

// TestStrictness: the strict checks of the other tests do refuse mistakes.
func TestStrictness(t *testing.T) {
	text, err := os.ReadFile("../../../deploy/k8s/statefulset.yaml")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "set.yaml")
	wrong := strings.Replace(string(text), "\nspec:\n", "\nspec:\n  minReadySecond: 5\n", 1)
	if err := os.WriteFile(file, []byte(wrong), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := try(t, "kubectl", "create", "-f", file, "--dry-run=server", "--validate=strict")
	if err == nil || !strings.Contains(out, `unknown field "spec.minReadySecond"`) {
		t.Errorf("%v\n%s", err, out)
	}
}
