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
	file := filepath.Join(write(t, map[string]string{"disk.img": ""}), "disk.img")
	if err := os.Truncate(file, 40<<20); err != nil {
		t.Fatal(err)
	}
	x := newExposeTest(t)
	for command, code := range map[string]int{
		"expose a.test --maintenance FILE":                              cli.ExitFailed,
		"issuers put a --accept-terms --dns-cloudflare-token-file FILE": cli.ExitUsage,
		"secrets put a --cert FILE --key FILE":                          cli.ExitFailed,
		"get fleets --token-file FILE":                                  cli.ExitUsage,
		"apply --fleet edge -f FILE":                                    cli.ExitFailed,
		"import --fleet edge FILE":                                      cli.ExitFailed,
	} {
		x.run(strings.ReplaceAll(command, "FILE", file)).exits(code).complains("larger than the limit of 32 MiB")
	}
}
