//go:build linux

package namespace

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"
)

// testVariable holds the name of the test that a process runs for Enter.
const testVariable = "ECP_NAMESPACE_TEST"

// Enter gives a single test its own network, mount and PID namespaces, so that it can use fixed
// ports. It reports whether the caller is inside them; if not, the test is over and must return.
//
// Outside, Enter calls prepare, which must download everything that the test needs, because only
// loopback is available inside. It then runs the test again in a new process, with the variables
// added to its environment, and fails if the test fails there.
func Enter(t *testing.T, prepare func() error, variables ...string) bool {
	t.Helper()
	if os.Getenv(testVariable) == t.Name() {
		if err := Settle(); err != nil {
			t.Fatal(err)
		}
		return true
	}
	if err := prepare(); err != nil {
		t.Fatal(err)
	}
	args := []string{"-test.v", "-test.run=^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"}
	if deadline, ok := t.Deadline(); ok {
		// The inner test times out first, so that its output is not lost.
		args = append(args, "-test.timeout="+(time.Until(deadline)*9/10).String())
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...) //nolint:gosec // itself
	// An HTTP proxy from the environment is unreachable inside.
	cmd.Env = append(os.Environ(), testVariable+"="+t.Name(), "no_proxy=*", "NO_PROXY=*")
	cmd.Env = append(cmd.Env, variables...)
	cmd.SysProcAttr = apart()
	out, err := cmd.CombinedOutput()
	t.Logf("in new namespaces:\n%s", out)
	switch {
	case cmd.ProcessState == nil:
		t.Errorf("cannot create namespaces (this needs root, or user namespaces): %v", err)
	case err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()+" "):
		t.Errorf("the test did not pass in its namespaces: %s", cmd.ProcessState)
	}
	return false
}
