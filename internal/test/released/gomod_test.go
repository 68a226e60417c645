package released_test

import (
	"encoding/json"
	"os/exec"
	"testing"
)

// `go install PACKAGE@VERSION` refuses a module with these directives. TestInstall, which runs that
// command, is only part of make soak.
func TestModuleIsInstallable(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "mod", "edit", "-json", "../../../go.mod").Output()
	if err != nil {
		t.Fatalf("read go.mod: %v", err)
	}
	var module struct{ Replace, Exclude []json.RawMessage }
	if err := json.Unmarshal(out, &module); err != nil {
		t.Fatal(err)
	}
	if len(module.Replace) > 0 || len(module.Exclude) > 0 {
		t.Errorf("go.mod must neither replace nor exclude a module: replace %s, exclude %s", module.Replace, module.Exclude)
	}
}
