//go:build full

package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
)

// releasedBin returns the directory with the programs of the latest release: envoy-control-plane,
// ecpctl and ecp-agent.
func releasedBin(t *testing.T) string {
	t.Helper()
	dir, err := local.ReleasedBinaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestReleasedGuides runs the commands in the latest release's manual, with that release's ecpctl and
// today's nodes.
func TestReleasedGuides(t *testing.T) {
	t.Parallel()
	programs := releasedBin(t)
	if !onDefaultPorts(t, "pebble", "registries", "kubernetes") {
		return
	}
	commit, err := local.LatestRelease()
	if err != nil {
		t.Fatal(err)
	}
	source := t.TempDir()
	const extract = `git -C ../../.. archive "$0" README.md docs deploy | tar -x -C "$1"`
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", extract, commit, source).CombinedOutput(); err != nil {
		t.Fatalf("read the manual of %s: %v\n%s", commit, err, out)
	}
	r := newReader(t, programs)
	r.followRegistries()
	all := inManual(t, source)
	for i := range all { // the changelog's upgrade step for nodes without TLS
		all[i].text = strings.Replace(all[i].text, "serve --node-id ", "serve --peer-tls off --xds-tls off --node-id ", 1)
	}
	r.tryAll(all)
}

// TestUpdateBegins runs the first steps of an upgrade with today's ecpctl, while the nodes still run
// the latest release.
func TestUpdateBegins(t *testing.T) {
	t.Parallel()
	node := filepath.Join(releasedBin(t), "envoy-control-plane")
	c := local.TestCluster(t, local.ClusterOptions{Bin: node, Nodes: 1, Dir: t.TempDir()})
	backup := filepath.Join(t.TempDir(), "before.snapshot")
	for _, step := range []struct{ line, says string }{
		{"backup " + backup + " --verify", "before.snapshot: "},
		{"cluster", "healthy"},
		{"apply -f ../../../deploy/examples/quickstart --fleet edge --dry-run", "fleet edge would be created"},
		{"diff -f ../../../deploy/examples/quickstart --fleet edge", "fleet edge would be created"},
		{"apply -f ../../../deploy/examples/quickstart --fleet edge --wait", "fleet edge: revision 1"},
		{"apply -f ../../../deploy/examples/canary.yaml --fleet edge", "fleet edge: revision 2"},
		{"restore " + backup + " --dry-run", "it can be restored"},
	} {
		args := strings.Fields("--server " + c.URLs()[0] + " " + step.line)
		out, err := exec.CommandContext(t.Context(), filepath.Join(bin, "ecpctl"), args...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), step.says) {
			t.Errorf("ecpctl %s: %v, want %q:\n%s", step.line, err, step.says, out)
		}
	}
}
