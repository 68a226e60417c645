package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/localnode"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	env := cli.NewEnv(os.Stdin, os.Stdout, os.Stderr)
	env.Machine.NodeDir = localnode.SystemDir()
	os.Exit(env.Execute(ctx, rootCommand(env), os.Args[1:]))
}
