//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/agent"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// agentWait is how long restart waits for an agent that has exited to be started again.
	agentWait = 30 * time.Second
	// drainWait is how long restart waits for the losing Envoy to exit. Busy connections close within
	// seconds, but idle ones can last for the whole drain time.
	drainWait = 15 * time.Second
)

func (a *app) restartCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restart",
		Short: "Replace Envoy without downtime, to upgrade it or apply new settings",
		Long: `Start a new Envoy from the installed binary and the current settings, beside the running one. It
gets no traffic until it has accepted the fleet's whole configuration. Both then serve for the bake
time, after which the previous Envoy is drained.

If the new Envoy exits, rejects its configuration or returns clearly more 5xx responses than the
previous one, if a new revision is applied to the fleet, or if you press Ctrl-C, the previous Envoy
keeps serving and the exit code is 1.`,
		Example: `  sudo ecp-agent restart
  sudo ecp-agent restart --envoy /opt/envoy-1.40/envoy --bake 5m`,
		Args: cobra.NoArgs,
	}
	binary := cmd.Flags().String("envoy", "", "`PATH` of the Envoy binary to switch to (default: as configured by join)")
	bake := cmd.Flags().Duration("bake", time.Minute, "how long the new Envoy must serve before it replaces the previous one")
	allowDowntime := cmd.Flags().Bool("allow-downtime", false,
		"if two Envoys cannot run side by side, or the previous one does not respond, stop that one first")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case *bake < 0:
			return usageError{errors.New("--bake must not be negative")}
		case *binary == "" && cmd.Flags().Changed("envoy"):
			return usageError{errors.New("--envoy must not be empty")}
		}
		c, layout, err := a.load()
		if err != nil {
			return err
		}
		if c.Invalid != nil {
			return usageError{fmt.Errorf("%w\nEnvoy was not restarted", c.Invalid)}
		}
		request := agent.RestartRequest{Config: c, Bake: config.Duration(*bake), AllowDowntime: *allowDowntime}
		s, err := a.beginRestart(cmd.Context(), layout, request, *binary)
		if err == nil {
			s, err = a.followRestart(cmd.Context(), layout, s)
		}
		if err != nil {
			return err
		}
		return a.reportRestart(cmd.Context(), layout, s, *binary)
	}
	return cmd
}

func (a *app) beginRestart(
	ctx context.Context, layout config.Layout, request agent.RestartRequest, binary string,
) (s agent.RestartStatus, err error) {
	// The lock is not held during the restart, because an agent needs it to start.
	turn, err := a.lockCommands(ctx, layout)
	if err != nil {
		return s, err
	}
	defer turn.Close()
	if _, err = agent.CallRestart(ctx, layout, agent.PathRestartStatus, nil); errors.Is(err, agent.ErrNotRunning) {
		return s, fmt.Errorf("%w; nothing was changed. To start it, run: %s", err, a.startCommand())
	}
	c := request.Config
	if binary != "" {
		c.Envoy = binary
	}
	if request.Spec, err = agent.Prepare(ctx, c, layout); err == nil {
		a.warnIfUnsupported(request.Spec.Version)
		s, err = agent.CallRestart(ctx, layout, agent.PathRestart, request)
	}
	if err != nil {
		return s, fmt.Errorf("%w\nEnvoy was not restarted", err)
	}
	return s, nil
}

// followRestart prints the progress of a restart until it has ended. If ctx ends, it cancels the
// restart.
func (a *app) followRestart(ctx context.Context, layout config.Layout, s agent.RestartStatus) (agent.RestartStatus, error) {
	printed, seen := agent.Phase(""), time.Now()
	for s.InProgress() {
		if s.Phase != printed {
			a.printPhase(s)
			printed = s.Phase
		}
		time.Sleep(100 * time.Millisecond)
		path := agent.PathRestartStatus
		if ctx.Err() != nil && !s.Cancelled {
			path = agent.PathRestartCancel
		}
		call, cancel := context.WithTimeout(context.WithoutCancel(ctx), agentWait)
		next, err := agent.CallRestart(call, layout, path, nil)
		cancel()
		switch {
		case err == nil && next.ID == s.ID:
			s, seen = next, time.Now()
		case err == nil:
			return s, fmt.Errorf("the result of the restart is unknown. To see which Envoy is running, run: %s", a.commandLine("status"))
		case time.Since(seen) > agentWait || ctx.Err() != nil:
			return s, fmt.Errorf("%w. The running Envoys are unaffected, and the restart continues when the agent starts: %s",
				err, a.startCommand())
		}
	}
	return s, nil
}

func (a *app) printPhase(s agent.RestartStatus) {
	switch {
	case s.Phase == agent.Stopping && len(s.Obstacles) > 0:
		a.say("Stopping Envoy %s first, because %s.", s.Previous.Version, s.Obstacles[0])
		if s.Previous.HealthAddress != "" {
			a.say("Failing the health URL, and waiting for load balancers to notice...")
		}
	case s.Phase == agent.Starting:
		a.say("Starting Envoy %s; it gets no traffic until it has loaded its configuration...", s.Spec.Version)
	case s.Phase == agent.Baking:
		a.say("Envoy %s is ready; baking for %s...", s.Spec.Version, time.Duration(s.Bake))
	}
}

// reportRestart waits briefly for the losing Envoy to exit, and prints the result.
func (a *app) reportRestart(ctx context.Context, layout config.Layout, s agent.RestartStatus, binary string) error {
	if s.Phase == agent.Succeeded && len(s.Draining) > 0 {
		a.say("Draining the previous Envoy...")
	}
	for _, pid := range awaitDrained(ctx, layout, s) {
		a.say("The Envoy with PID %d is still draining; it stops when its connections close, or after %s.",
			pid, time.Duration(s.Config.DrainTime))
	}
	if s.Phase == agent.Failed {
		outcome := "keeps serving"
		if s.Alone || !s.HasActive {
			outcome = "is starting again"
		}
		return fmt.Errorf("%s\nThe previous Envoy (%s) %s", s.Error, s.Previous.Version, outcome)
	}
	a.say("Restarted Envoy; version %s is now active.", s.Spec.Version)
	if note := s.Traffic.Note(); note != "" && s.Bake > 0 && !s.Alone {
		a.say("Note: %s.", note)
	}
	if s.Spec.Binary == s.Previous.Binary {
		return nil
	}
	if binary != "" {
		a.say(`Crashes and reboots keep this version. For later restarts to use it too, set "envoy" in %s.`, config.Path(a.dir))
	}
	a.say("To revert to %s, run: %s", s.Previous.Version, a.commandLine("restart --envoy "+wire.ShellWord(layout.Binary(s.Previous.Binary))))
	return nil
}

// awaitDrained waits until no Envoy is draining, and returns the PIDs of those that outlast drainWait.
func awaitDrained(ctx context.Context, layout config.Layout, s agent.RestartStatus) []int {
	ctx, cancel := context.WithTimeout(ctx, drainWait)
	defer cancel()
	for len(s.Draining) > 0 && wait.Sleep(ctx, 100*time.Millisecond) {
		if next, err := agent.CallRestart(ctx, layout, agent.PathRestartStatus, nil); err == nil {
			s = next
		}
	}
	return s.Draining
}
