package inputfile

import (
	"os"
	"strings"
	"testing"
)

func TestExpand(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"b.yaml", "a.yaml", ".hidden.yaml", "c.json", "?.json"} {
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]string{
		"*.yaml":       "a.yaml b.yaml",
		"a.y?ml":       "a.yaml",
		".*.yaml":      ".hidden.yaml",
		"?.json":       "?.json",
		"missing.yaml": "missing.yaml",
		"-":            "-",
		"*.yml":        "no file matches *.yml",
		"[*.yaml":      "[*.yaml: syntax error in pattern",
	} {
		files, err := Expand(path)
		got := strings.Join(files, " ")
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}
