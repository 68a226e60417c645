//go:build full

package local

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFindDebianInstallsAMissingModule(t *testing.T) {
	for name, c := range map[string]struct {
		pkg, query string
		installs   bool
	}{
		"an unknown module":     {"libnginx-mod-stream", "exit 1", true},
		"a removed module":      {"libnginx-mod-stream", "printf config-files", true},
		"an installed module":   {"libnginx-mod-stream", "printf installed", false},
		"a system without dpkg": {"libnginx-mod-stream", "", false},
		"an unpackaged program": {"nginx", "exit 1", false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("PATH", dir)
			t.Setenv("TMPDIR", dir) // avoids the lock of a real installation
			scripts := map[string]string{"nginx": "exit 0", "apt-get": `echo "$*" >>"$0.log"`}
			if c.query != "" {
				scripts["dpkg-query"] = c.query
			}
			for program, text := range scripts {
				if err := os.WriteFile(filepath.Join(dir, program), []byte("#!/bin/sh\n"+text+"\n"), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			path, err := FindDebian(t.Context(), "nginx", c.pkg)
			if err != nil || path != filepath.Join(dir, "nginx") {
				t.Fatalf("got %q, %v", path, err)
			}
			calls, _ := os.ReadFile(filepath.Join(dir, "apt-get.log")) // missing if apt-get did not run
			if strings.Contains(string(calls), c.pkg) != c.installs {
				t.Errorf("apt-get was called with %q", calls)
			}
		})
	}
}
