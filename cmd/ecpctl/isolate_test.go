package main

import (
	"context"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// TestMain keeps the tests away from the user's contexts.
func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "ecpctl-config-")
	if err = errors.Join(err, os.Setenv("XDG_CONFIG_HOME", dir), os.Unsetenv("ECP_CONTEXT")); err != nil {
		panic(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	m.Run()
}

// run runs one command line and returns the exit code. Unlike main, it ignores an installed node.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	env := cli.NewEnv(stdin, stdout, stderr)
	root := rootCommand(env)
	// Cobra keeps flag completions in a global map. They refer to env, and through it to all commands,
	// which would add up to a gigabyte over these tests.
	defer root.ResetCommands()
	return env.Execute(ctx, root, args)
}
