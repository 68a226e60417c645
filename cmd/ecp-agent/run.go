//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/agent"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/internal/build"
	"github.com/org/envoy-control-plane/internal/wait"
)

func (a *app) runCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "run",
		Short: "Run the agent in the foreground",
		Long: `Run the agent in the foreground. It starts Envoy or adopts the running one, restarts it after a
crash, renews its certificate and reports its state to the control plane.

Envoy keeps running when the agent exits, even after Ctrl-C. To stop both, run "ecp-agent stop".`,
		Example: `  sudo ecp-agent run
  ecp-agent run --dir edge-1`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// Without this, Go exits when a log message is written to a closed pipe.
			signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
			log := slog.New(slog.NewTextHandler(a.errOut, nil))
			for {
				if err := a.runAgent(cmd.Context(), log); !errors.Is(err, agent.ErrReload) {
					return err
				}
			}
		},
	}
}

func (a *app) runAgent(ctx context.Context, log *slog.Logger) error {
	_, layout, err := a.load()
	if err != nil {
		return err
	}
	// Creating the directory again would defeat an "rm -r" in progress, or fill an empty mount point.
	if _, err := os.Stat(layout.Private("")); err != nil {
		return fmt.Errorf("%w. Mount the data directory, or run: %s", err, a.commandLine("join TOKEN"))
	}
	if err := layout.Create(); err != nil {
		return err
	}
	turn, err := layout.TryLock(config.CommandLock)
	if errors.Is(err, config.ErrLocked) {
		log.Info("waiting for another ecp-agent command to finish")
		if turn, err = layout.Lock(ctx, config.CommandLock); err != nil && ctx.Err() != nil {
			return nil // a requested stop is no failure
		}
	}
	if err != nil {
		return err
	}
	lock, err := layout.TryLock(config.AgentLock)
	turn.Close()
	if errors.Is(err, config.ErrLocked) {
		return fmt.Errorf("an agent is already running. To see it, run: %s", a.commandLine("status"))
	}
	if err != nil {
		return err
	}
	defer lock.Close()
	c, _, err := a.load() // The other command may have changed it.
	if err != nil {
		return err
	}
	log.Info("agent started", "version", build.Version(), "data_dir", layout.Root)
	err = runLocked(ctx, agent.New(c, layout, log), lock)
	if ctx.Err() != nil {
		log.Info("agent stopped; Envoy keeps running", "stop_envoy_with", a.commandLine("stop"))
		return nil // a requested stop is no failure
	}
	return err
}

// runLocked runs the agent, and reloads it if its directory is deleted. Otherwise it would overwrite
// the state of the next agent there.
func runLocked(ctx context.Context, a *agent.Agent, lock *config.Lock) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watcher.Go(func() {
		for wait.Sleep(ctx, time.Second) {
			if lock.Lost() {
				cancel(agent.ErrReload)
			}
		}
	})
	return a.Run(ctx)
}

// lockCommands waits until no other join, stop or leave is in progress.
func (a *app) lockCommands(ctx context.Context, layout config.Layout) (io.Closer, error) {
	if err := layout.Create(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	lock, err := layout.Lock(ctx, config.CommandLock)
	if errors.Is(err, config.ErrLocked) {
		err = errors.New("another ecp-agent command is in progress; nothing was changed. Wait for it or interrupt it, and try again")
	}
	return lock, err
}

// takeOver takes the agent's lock. If an agent is running, takeOver sends it a request that makes it
// release the lock, and reports that. The caller must hold the command lock.
func takeOver(ctx context.Context, layout config.Layout, request string) (lock io.Closer, wasRunning bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		if lock, err = layout.TryLock(config.AgentLock); !errors.Is(err, config.ErrLocked) {
			return lock, wasRunning, err
		}
		wasRunning = true
		// The request is repeated, because an agent that has just started does not listen yet.
		if body, err := agent.Call(ctx, layout, request, nil); err == nil {
			body.Close()
		}
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			return nil, true, errors.New("the running agent does not respond; end its process, which does not affect Envoy, and try again")
		}
	}
}
