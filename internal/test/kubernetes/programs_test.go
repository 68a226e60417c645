//go:build full

package kubernetes

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "env", append([]string{name}, args...)...)
	cmd.Dir, cmd.Env = "../../..", append(os.Environ(), server.Environment...)
	return cmd
}

// warned finds warnings of the server: deprecated versions, unknown fields, pods
// that are not restricted.
var warned = regexp.MustCompile(`(?im)^warning:.*|warnings\.go.*`)

// try runs a program in the root of the project and returns its output. A warning
// fails the test.
func try(t *testing.T, name string, args ...string) (string, error) {
	t.Helper()
	out, err := command(t.Context(), name, args...).CombinedOutput()
	if warnings := warned.FindAllString(string(out), -1); warnings != nil {
		t.Errorf("%s %s: %s", name, strings.Join(args, " "), strings.Join(warnings, "\n"))
	}
	return string(out), err
}

// must is like try, but fails the test if the program fails.
func must(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := try(t, name, args...)
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return out
}
