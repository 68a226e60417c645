//go:build linux

// Command cluster runs an empty emulated Kubernetes cluster until it is interrupted. It writes a
// script that runs a command, or a shell, in the cluster's network. `make kubernetes-cluster` starts it.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/org/envoy-control-plane/internal/test/internal/emulator"
	"github.com/org/envoy-control-plane/internal/test/namespace"
)

const (
	// isolated is set in the environment of the process inside the namespaces.
	isolated = "ECP_CLUSTER_ISOLATED"
	// dir is relative to the root of the checkout.
	dir = "dist/cluster"
)

func main() {
	run := isolate
	if os.Getenv(isolated) != "" {
		run = serve
	}
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// isolate downloads the tools, and runs this program again in namespaces of its own.
func isolate(ctx context.Context) error {
	if _, err := emulator.FindTools(ctx); err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	code, err := namespace.Run(isolated+"=1", "ECP_BUILT=1", "no_proxy=*", "NO_PROXY=*")
	if err == nil && code != 0 {
		err = fmt.Errorf("the cluster has failed; its logs are in %s", dir)
	}
	return err
}

func serve(ctx context.Context) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	pid, pidErr := os.Readlink("/proc/self") // the host's number, until Settle replaces /proc
	abs, absErr := filepath.Abs(dir)
	if err := errors.Join(pidErr, absErr, namespace.Settle()); err != nil {
		return err
	}
	tools, err := emulator.FindTools(ctx)
	if err != nil {
		return err
	}
	logf := func(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
	cluster, err := emulator.Start(ctx, emulator.Options{Tools: tools, Dir: abs, Logf: logf, Crashed: func(err error) { logf("%v", err) }})
	if err != nil {
		return err
	}
	script := "#!/bin/sh\nexec nsenter --net --target " + pid
	if os.Geteuid() != 0 {
		script += " --user --preserve-credentials"
	}
	script += " env"
	for _, variable := range append(cluster.Environment, "no_proxy=*", "NO_PROXY=*", "GATEWAY_API="+tools.GatewayAPI) {
		script += " '" + strings.ReplaceAll(variable, "'", `'\''`) + "'"
	}
	if err := os.WriteFile(filepath.Join(dir, "enter"), []byte(script+` "${@:-bash}"`+"\n"), 0o700); err != nil {
		return errors.Join(err, cluster.Close())
	}
	fmt.Printf("The cluster runs as process %s. Use it with `%s/enter [COMMAND]`.\nThe Gateway API CRDs are in $GATEWAY_API/standard.\n", pid, dir)
	<-ctx.Done()
	return cluster.Close()
}
