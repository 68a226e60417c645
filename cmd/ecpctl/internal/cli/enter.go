package cli

import (
	"bufio"
	"context"
	"time"
)

// foregroundPollInterval is the pause between two checks whether a job is in the foreground again.
const foregroundPollInterval = 200 * time.Millisecond

// EnterPresses returns a channel that receives a value for each line of input, until ctx ends. It is
// for commands that run until they are interrupted: a read from a pipe outlasts ctx.
func (env *Env) EnterPresses(ctx context.Context) <-chan struct{} {
	presses := make(chan struct{})
	lines := bufio.NewScanner(env.In)
	next := lines.Scan
	if tty := terminal(env.In); tty != nil {
		next = func() bool {
			for !isForeground(tty) { // using the terminal would suspend the job
				if ctx.Err() != nil {
					return false
				}
				time.Sleep(foregroundPollInterval)
			}
			_, err := readNewLine(ctx, tty, func() {})
			return err == nil
		}
	}
	go func() {
		for next() {
			select {
			case presses <- struct{}{}:
			case <-ctx.Done():
				return
			}
		}
	}()
	return presses
}
