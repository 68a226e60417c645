//go:build linux

package unixsock

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestClosedListenerRefusesDespiteInheritedDescriptor(t *testing.T) {
	path := filepath.Join(t.TempDir(), "test.sock")
	l, err := Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	inherited, err := l.(interface{ File() (*os.File, error) }).File()
	if err != nil {
		t.Fatal(err)
	}
	defer inherited.Close()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Dial(t.Context(), path); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("got %v, want a refused connection", err)
	}
}
