// Command prebuild builds the pinned releases and the commits in its arguments, unless they are
// cached, and prints their directories. Run it with "make releases".
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/org/envoy-control-plane/internal/test/internal/releases"
	"github.com/org/envoy-control-plane/internal/test/local"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := build(ctx, append(releases.Pinned(), os.Args[1:]...))
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "prebuild:", err)
		os.Exit(1)
	}
}

func build(ctx context.Context, commits []string) error {
	for _, commit := range commits {
		dir, err := local.ReleasedPrograms(ctx, commit, releases.Programs(commit)...)
		if err != nil {
			return err
		}
		fmt.Println(dir)
	}
	return nil
}
