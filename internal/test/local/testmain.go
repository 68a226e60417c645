package local

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// RunTests is for a TestMain that must first build or find programs. It calls prepare with a
// temporary directory, runs the tests (m is a *testing.M), removes the directory and returns the
// exit code.
func RunTests(m interface{ Run() int }, prepare func(ctx context.Context, dir string) error) int {
	dir, err := os.MkdirTemp("", "ecp-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	if err = IsolateConfig(filepath.Join(dir, "user-config")); err == nil {
		err = prepare(context.Background(), dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}
