//go:build full

package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/internal/releases"
	"github.com/org/envoy-control-plane/internal/test/local"
)

func pinnedBin(t *testing.T, commit string) string {
	t.Helper()
	bin, err := local.ReleasedPrograms(t.Context(), commit, releases.Programs(commit)...)
	if err != nil {
		t.Fatal(err)
	}
	return bin
}

// TestReleasedGuides runs the ecpctl commands in the guides of a released version, with nodes of that version and an
// ecpctl of today, and the other way round.
func TestReleasedGuides(t *testing.T) {
	t.Parallel()
	old, guides := pinnedBin(t, releases.Baseline), t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec",
		`git -C ../../.. archive "$0" README.md docs | tar -x -C "$1"`, releases.Baseline, guides).CombinedOutput(); err != nil {
		t.Fatalf("read the guides of %s: %v\n%s", releases.Baseline, err, out)
	}
	files, err := filepath.Glob(filepath.Join(guides, "docs", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	var all []printed
	for _, file := range append(files, filepath.Join(guides, "README.md")) {
		for _, p := range inMarkdown(t, file) {
			if strings.Contains(p.text, "ecpctl ") {
				all = append(all, p)
			}
		}
	}
	if len(all) == 0 {
		t.Fatal("found no command in the guides")
	}
	for name, with := range map[string]struct{ nodes, tools string }{"old nodes": {old, bin}, "old ecpctl": {bin, old}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if onDefaultPorts(t, "pebble") {
				newReader(t, with.nodes, with.tools).tryAll(all)
			}
		})
	}
}

// TestUpdateBegins runs the first steps of an update with the new ecpctl, while all nodes still have an earlier version.
func TestUpdateBegins(t *testing.T) {
	t.Parallel()
	c := local.TestCluster(t, local.ClusterOptions{Bin: filepath.Join(pinnedBin(t, releases.Oldest), "envoy-control-plane"), Nodes: 1, Dir: t.TempDir()})
	ecpctl := func(line string) (said string, err error) {
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "ecpctl"), strings.Fields("--server "+c.URLs()[0]+" "+line)...)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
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
		if said, err := ecpctl(step.line); err != nil || !strings.Contains(said, step.says) {
			t.Errorf("ecpctl %s: %v, want %q:\n%s", step.line, err, step.says, said)
		}
	}
	for _, line := range []string{
		"rollout status --fleet edge", "whoami", "bindings list", "secrets delete token --force", "create fleet other --strategy canary",
		"apply -f ../../../deploy/examples/quickstart --fleet edge --strategy now",
	} {
		if said, err := ecpctl(line); err == nil || !strings.Contains(said, "older than ecpctl: upgrade the nodes first") {
			t.Errorf("ecpctl %s does not say that the nodes are too old (%v):\n%s", line, err, said)
		}
	}
}
