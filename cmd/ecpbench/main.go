package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
)

// Exit codes, the same as ecpctl's.
const (
	exitDone    = 0
	exitFailed  = 1
	exitUsage   = 2
	exitTimeout = 3 // --timeout ran out
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run runs one command line and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := &app{in: stdin, out: stdout, err: stderr}
	root := a.rootCommand()
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	if err != nil && !a.started {
		err = &usageError{err} // cobra's own errors are about the command line
	}
	return a.report(err)
}

// app is one run of the program.
type app struct {
	in       io.Reader
	out, err io.Writer

	// started is true once the command line is known to be valid.
	started bool
}

func (a *app) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "ecpbench",
		Short: "Compare envoy-control-plane with other servers",
		Long: `ecpbench benchmarks envoy-control-plane and other servers in a single run on one machine,
and prints ratios next to the absolute figures.

Exit codes: 0 success, 1 failure, 2 usage error, 3 --timeout expired.`,
		Example: `  ecpbench fanout
  ecpbench fanout --fleets 1000 --streams 10000 --clusters 10 --changes 500
  ecpbench fanout --rate 1000 --for 1m --servers ecp
  ecpbench connect --streams 10000 -o json
  ecpbench cluster
  ecpbench api
  ecpbench write
  ecpbench failover --kills 200
  ecpbench isolation
  ecpbench sources
  ecpbench routes
  ecpbench requests
  ecpbench sites --sites 1000
  ecpbench site-api
  ecpbench agents
  ecpbench proxies`,
		Args:              cobra.NoArgs,
		SilenceErrors:     true,
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		RunE: func(*cobra.Command, []string) error {
			return misuse("specify a command: agents, api, cluster, connect, failover, fanout, isolation, proxies, requests, routes, site-api, sites, sources, write")
		},
	}
	root.AddCommand(a.fanoutCommand(), a.connectCommand(), a.writeCommand(), a.failoverCommand(), a.sourcesCommand(), a.routesCommand(),
		a.requestsCommand(), a.sitesCommand(), a.siteAPICommand(), a.agentsCommand(), a.apiCommand(), a.proxiesCommand(),
		a.isolationCommand(), a.clusterCommand(), a.clientsCommand(), a.serverCommand(), a.newcomersCommand())
	return root
}

// errTimeout is the cause of a run's context when --timeout runs out.
var errTimeout = errors.New("--timeout expired")

// usageError is a mistake in the command line.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }

func (e *usageError) Unwrap() error { return e.err }

// exitCode is the outcome of a child process that has run the command and reported any error.
type exitCode int

func (c exitCode) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

func misuse(format string, args ...any) error {
	return &usageError{fmt.Errorf(format, args...)}
}

// report prints the error, if there is one, and returns the exit code.
func (a *app) report(err error) int {
	if err == nil {
		return exitDone
	}
	if code, ok := errors.AsType[exitCode](err); ok {
		return int(code)
	}
	if errors.Is(err, context.Canceled) && !errors.Is(err, errTimeout) {
		err = errors.New("interrupted")
	}
	a.note("ecpbench: %s", strings.ReplaceAll(err.Error(), "\n", "; "))
	if _, ok := errors.AsType[*usageError](err); ok {
		a.note(`Run it with "--help" to see all flags and examples.`)
		return exitUsage
	}
	if errors.Is(err, errTimeout) {
		return exitTimeout
	}
	return exitFailed
}

// note prints a line on standard error.
func (a *app) note(format string, args ...any) {
	_, _ = fmt.Fprintf(a.err, format+"\n", args...)
}
