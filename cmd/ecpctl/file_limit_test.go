//go:build full

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestHugeFilesAreRefused(t *testing.T) {
	t.Parallel()
	dir := write(t, map[string]string{"disk.img": "", "large.txt": strings.Repeat("a", 32<<20+1)})
	image, text := filepath.Join(dir, "disk.img"), filepath.Join(dir, "large.txt")
	if err := os.Truncate(image, 40<<20); err != nil {
		t.Fatal(err)
	}
	x := newExposeTest(t)
	for command, code := range map[string]int{
		"expose a.test --maintenance FILE":                              cli.ExitFailed,
		"issuers put a --accept-terms --dns-cloudflare-token-file FILE": cli.ExitUsage,
		"secrets put a --cert FILE --key FILE":                          cli.ExitFailed,
		"get fleets --token-file FILE":                                  cli.ExitUsage,
	} {
		x.run(strings.ReplaceAll(command, "FILE", text)).exits(code).complains("larger than the limit of 32 MiB")
		x.run(strings.ReplaceAll(command, "FILE", image)).exits(code).complains("it is binary")
	}
	// Documents may have any size, if they are text.
	for _, command := range []string{"apply --fleet edge -f ", "import --fleet edge "} {
		x.run(command + image).exits(cli.ExitFailed).complains("it is binary")
	}
}
