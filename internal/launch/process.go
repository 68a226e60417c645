package launch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// watched is a shell script that leaves a watcher behind and then replaces itself
// by the program ("$@"). The watcher reads standard input, a pipe that only the
// starter holds open. A line means that the program has ended. The end of the
// file means that the starter has ended: then the watcher signals the program
// and, if asked to, removes the program's folder.
const watched = `
signal=$1 remove=$2; shift 2
exec 3<&0
running() { kill -0 $$ && ! grep -q '^State:.Z' /proc/$$/status; }
( ( read -r _ <&3 && exit 0
    kill -"$signal" $$
    n=0; while [ $n -lt 100 ] && running; do sleep 0.1; n=$((n+1)); done
    kill -KILL $$
    [ -z "$remove" ] || rm -rf -- "$remove"
  ) >/dev/null 2>&1 & )
exec "$@" </dev/null 3<&-`

// startTimeout limits how long a program may take to become ready. It allows for slow machines.
const startTimeout = 3 * time.Minute

// Command describes how to start a program.
type Command struct {
	Path string
	Args []string
	Dir  string
	// Env is added to the environment of this process.
	Env []string
	// Stop names the signal that stops the program cleanly: "INT" or "TERM".
	Stop string
	// Log is the file to which the program's output is appended.
	Log string

	// user runs the program; nil means the current user.
	user *syscall.Credential
	// remove is a directory to remove if the parent process exits first.
	remove string
}

// Under returns the command that runs c under a wrapper such as strace. An empty wrapper
// changes nothing.
func (c Command) Under(wrapper []string) Command {
	if len(wrapper) > 0 {
		c.Args = slices.Concat(wrapper[1:], []string{c.Path}, c.Args)
		c.Path = wrapper[0]
	}
	return c
}

// Process is a child process. It never outlives its parent.
type Process struct {
	name string
	cmd  *exec.Cmd
	stop syscall.Signal
	log  string
	done chan struct{}
	err  error // valid once done is closed

	mu    sync.Mutex
	alive io.WriteCloser // held open for the watcher
}

// Start starts a program and returns without waiting for it to become ready.
func Start(c Command) (*Process, error) {
	out, err := os.OpenFile(c.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer out.Close() // the child has its own copy

	args := append([]string{"-c", watched, "sh", c.Stop, c.remove, c.Path}, c.Args...)
	cmd := exec.Command("/bin/sh", args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.Dir, out, out
	cmd.Env = append(os.Environ(), c.Env...)
	// The program gets its own process group: only the starter handles Ctrl-C in a
	// terminal.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: c.user}
	alive, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Path, err)
	}
	p := &Process{name: filepath.Base(c.Path), cmd: cmd, stop: signals[c.Stop], log: c.Log, done: make(chan struct{}), alive: alive}
	go p.wait()
	return p, nil
}

var signals = map[string]syscall.Signal{"INT": syscall.SIGINT, "TERM": syscall.SIGTERM}

func (p *Process) wait() {
	state, err := p.cmd.Process.Wait()
	if err == nil && !state.Success() {
		err = errors.New(state.String())
	}
	p.mu.Lock()
	_, _ = io.WriteString(p.alive, "ended\n") // fails if the watcher was killed
	_ = p.alive.Close()
	p.mu.Unlock()
	p.err = err
	close(p.done)
}

// Pid returns the process id of the program itself.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// LogFile returns the file with the program's output.
func (p *Process) LogFile() string { return p.log }

// Done returns a channel that is closed when the program has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Signal sends a signal to the process.
func (p *Process) Signal(sig os.Signal) error { return p.cmd.Process.Signal(sig) }

// Stop asks the program to exit and waits for it. If ctx is done first, Stop kills the program. It
// does nothing if the program has already exited.
func (p *Process) Stop(ctx context.Context) error {
	select {
	case <-p.done:
		return nil
	default:
	}
	_ = p.Signal(p.stop) // fails only when it has just ended
	_ = p.Signal(syscall.SIGCONT)
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
		_ = p.Signal(syscall.SIGKILL)
		<-p.done
		return fmt.Errorf("stop %s: killed: %w", p.name, ctx.Err())
	}
}

// Kill terminates the program immediately, like kill -9.
func (p *Process) Kill() {
	_ = p.Signal(syscall.SIGKILL) // fails only when it has ended
	<-p.done
}

// WaitUntil calls ready every few milliseconds until it returns true, the program exits or ctx is
// done.
func (p *Process) WaitUntil(ctx context.Context, ready func(context.Context) bool) error {
	for {
		if ready(ctx) {
			return nil
		}
		select {
		case <-p.done:
			if p.err == nil {
				return fmt.Errorf("%s ended early, its log ends with:\n%s", p.name, p.logTail())
			}
			return fmt.Errorf("%s ended early: %w, its log ends with:\n%s", p.name, p.err, p.logTail())
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w, its log ends with:\n%s", p.name, ctx.Err(), p.logTail())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (p *Process) logTail() string {
	data, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(data)), "\n")
	return strings.Join(lines[max(0, len(lines)-15):], "\n")
}
