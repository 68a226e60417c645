//go:build full

package kubernetes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
)

// helm4Release is a release that Helm 4 manages. Helm 4 uses server-side apply, so it refuses to
// change a field that kubectl has written.
type helm4Release struct {
	t                  *testing.T
	namespace, helmDir string
}

func installWithHelm4(t *testing.T, namespace string) helm4Release {
	t.Helper()
	paths, err := local.Make(t.Context(), "helm4")
	if err != nil {
		t.Fatal(err)
	}
	r := helm4Release{t: t, namespace: namespace, helmDir: filepath.Dir(paths[0])}
	chart{namespace: namespace}.prepare(t)
	r.must(`helm -n $NS install envoy-control $CHART --values ` + plaintextValues + ` \
		--set namespace.create=false,autoscaling.enabled=false,replicaCount=3,persistence.whenScaled=Delete,image.tag=v1`)
	r.wantImage("envoy-control-plane:v1")
	return r
}

// try runs shell commands, which can use $NS, $CHART and the functions upgrade and update.
func (r helm4Release) try(commands string) (string, error) {
	r.t.Helper()
	const functions = `
upgrade() { helm -n $NS upgrade envoy-control $CHART --reuse-values "$@"; }
update() { deploy/scripts/rolling-update.sh --kubernetes --namespace $NS "$@"; }
`
	variables := "PATH='" + r.helmDir + "':$PATH NS=" + r.namespace + " CHART=deploy/helm/envoy-control"
	return try(r.t, "bash", "-euo", "pipefail", "-c", variables+functions+commands)
}

func (r helm4Release) must(commands string) {
	r.t.Helper()
	if out, err := r.try(commands); err != nil {
		r.t.Fatalf("%s: %v\n%s", commands, err, out)
	}
}

func (r helm4Release) wantFailure(commands, message string) {
	r.t.Helper()
	if out, err := r.try(commands); err == nil || !strings.Contains(out, message) {
		r.t.Fatalf("%s: got %v, want a failure with %q\n%s", commands, err, message, out)
	}
}

func (r helm4Release) wantImage(want string) {
	r.t.Helper()
	ready(r.t, r.namespace, release, 3)
	if got := images(r.t, r.namespace); got != want {
		r.t.Fatalf("the nodes run %s, want %s", got, want)
	}
}

func TestHelm4UpgradesAfterRollingUpdate(t *testing.T) {
	t.Parallel()
	r := installWithHelm4(t, "helm4-update")
	r.wantFailure("update --image ecp:v2", "pass its chart with --chart")

	pinned := "registry.example.com:5000/ecp@sha256:" + strings.Repeat("a", 64)
	r.must("update --chart $CHART --image " + pinned + "; upgrade")
	r.wantImage(pinned)

	const tagged = "registry.example.com:5000/ecp:2"
	r.must("update --chart $CHART --image " + tagged + "; upgrade")
	r.wantImage(tagged)
}

func TestHelm4RollsBackAStalledUpdate(t *testing.T) {
	t.Parallel()
	r := installWithHelm4(t, "helm4-rollback")
	r.wantFailure("update --chart $CHART --timeout 5 --image ecp:"+neverPulled, "still uses envoy-control-plane:v1")
	r.wantFailure("update --chart $CHART --timeout 15 --image ecp:"+neverReady, "rolling back to envoy-control-plane:v1")
	r.must("upgrade")
	r.wantImage("envoy-control-plane:v1")
}

// Rolling back to the release's image would be a downgrade if kubectl has set a newer one.
func TestHelm4TakesBackTheImage(t *testing.T) {
	t.Parallel()
	r := installWithHelm4(t, "helm4-conflict")
	r.must("kubectl -n $NS set image statefulset/envoy-control api=envoy-control-plane:v2")
	r.wantFailure("upgrade", "conflict")
	r.wantFailure("update --chart $CHART --image envoy-control-plane:v3", "add --force-conflicts")
	r.must("upgrade --set image.tag=v3 --force-conflicts; upgrade --set image.tag=v4")
	r.wantImage("envoy-control-plane:v4")
}

func TestHelm4UpgradesAfterRecovery(t *testing.T) {
	t.Parallel()
	r := installWithHelm4(t, "helm4-recovery")
	runbook, err := os.ReadFile("../../../deploy/runbooks/NoQuorum.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(runbook), "# On Kubernetes\n")
	// No containers run here, so there is no data to recover.
	section = strings.NewReplacer("-n envoy-control", "-n $NS", "deploy/scripts/offline.sh", "#").Replace(section)
	blocks := strings.Split(section, "```\n")
	if len(blocks) == 1 {
		t.Fatal("the runbook has no commands for Kubernetes")
	}
	for i := 1; i < len(blocks); i += 2 {
		r.must(blocks[i])
	}
	r.must("upgrade --set replicaCount=4")
	set := ready(t, r.namespace, release, 4)
	if got := set.Spec.PersistentVolumeClaimRetentionPolicy.WhenScaled; got != "Delete" {
		t.Errorf("after the upgrade, whenScaled is %s, want Delete", got)
	}
}
