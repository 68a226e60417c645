// Package workdir runs a test suite in the directory of the deployment files that it tests, so
// that relative paths mean the same to the tests as to an operator.
package workdir

import (
	"fmt"
	"os"
	"path/filepath"
)

// Enter changes to a directory given relative to deploy/. It is for the TestMain of a package
// directly below internal/test, and exits the process on failure.
func Enter(dir string) {
	if err := os.Chdir(filepath.Join("..", "..", "..", "deploy", dir)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
