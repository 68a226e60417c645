// Command prebuild builds the programs of the latest release, unless they are cached, and prints
// their directory. "make releases" runs it before the tests, which a build beside them would starve.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/org/envoy-control-plane/internal/test/local"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	dir, err := local.ReleasedBinaries(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "prebuild:", err)
		os.Exit(1)
	}
	fmt.Println(dir)
}
