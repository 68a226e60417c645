//go:build full

package monitoring_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var commandText = regexp.MustCompile("`((?:ecpctl|envoy-control-plane) [^`]+)`")

// TestRunbookCommandsExist: our programs accept each of their commands in the
// runbooks. The test does not check that a command reaches a server.
func TestRunbookCommandsExist(t *testing.T) {
	t.Parallel()
	tried := 0
	for _, file := range glob(t, filepath.Join(runbooks, "*.md")) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range commandText.FindAllStringSubmatch(string(text), -1) {
			args := strings.Fields(m[1])
			cmd := exec.CommandContext(t.Context(), nodeBinary, append(args[1:], "--help")...)
			if args[0] == "ecpctl" {
				cmd = exec.CommandContext(t.Context(), ecpctl, append(args[1:], "--server", "http://127.0.0.1:1", "--timeout", "1ms")...)
				cmd.Env = []string{}
			}
			tried++
			out, err := cmd.CombinedOutput()
			if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 2 {
				t.Errorf("%s: %s:\n%s", filepath.Base(file), m[1], out)
			}
		}
	}
	if tried < 30 {
		t.Errorf("found only %d commands", tried)
	}
}
