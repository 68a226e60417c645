//go:build linux

// Command ecp-agent connects a machine to a fleet and runs its Envoy. See docs/proxies/agent.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/host"
	"github.com/org/envoy-control-plane/internal/build"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // A second signal ends the process immediately.
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// usageError is an invalid command line or configuration.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// tokenText matches a join token, which an error about a mistyped command line would quote.
var tokenText = regexp.MustCompile(`(ecpjoin\d+\.)[\w-]+`)

// run runs a command line and returns the exit code: 0 for success, 1 for a failure, and 2 for an
// invalid command line or configuration.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := &app{in: stdin, out: stdout, errOut: stderr}
	root := a.rootCommand()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	message := tokenText.ReplaceAllString(err.Error(), "${1}REDACTED")
	fmt.Fprintf(stderr, "ecp-agent: %s\n", strings.ReplaceAll(message, "\n", "\necp-agent: "))
	if _, usage := errors.AsType[usageError](err); usage || !a.started {
		return 2
	}
	return 1
}

// app has what all commands share.
type app struct {
	in          io.Reader
	out, errOut io.Writer
	// dir is the absolute value of --dir. It is empty for a system-wide installation.
	dir string
	// started is set once the command line has been parsed.
	started bool
}

func (a *app) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:           "ecp-agent",
		Short:         "Connect this machine to a fleet and run its Envoy",
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) (err error) {
			a.started = true
			if a.dir != "" {
				a.dir, err = filepath.Abs(a.dir)
			} else if cmd.Flags().Changed("dir") { // An unset shell variable must not select the system's agent.
				err = usageError{errors.New("--dir must not be empty")}
			}
			return err
		},
	}
	root.PersistentFlags().StringVar(&a.dir, "dir", "",
		"keep the configuration, keys and data in this `DIRECTORY`; needs neither root nor systemd")
	root.AddCommand(a.joinCommand(), a.runCommand(), a.statusCommand(), a.restartCommand(), a.stopCommand(), a.shutdownCommand(), a.leaveCommand())
	root.AddCommand(&cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  ecp-agent version",
		Args:    cobra.NoArgs,
		Run: func(*cobra.Command, []string) {
			a.say("ecp-agent %s %s %s/%s", build.Version(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
		},
	})
	return root
}

// say prints a line to standard output.
func (a *app) say(format string, args ...any) { fmt.Fprintf(a.out, format+"\n", args...) }

func (a *app) host() host.Host { return host.Host{Report: a.say} }

// system reports whether the command is for the system-wide installation.
func (a *app) system() bool { return a.dir == "" }

// commandLine returns how the user runs a command for this installation.
func (a *app) commandLine(command string) string {
	if a.system() {
		return "sudo ecp-agent " + command
	}
	return "ecp-agent " + command + " --dir " + wire.ShellWord(a.dir)
}

// startCommand returns how the user starts the agent.
func (a *app) startCommand() string {
	if a.system() && a.host().HasUnit() {
		return "sudo systemctl start ecp-agent"
	}
	return a.commandLine("run")
}

func (a *app) needRoot() error {
	if a.system() && os.Geteuid() != 0 {
		return errors.New("this command needs root; run it with sudo, or use --dir DIRECTORY for an unprivileged agent")
	}
	return nil
}

var errNotJoined = errors.New("this machine has not joined a fleet")

// load returns the configuration and the data directory of a machine that has joined. An invalid
// configuration is no error, because it must not prevent running or stopping Envoy; commands that
// need all of it check Config.Invalid.
func (a *app) load() (config.Config, config.Layout, error) {
	if err := a.needRoot(); err != nil {
		return config.Config{}, config.Layout{}, err
	}
	c, err := config.Load(a.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return c, config.Layout{}, fmt.Errorf("%w: %s does not exist. Run: %s",
			errNotJoined, config.Path(a.dir), a.commandLine("join TOKEN"))
	}
	if err != nil && c.Invalid == nil {
		return c, config.Layout{}, usageError{err}
	}
	layout, err := a.layout(c)
	// Without the right directory, there is nothing to run or stop.
	if _, missing := os.Stat(layout.Private("")); c.Invalid != nil && missing != nil {
		err = usageError{c.Invalid}
	}
	return c, layout, err
}

// layout returns the data directory. Only a system-wide installation has a separate user for Envoy.
func (a *app) layout(c config.Config) (config.Layout, error) {
	if !a.system() {
		return c.Layout(a.dir, nil), nil
	}
	user, err := host.User()
	return c.Layout("", user), err
}
