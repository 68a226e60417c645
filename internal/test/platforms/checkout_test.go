//go:build full && linux

package platforms

import (
	"strings"
	"testing"
)

// TestCheckoutWithAutoCRLF checks that Git's default on Windows changes no byte of any file.
func TestCheckoutWithAutoCRLF(t *testing.T) {
	t.Parallel()
	git := program{command: []string{"git"}, dir: root}
	dir := t.TempDir() + "/"
	git.run(t, "-c", "core.autocrlf=true", "checkout-index", "--all", "--prefix", dir)

	var paths, want []string
	for entry := range strings.SplitSeq(strings.TrimSuffix(git.run(t, "ls-files", "--stage", "-z"), "\x00"), "\x00") {
		info, path, _ := strings.Cut(entry, "\t")
		if fields := strings.Fields(info); strings.HasPrefix(fields[0], "100") { // a regular file
			paths = append(paths, dir+path)
			want = append(want, fields[1])
		}
	}
	got := strings.Fields(git.run(t, append([]string{"hash-object", "--no-filters"}, paths...)...))
	if len(got) == 0 || len(got) != len(want) {
		t.Fatalf("%d hashes for %d files", len(got), len(want))
	}
	for i, path := range paths {
		if got[i] != want[i] {
			t.Fatalf("Git has converted %s; see .gitattributes", strings.TrimPrefix(path, dir))
		}
	}
}
