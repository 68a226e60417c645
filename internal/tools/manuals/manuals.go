// Package manuals generates the man pages for the .deb and .rpm packages. Only tests import it.
package manuals

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Write writes man pages for root and its subcommands to the directory in ECP_MANUALS, which
// prepare.sh sets, or to dir if that variable is empty. It fails the test if a command has no page.
func Write(t testkit.TB, dir string, root *cobra.Command) {
	t.Helper()
	dir = cmp.Or(os.Getenv("ECP_MANUALS"), dir)
	root.DisableAutoGenTag = true
	header := &doc.GenManHeader{Section: "1", Source: root.Name(), Manual: root.Short}
	if err := doc.GenManTree(root, header, dir); err != nil {
		t.Fatalf("man pages of %s: %v", root.Name(), err)
	}
	for _, cmd := range root.Commands() {
		page := filepath.Join(dir, root.Name()+"-"+cmd.Name()+".1")
		if _, err := os.Stat(page); err != nil && cmd.IsAvailableCommand() {
			t.Fatalf("%s has no man page: %v", cmd.CommandPath(), err)
		}
	}
}
