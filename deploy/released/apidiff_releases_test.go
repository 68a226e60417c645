//go:build full

package released

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// apiBaselines are the releases whose Go API is compared with the working tree. Add a release
// when it has exported new names.
var apiBaselines = []string{
	"60ef390", "a874b7c2", "d5865d40", "b8d18a54", "cda07e36", "9594144c", "2e3b1bf0", "2b546ee0", "8c858aa0",
	"8e015195", "bd5a5b39", "90d7a593", "5520b473", "cc3929e8", "b45b9995", "cc3a0976", "345e18a2",
}

// TestGoAPICompatibility checks that programs written against a release still compile.
func TestGoAPICompatibility(t *testing.T) {
	exceptions, err := readExceptions("interfaces/exceptions.txt", "go")
	if err != nil {
		t.Fatal(err)
	}
	baselines := apiBaselines
	// Every state of main is a release, so a clone is also compared with the one it started from.
	if upstream, err := exec.Command("git", "merge-base", "HEAD", "origin/main").Output(); err == nil {
		baselines = append(slices.Clone(baselines), strings.TrimSpace(string(upstream)))
	}
	current, used := importablePackages(t, "../.."), map[string]bool{}
	for _, commit := range baselines {
		dir := t.TempDir()
		extract := exec.Command("bash", "-c", `set -o pipefail; git -C ../.. archive "$0" | tar -x -C "$1"`, commit, dir)
		if out, err := extract.CombinedOutput(); err != nil {
			t.Fatalf("check out %s (this needs the full git history): %v\n%s", commit, err, out)
		}
		for _, change := range incompatibleChanges(importablePackages(t, dir), current) {
			if used[change] = true; !exceptions[change] {
				t.Errorf("incompatible with %s: %s", commit, change)
			}
		}
	}
	if t.Failed() {
		t.Log("Keep the old names as thin, deprecated forms. If a break is unavoidable, " +
			`add "go: CHANGE" and the reason to interfaces/exceptions.txt.`)
	}
	for change := range exceptions {
		if !used[change] {
			t.Errorf("exceptions.txt lists a change that is compatible with every baseline: %s", change)
		}
	}
}

// importablePackages loads the packages of the module in dir that another module can import.
func importablePackages(t *testing.T, dir string) goPackages {
	t.Helper()
	load := func(mode packages.LoadMode, patterns ...string) []*packages.Package {
		all, err := packages.Load(&packages.Config{Context: t.Context(), Dir: dir, Mode: packages.NeedName | mode}, patterns...)
		if err != nil || packages.PrintErrors(all) > 0 {
			t.Fatalf("load the packages in %s: %v", dir, err)
		}
		return all
	}
	// Loading the types compiles a package, so the others are excluded first.
	var paths []string
	for _, p := range load(packages.NeedFiles, "./...") {
		if p.Name != "main" && len(p.GoFiles) > 0 && !slices.Contains(strings.Split(p.PkgPath, "/"), "internal") {
			paths = append(paths, p.PkgPath)
		}
	}
	importable := goPackages{}
	for _, p := range load(packages.NeedModule|packages.NeedTypes, paths...) {
		importable[strings.TrimPrefix(p.PkgPath, p.Module.Path+"/")] = p.Types
	}
	return importable
}
