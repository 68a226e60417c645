package devctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// commandTimeout limits each subcommand. It allows for a slow machine.
	commandTimeout = 2 * time.Minute
	// watchInterval is the time between two checks that dev still runs.
	watchInterval = 500 * time.Millisecond
)

// session is one run of a subcommand.
type session struct {
	dir    string
	args   []string
	layout Layout
	// api sends each request to any node that responds.
	api            *client.Client
	stdout, stderr io.Writer
}

// Commands returns the subcommands of dev.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		command((*session).printFollower, &cobra.Command{
			Use:     "follower",
			Short:   "Print the URL of a follower, which forwards writes to the leader",
			Example: `  ecpctl --server "$(envoy-control-plane dev follower)" endpoints put api 127.0.0.1:10080`,
			Args:    cobra.NoArgs,
		}),
		command((*session).killLeader, &cobra.Command{
			Use:   "kill-leader",
			Short: "Kill the leader, and report on writes and traffic during the failover",
			Long: `Kill the leader with SIGKILL, and measure the time until a write succeeds. The write
creates a temporary service without endpoints. The command sends requests through
Envoy until the killed node has been restarted and is healthy again.`,
			Example: "  envoy-control-plane dev kill-leader",
			Args:    cobra.NoArgs,
		}),
		command((*session).addNode, &cobra.Command{
			Use:   "add-node",
			Short: "Start another node, which joins the running cluster through gossip",
			Long: `Start another node, and wait until it has joined the cluster and is healthy. Later
runs of dev start that node too, until you use --reset.`,
			Example: "  envoy-control-plane dev add-node",
			Args:    cobra.NoArgs,
		}),
		command((*session).restore, &cobra.Command{
			Use:   "restore FILE",
			Short: "Restore a snapshot, even one from before --reset, and resume its rollouts",
			Long: `Replace the configuration of the development cluster with that of a snapshot, and
resume the rollouts that were unfinished in it. A snapshot of another cluster is
accepted without a valid signature, because --reset replaces the keys. Its secrets
are then unreadable. For other clusters, use "ecpctl restore".`,
			Example: "  envoy-control-plane dev restore backup.snapshot",
			Args:    cobra.ExactArgs(1),
		}),
	}
}

// command makes cmd find the running cluster, and then call run.
func command(run func(*session, context.Context) error, cmd *cobra.Command) *cobra.Command {
	dir := cmd.Flags().String("dir", ".dev", "data directory of the running development cluster")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), commandTimeout)
		defer cancel()
		layout, err := control(ctx, *dir, http.MethodGet, "/nodes")
		if err != nil {
			return err
		}
		options := client.Options{Strong: true, WaitForReady: true, RetryFor: commandTimeout}
		for _, node := range layout.Nodes {
			options.Servers = append(options.Servers, node.URL)
		}
		api, err := client.New(options)
		if err != nil {
			return err
		}
		defer api.Close()
		s := &session{dir: *dir, args: args, layout: layout, api: api, stdout: cmd.OutOrStdout(), stderr: cmd.ErrOrStderr()}
		return s.runWhileDevRuns(ctx, run)
	}
	return cmd
}

// runWhileDevRuns calls run, and interrupts it if dev stops. It would otherwise wait for the nodes until its timeout.
func (s *session) runWhileDevRuns(ctx context.Context, run func(*session, context.Context) error) error {
	stopped := fmt.Errorf("the development cluster in %s has stopped before the command finished", s.dir)
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watching.Go(func() {
		for wait.Sleep(ctx, watchInterval) {
			if _, err := control(ctx, s.dir, http.MethodGet, "/nodes"); err != nil {
				cancel(stopped) // has no effect if ctx has already ended
			}
		}
	})
	err := run(s, ctx)
	if err != nil && errors.Is(context.Cause(ctx), stopped) {
		return stopped
	}
	return err
}

func (s *session) say(format string, args ...any) { fmt.Fprintf(s.stdout, format+"\n", args...) }
