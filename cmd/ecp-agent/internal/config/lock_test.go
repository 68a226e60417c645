//go:build linux

package config

import (
	"errors"
	"syscall"
	"testing"
)

// A child process that is about to execute its program has a copy of the lock's descriptor.
func TestCloseReleasesASharedLock(t *testing.T) {
	layout := new(Config).Layout(t.TempDir(), nil)
	if err := layout.Create(); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		lock, err := layout.TryLock("lock")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := layout.TryLock("lock"); !errors.Is(err, ErrLocked) {
			t.Fatalf("taking a held lock returned %v", err)
		}
		inherited, err := syscall.Dup(int(lock.file.Fd()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = syscall.Close(inherited) })
		if err := lock.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
