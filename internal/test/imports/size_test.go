package imports_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Dozens of packages import fsm, and each compiles the generic code that is reachable from fsm's
// types again; see fsm/table.go. The size of a small importer's object file measures that work.
func TestImporterOfFSMStaysSmall(t *testing.T) {
	t.Parallel()
	const (
		importer = module + "internal/restore"
		maxBytes = 2_500_000
	)
	out, err := exec.CommandContext(t.Context(), "go", "list", "-export", "-f", "{{.Export}}", importer).Output()
	if err != nil {
		t.Fatalf("compile %s: %v", importer, err)
	}
	object, err := os.Stat(strings.TrimSpace(string(out)))
	if err != nil {
		t.Fatal(err)
	}
	if object.Size() > maxBytes {
		t.Errorf("%s compiles to %d bytes, more than %d: keep generic code out of the fields and methods of fsm's types",
			importer, object.Size(), maxBytes)
	}
}
