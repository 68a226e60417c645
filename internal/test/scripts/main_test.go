//go:build full

// Package scripts_test runs the scripts in deploy/scripts against real nodes, Postgres, S3 and
// Envoy. Only kubectl is a fake, which records its calls; internal/test/kubernetes runs the scripts
// with the real kubectl.
package scripts_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/internal/workdir"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// Paths of the binaries under test and of Debian's shellcheck.
var bin, shellcheck string

func TestMain(m *testing.M) {
	workdir.Enter("scripts")
	os.Exit(local.RunTests(m, func(ctx context.Context, _ string) (err error) {
		var failed error
		bin, failed = local.Binaries(ctx)
		shellcheck, err = local.FindDebian(ctx, "shellcheck", "shellcheck")
		// pg_dump must not be older than the server, so both are Debian's.
		for program, pkg := range map[string]string{"jq": "jq", "curl": "curl", "postgres": "postgresql"} {
			_, missing := local.FindDebian(ctx, program, pkg)
			err = errors.Join(err, missing)
		}
		return errors.Join(err, failed)
	}))
}

// script is one run of a script.
type script struct {
	name string
	args []string
	env  []string
}

func (s script) command(t *testing.T) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "./"+s.name, s.args...)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "DATABASE_URL=")
	cmd.Env = append(cmd.Env, s.env...)
	return cmd
}

// run returns the exit code and the output, with standard error.
func (s script) run(t *testing.T) (int, string) {
	t.Helper()
	out, err := s.command(t).CombinedOutput()
	exit, ok := errors.AsType[*exec.ExitError](err)
	if err != nil && !ok {
		t.Fatal(err)
	}
	if ok {
		return exit.ExitCode(), string(out)
	}
	return 0, string(out)
}

// must runs a script, which must succeed, and returns its output.
func (s script) must(t *testing.T) string {
	t.Helper()
	code, out := s.run(t)
	if code != 0 {
		t.Fatalf("%s %s: exit code %d\n%s", s.name, strings.Join(s.args, " "), code, out)
	}
	return out
}

// scripts returns the scripts that operators run.
func scripts(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob("*.sh")
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, f := range files {
		if f != "common.sh" {
			found = append(found, f)
		}
	}
	return found
}
