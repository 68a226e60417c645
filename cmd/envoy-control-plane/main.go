package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/migration"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/node"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/setup"
	"github.com/org/envoy-control-plane/internal/build"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	go func() {
		<-ctx.Done()
		stop() // a second signal ends the process at once
	}()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run runs one command line and returns the exit code: 0 done, 1 failed, 2 wrong
// command line or configuration.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	started := false
	root := rootCommand()
	root.PersistentPreRun = func(*cobra.Command, []string) { started = true }
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	printError(stderr, err)
	var usage config.UsageError
	if !started || errors.As(err, &usage) {
		return 2
	}
	return 1
}

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:           "envoy-control-plane",
		Short:         "Control plane for large fleets of Envoy proxies",
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          cobra.NoArgs,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.AddCommand(commands()...)
	return root
}

func commands() []*cobra.Command {
	return []*cobra.Command{
		setup.InitCommand(node.Run), setup.InviteCommand(), setup.JoinCommand(), setup.KeysCommand(), serveCommand(), config.Command(), validateCommand(), devCommand(),
		migrateCommand(), doctorCommand(), recoverCommand(), caCommand(), healthCommand(), gatewayControllerCommand(),
		createKeysCommand(), migration.Command(), versionCommand(),
	}
}

func printError(w io.Writer, err error) {
	fmt.Fprintf(w, "envoy-control-plane: %s\n", strings.ReplaceAll(err.Error(), "\n", "\nenvoy-control-plane: "))
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  envoy-control-plane version",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "envoy-control-plane %s %s %s/%s\n",
				build.Version(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
			return err
		},
	}
}
