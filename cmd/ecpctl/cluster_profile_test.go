package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// TestClusterProfile is not parallel. A heap profile calls runtime.GC, which yields after each span that
// it sweeps, so other busy tests in this process can delay it beyond the request's timeout.
func TestClusterProfile(t *testing.T) {
	server, _ := startAPI(t, "")
	dir := t.TempDir()
	file := filepath.Join(dir, "a.pprof")
	type savedProfile struct {
		Node  string
		Bytes int
	}
	saved := decode[savedProfile](ecpctl(t, server, "", "cluster", "profile", "goroutine", file, "-o", "json").exits(cli.ExitDone))
	if info, err := os.Stat(file); err != nil || saved.Bytes == 0 || info.Size() != int64(saved.Bytes) || saved.Node == "" {
		t.Fatalf("%+v, %v", saved, err)
	}
	ecpctl(t, server, "", "cluster", "profile", "heap", file).exits(cli.ExitFailed).complains("--force")
	ecpctl(t, server, "", "cluster", "profile", "heap", file, "--force", "--node", saved.Node).exits(cli.ExitDone).
		prints("heap profile of node " + saved.Node)

	other := filepath.Join(dir, "b.pprof")
	ecpctl(t, server, "", "cluster", "profile", "heap", other, "--node", "missing").exits(cli.ExitFailed).complains("wrong_node")
	ecpctl(t, server, "", "cluster", "profile", "cpu", other, "--seconds", "61").exits(cli.ExitFailed).complains("--seconds is invalid")
	ecpctl(t, server, "", "cluster", "profile", "cmdline", other).exits(cli.ExitFailed).complains("cpu, heap or goroutine")
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("failed commands left files: %v, %v", left, err)
	}
}
