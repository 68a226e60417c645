//go:build full

package released

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/short"
)

// firstRoutineBaseline is the oldest release that make api-check compares. It is compatible with those
// before it, so they are compared only in make soak.
const firstRoutineBaseline = "8e015195"

// TestGoAPICompatibility checks that programs written against a release still compile.
func TestGoAPICompatibility(t *testing.T) {
	exceptions, err := readExceptions("interfaces/exceptions.txt", "go")
	if err != nil {
		t.Fatal(err)
	}
	list, err := os.ReadFile("releases.txt")
	if err != nil {
		t.Fatal(err)
	}
	baselines := strings.Fields(string(list))
	all := short.Soaking()
	if !all {
		baselines = baselines[slices.Index(baselines, firstRoutineBaseline):]
	}
	// Every state of main is a release, so a clone is also compared with the one it started from.
	if upstream, err := exec.Command("git", "merge-base", "HEAD", "origin/main").Output(); err == nil {
		baselines = append(baselines, strings.TrimSpace(string(upstream)))
	}
	source := newDeclarations()
	current := source.importable(t, "../..")
	used := map[string]bool{}
	for _, commit := range baselines {
		dir := t.TempDir()
		extract := exec.Command("bash", "-c", `set -o pipefail; git -C ../.. archive "$0" | tar -x -C "$1"`, commit, dir)
		if out, err := extract.CombinedOutput(); err != nil {
			t.Fatalf("check out %s (this needs the full git history): %v\n%s", commit, err, out)
		}
		for _, change := range incompatibleChanges(source.importable(t, dir), current) {
			used[change] = true
			if !exceptions[change] {
				t.Errorf("incompatible with %s: %s", commit, change)
			}
		}
	}
	if t.Failed() {
		t.Log("Keep the old names as thin, deprecated forms. If a break is unavoidable, " +
			`add "go: CHANGE" and the reason to interfaces/exceptions.txt.`)
	}
	for change := range exceptions {
		if all && !used[change] {
			t.Errorf("exceptions.txt lists a change that is compatible with every baseline: %s", change)
		}
	}
}
