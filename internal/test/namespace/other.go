//go:build !linux

package namespace

import (
	"errors"
	"testing"
)

var errNeedsLinux = errors.New("namespaces need Linux")

// Run fails, because only Linux has namespaces.
func Run(...string) (code int, err error) { return 1, errNeedsLinux }

// Settle fails, because only Linux has namespaces.
func Settle() error { return errNeedsLinux }

// Enter skips the test, because only Linux has namespaces.
func Enter(t *testing.T, _ func() error, _ ...string) bool {
	t.Helper()
	t.Skip(errNeedsLinux)
	return false
}
