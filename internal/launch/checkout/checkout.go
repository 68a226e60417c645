// Package checkout finds the source tree that the current process runs in.
package checkout

import (
	"os"
	"path/filepath"
)

// Root returns the closest enclosing directory that contains a go.mod or a .tools.
func Root() (string, bool) {
	dir, err := os.Getwd()
	if err != nil {
		return "", false
	}
	for {
		for _, mark := range []string{"go.mod", ".tools"} {
			if _, err := os.Stat(filepath.Join(dir, mark)); err == nil {
				return dir, true
			}
		}
		up := filepath.Dir(dir)
		if up == dir {
			return "", false
		}
		dir = up
	}
}
