package cli

import (
	"context"
	"io"
	"runtime"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/contexts"
)

// Env is the environment of one run of ecpctl: its streams, global flags and connection.
type Env struct {
	// In and Out are standard input and output. Note writes to standard error.
	In  io.Reader
	Out io.Writer
	// Output is the format that --output selects: table, json, yaml or csv.
	Output string
	// MustExist makes a missing object an error, even for a command that would show an empty result.
	MustExist bool
	// NewFleet is set by a command that creates a fleet as a side effect.
	NewFleet NewFleet
	// OS is the operating system, as in [runtime.GOOS].
	OS string

	err  io.Writer
	args []string
	root *cobra.Command

	connection
	// announced ensures that the context is named only once.
	announced sync.Once
	// warnedStale does the same for the warning about a stale node.
	warnedStale sync.Once
	// warnedMissing has the IDs of the missing nodes that a warning has named.
	warnedMissing sync.Map

	// Other global flags.
	timeout time.Duration
	strong  bool
	// waitForReady is true if --timeout was given, which then also covers refused connections.
	waitForReady bool
	// wide is true for -o wide, which is a table that ignores the terminal's width.
	wide bool
	// csv is the state of -o csv.
	csv csvOutput
	// hasEmptyFleet is true for --fleet "".
	hasEmptyFleet bool

	// started is true once the command line is known to be valid.
	started bool
	// advised holds the notices that have been printed.
	advised map[string]bool
	// found does the same for findings, which do not count as notices.
	found map[string]bool
}

// NewEnv returns the environment for one run, with the user's contexts.
func NewEnv(stdin io.Reader, stdout, stderr io.Writer) *Env {
	defaults := connection{Store: contexts.DefaultStore(), Machine: Machine{DefaultServer: defaultServer}}
	return &Env{In: stdin, Out: stdout, OS: runtime.GOOS, err: stderr, connection: defaults}
}

// Execute runs one command line, prints its error if there is one, and returns the exit code. root
// must have the global flags.
func (env *Env) Execute(ctx context.Context, root *cobra.Command, args []string) int {
	env.root, env.args = root, args
	root.SetArgs(args)
	root.SetIn(env.In)
	root.SetOut(env.Out)
	root.SetErr(env.err)
	root.SetFlagErrorFunc(suggestFlag)
	if len(args) > 0 && (args[0] == cobra.ShellCompRequestCmd || args[0] == cobra.ShellCompNoDescRequestCmd) {
		env.prepareCompletion(root) // without start: cobra parses the flags of the partial command line only later
	} else {
		env.preferName(root, args)
		root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return env.start(cmd) }
	}
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil && !env.started {
		err = &ExitError{Code: ExitUsage, Err: err} // cobra's own errors are about the command line
	}
	err = env.explainLine(cmd, err)
	return env.report(cmd, env.explainLocalNode(cmd, err))
}

// AddGlobalFlags adds the flags that all commands share.
func (env *Env) AddGlobalFlags(root *cobra.Command) {
	env.addConnectionFlags(root)
	flags := root.PersistentFlags()
	flags.StringVarP(&env.Output, "output", "o", "table", "output format: table, json, yaml, csv for lists and reports, or wide for a table that ignores the terminal's width")
	flags.DurationVar(&env.timeout, "timeout", client.DefaultRetryFor, "how long to keep retrying if no control plane node responds")
	flags.BoolVar(&env.strong, "strong", false, "confirm reads with a quorum, so that they include all acknowledged writes")
}

// start checks the global flags and selects the cluster.
func (env *Env) start(cmd *cobra.Command) error {
	switch env.Output {
	case "table", "json", "yaml":
	case "csv":
		if err := env.startCSV(cmd); err != nil {
			return err
		}
	case "wide":
		env.Output = "table"
		env.wide = true
	default:
		return Misuse("--output must be table, json or yaml (or wide, or csv for lists and reports), got %q", env.Output)
	}
	if env.timeout <= 0 {
		return Misuse("--timeout must be positive")
	}
	env.waitForReady = cmd.Flags().Changed("timeout")
	env.hasEmptyFleet = isGivenEmpty(cmd, "fleet")
	env.resolveConnection(cmd)
	env.started = true
	return nil
}

// WithClient makes a cobra function that runs do with a client.
func (env *Env) WithClient(do func(*cobra.Command, *client.Client, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := env.Client()
		if err != nil {
			return err
		}
		defer c.Close()
		err = do(cmd, c, args)
		if err == nil {
			env.checkFleetFlags(cmd, c)
		}
		env.noteNewFleet(cmd.Context(), c)
		err = suggestName(cmd, c, args, err)
		return recogniseOlder(cmd.Context(), c, args, env.explainDenial(cmd.Context(), c, err))
	}
}
