//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/agent"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/host"
)

func (a *app) stopCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stop",
		Short: "Drain Envoy, and stop it and the agent",
		Long: `Stop the agent, close Envoy's listeners, and stop Envoy when it is idle or the drain time is over.
Envoy is idle if it has no connections, or only HTTP connections without a request for five seconds.
If the machine has a health URL, that fails first, for the grace period; --drain-time 0 skips this.
The machine stays enrolled, and the systemd unit starts again at the next boot.

In contrast, "systemctl stop ecp-agent" stops only the agent and leaves Envoy serving.`,
		Example: `  sudo ecp-agent stop
  sudo ecp-agent stop --drain-time 10s`,
	}
	return a.withStoppedEnvoy(cmd, func(context.Context, config.Layout) error {
		a.say("To start again, run: %s", a.startCommand())
		return nil
	})
}

// shutdownCommand is the unit's ExecStop. Envoy outlives the unit, so at shutdown systemd would kill it
// only after the network is gone, while the load balancer still sends it traffic.
func (a *app) shutdownCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "stop-at-shutdown",
		Short: "Drain and stop Envoy if the machine is shutting down",
		Long: `The systemd unit runs this command whenever it stops. If the machine is shutting down and has a health
URL, it drains and stops Envoy like "ecp-agent stop", with a drain time of at most one minute.
Otherwise it does nothing.`,
		Example: "  sudo ecp-agent stop-at-shutdown",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx := cmd.Context()
			if !host.ShuttingDown(ctx) {
				return nil
			}
			c, layout, err := a.load()
			if err != nil || !agent.HasHealthURL(layout) {
				return err
			}
			// Another command may be stuck, and must not prevent the drain.
			if turn, err := a.lockCommands(ctx, layout); err == nil {
				defer turn.Close()
			}
			lock, _, err := takeOver(ctx, layout, agent.PathExit)
			if err != nil {
				return err
			}
			defer lock.Close()
			limit := min(time.Duration(c.DrainTime), config.ShutdownDrainTime)
			return a.stopEnvoy(ctx, c, layout, agent.StopOptions{DrainTime: limit, KeepSettings: true})
		},
	}
}

func (a *app) leaveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Stop Envoy, remove this machine from its fleet and erase its keys",
		Long: `Drain and stop Envoy as "ecp-agent stop" does, remove the machine from the cluster, and erase its
keys, cache and configuration. Joining again needs a new token.

If the control plane is unreachable, or the machine may be a clone of the one that joined, the machine
is only erased, and the command prints how to remove its record.`,
		Example: "  sudo ecp-agent leave",
	}
	return a.withStoppedEnvoy(cmd, a.leave)
}

// withStoppedEnvoy completes a command that stops the agent and Envoy and then calls next. The
// command drains Envoy itself, so it works the same whether or not an agent is running.
func (a *app) withStoppedEnvoy(cmd *cobra.Command, next func(context.Context, config.Layout) error) *cobra.Command {
	drainTime := cmd.Flags().Duration("drain-time", 0, "how long to wait for open connections (default: as configured by join)")
	cmd.Args = cobra.NoArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx := cmd.Context()
		if *drainTime < 0 {
			return usageError{errors.New("--drain-time must not be negative")}
		}
		c, layout, err := a.load()
		if errors.Is(err, errNotJoined) && cmd.Name() == "leave" {
			a.say("This machine has not joined a fleet; nothing was changed.")
			return nil
		}
		if err != nil {
			return err
		}
		options := agent.StopOptions{DrainTime: time.Duration(c.DrainTime)}
		if cmd.Flags().Changed("drain-time") {
			options.DrainTime, options.SkipGrace = *drainTime, *drainTime == 0
		}
		// A closed terminal must not leave Envoy half stopped.
		ignored := make(chan os.Signal, 1)
		signal.Notify(ignored, syscall.SIGHUP, syscall.SIGPIPE)
		defer signal.Stop(ignored)
		turn, err := a.lockCommands(ctx, layout)
		if err != nil {
			return err
		}
		defer turn.Close()
		lock, err := a.stopAgent(ctx, layout)
		if err != nil {
			return err
		}
		defer lock.Close()
		if err := a.stopEnvoy(ctx, c, layout, options); err != nil {
			return err
		}
		return next(ctx, layout)
	}
	return cmd
}

// stopAgent stops the agent, if one is running, and returns its lock.
func (a *app) stopAgent(ctx context.Context, layout config.Layout) (io.Closer, error) {
	lock, wasRunning, err := takeOver(ctx, layout, agent.PathExit)
	if err != nil {
		return nil, err
	}
	// systemd would start the agent again.
	if a.system() && a.host().HasUnit() {
		if err := host.Systemctl(ctx, "stop", host.Unit); err != nil {
			return nil, errors.Join(err, lock.Close())
		}
	}
	if wasRunning {
		a.say("Stopped the agent.")
	}
	return lock, nil
}

func (a *app) stopEnvoy(ctx context.Context, c config.Config, layout config.Layout, options agent.StopOptions) error {
	options.Progress = a.say
	stopped, err := agent.New(c, layout, slog.New(slog.DiscardHandler)).StopEnvoys(ctx, options)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("interrupted while Envoy was draining; it is out of service. To stop it now, run: %s\n"+
			"To serve again, run: %s", a.commandLine("stop --drain-time 0"), a.startCommand())
	case err != nil:
		return err
	case stopped == 0:
		a.say("Envoy was not running.")
	default:
		a.say("Stopped Envoy.")
	}
	return nil
}

// leave deregisters and erases a machine whose Envoy has stopped.
func (a *app) leave(ctx context.Context, layout config.Layout) error {
	e, err := agent.LoadEnrolment(layout)
	id := e.Identity
	clone := e.CheckClone() != nil
	// A removal is permanent and would cut off the original, whereas a leftover record is easy to remove.
	unsure := !clone && e.MayBeClone()
	if err == nil && !clone && !unsure {
		err = deregister(ctx, e, layout)
	}
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted; Envoy is stopped, but nothing was erased")
	case clone:
		a.say("This machine is a clone of %s, which stays in the fleet as %s.", e.Machine.Hostname, id.ID)
	case unsure:
		a.say("The hostname, machine ID or hardware has changed since the join, so this machine may be a clone. "+
			"If it is, do not remove %s, which the original still uses.", id.ID)
	case err == nil:
		a.say("Removed %s from fleet %s.", id.ID, fleetName(id.Tenant, id.Fleet))
	default:
		fmt.Fprintf(a.errOut, "ecp-agent: cannot remove this machine from the cluster: %v\n", err)
	}
	if err := a.erase(ctx, layout); err != nil {
		return fmt.Errorf("%w\nSome files were not erased. Fix the problem, and run the same command again", err)
	}
	if err != nil || unsure {
		a.say(`The cluster still has a record of this machine. To remove it, run: ecpctl --tenant %s agents remove %s -m "left"`,
			cmp.Or(id.Tenant, "TENANT"), wire.ShellWord(cmp.Or(id.ID, "ID")))
	}
	a.say("To join again, run: %s", a.commandLine("join TOKEN"))
	return nil
}

func deregister(ctx context.Context, e agent.Enrolment, layout config.Layout) error {
	client, err := e.Client(layout)
	if err != nil {
		return err
	}
	return retry(ctx, func() error { return client.Leave(ctx) })
}

// erase deletes the configuration last, so that an incomplete run can be repeated.
func (a *app) erase(ctx context.Context, layout config.Layout) error {
	if h := a.host(); a.system() {
		if h.HasUnit() {
			if err := host.Systemctl(ctx, "disable", host.Unit); err != nil {
				return err
			}
			a.say("Disabled %s.", host.Unit)
			defer host.Systemctl(ctx, "daemon-reload") //nolint:errcheck // the next reload does the same
		}
		if err := h.RemoveFiles(); err != nil {
			return err
		}
	}
	if err := layout.Erase(); err != nil {
		return err
	}
	a.say("Erased the keys, the cache and the copies of Envoy in %s.", layout.Root)
	if err := os.Remove(config.Path(a.dir)); err != nil {
		return err
	}
	a.say("Deleted %s.", config.Path(a.dir))
	return nil
}
