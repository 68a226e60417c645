package imports_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

// maxImportable limits the packages that another module can import. A new package belongs in a
// directory named internal.
const maxImportable = 37

func TestImportablePackages(t *testing.T) {
	t.Parallel()
	const libraries = `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`
	out, err := exec.CommandContext(t.Context(), "go", "list", "-tags", "full", "-f", libraries, "../../../...").Output()
	if err != nil || len(out) == 0 {
		t.Fatalf("list the packages: %v", err)
	}
	var importable []string
	for name := range strings.FieldsSeq(strings.ReplaceAll(string(out), module, "")) {
		if slices.Contains(strings.Split(name, "/"), "internal") {
			continue
		}
		importable = append(importable, name)
		if matches([]string{"cmd"}, name) {
			t.Errorf("%s is importable, but cmd has only programs: move it to a directory named internal", name)
		}
	}
	if len(importable) > maxImportable {
		t.Errorf("%d packages are importable, more than %d:\n%s", len(importable), maxImportable, strings.Join(importable, "\n"))
	}
}

// This reads the files, because go list omits other modules, such as the sample client.
func TestDeployHasOnlyDeploymentFiles(t *testing.T) {
	t.Parallel()
	allowed := []string{
		"deploy/clients/go",
		// These embed the files beside them.
		"deploy/examples", "deploy/packages/agent",
	}
	err := fs.WalkDir(os.DirFS("../../.."), "deploy", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		// The guide for clients generates code into these directories, which Git ignores.
		if entry.IsDir() && (entry.Name() == "node_modules" || strings.HasPrefix(entry.Name(), "controlplane")) {
			return fs.SkipDir
		}
		if path.Ext(file) == ".go" && !slices.Contains(allowed, path.Dir(file)) {
			t.Errorf("%s does not belong in deploy: move it to internal/test or internal/tools", file)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
