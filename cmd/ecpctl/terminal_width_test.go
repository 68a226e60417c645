package main

import (
	"io"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/test/pty"
)

func TestTablesFitTheTerminal(t *testing.T) {
	t.Parallel()
	const width = 80
	x := newShop(t)
	x.run("expose a-rather-long-name.staging.example.com 10.0.0.1:8080 10.0.0.2:8080 --no-tls --basic-auth-user ann").exits(cli.ExitDone)
	onTerminal := func(line string) string {
		tty := pty.Open(t)
		if err := unix.IoctlSetWinsize(int(tty.File.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: width}); err != nil {
			t.Fatal(err)
		}
		if code := run(t.Context(), strings.Fields("--server "+x.server+" "+line), nil, tty.File, io.Discard); code != cli.ExitDone {
			t.Fatalf("%s exits with %d", line, code)
		}
		return strings.ReplaceAll(tty.Screen(), "\r", "")
	}
	for _, line := range []string{"sites", "cluster", "history", "events", "secrets list", "rollout list", "revisions list", "get documents"} {
		screen := onTerminal(line)
		for row := range strings.SplitSeq(screen, "\n") {
			if isTable := strings.Contains(row, "  "); isTable && len(row) > width {
				t.Errorf("%s has a line of %d columns:\n%s", line, len(row), screen)
				break
			}
		}
	}
	if screen := onTerminal("sites"); !strings.Contains(screen, "a-rather-long-name.staging.example.com") || !strings.Contains(screen, "-o wide") {
		t.Errorf("sites prints\n%s", screen)
	}
	if got, want := onTerminal("sites -o wide"), x.run("sites").out; strings.TrimSpace(got) != strings.TrimSpace(want) {
		t.Errorf("-o wide prints\n%s\nwant\n%s", got, want)
	}
}
