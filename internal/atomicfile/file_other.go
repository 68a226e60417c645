//go:build !windows

package atomicfile

import "os"

func createPrivate(dir, prefix string) (*os.File, error) { return os.CreateTemp(dir, prefix) }

// Rename is like [os.Rename]. Close the file first, because Windows renames no open file.
func Rename(from, to string) error { return os.Rename(from, to) }
