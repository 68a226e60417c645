//go:build linux

package config

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"time"
)

// Lock files in the private directory. The kernel releases a lock when its holder dies.
const (
	// AgentLock is held by the process that supervises Envoy and writes the state.
	AgentLock = "agent.lock"
	// CommandLock is held by join, stop and leave. A starting agent waits for it, so that these
	// commands can take AgentLock from a running agent.
	CommandLock = "command.lock"
)

// ErrLocked reports that another process holds a lock.
var ErrLocked = errors.New("locked by another process")

// Lock is a lock that this process holds.
type Lock struct{ file *os.File }

// Close releases the lock. Closing the file is not enough while a starting child process shares it.
func (l *Lock) Close() error {
	return errors.Join(syscall.Flock(int(l.file.Fd()), syscall.LOCK_UN), l.file.Close())
}

// Lost reports whether the lock's file was deleted, so that it no longer excludes anyone.
func (l *Lock) Lost() bool {
	held, heldErr := l.file.Stat()
	current, err := os.Stat(l.file.Name())
	return errors.Is(err, fs.ErrNotExist) || err == nil && heldErr == nil && !os.SameFile(held, current)
}

// TryLock takes a lock or returns ErrLocked.
func (l Layout) TryLock(name string) (*Lock, error) {
	f, err := os.OpenFile(l.Private(name), os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			err = ErrLocked
		}
		return nil, fmt.Errorf("%s: %w", f.Name(), err)
	}
	return &Lock{f}, nil
}

// Lock waits for a lock until ctx ends.
func (l Layout) Lock(ctx context.Context, name string) (*Lock, error) {
	for {
		lock, err := l.TryLock(name)
		if !errors.Is(err, ErrLocked) {
			return lock, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(50 * time.Millisecond):
		}
	}
}
