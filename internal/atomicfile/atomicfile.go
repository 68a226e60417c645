// Package atomicfile replaces files so that neither a concurrent reader nor a crash can expose
// partial content.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// Write replaces the file at path, and returns once the new file is on disk. It renames a temporary
// file into place, which is also the only kind of change that Envoy notices in a watched file.
func Write(path string, content []byte, mode fs.FileMode) error {
	f, err := CreateTemp(path, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	// Without the sync, the rename can reach the disk first, and a crash leaves an empty file.
	if err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err == nil {
		err = Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return syncDir(filepath.Dir(path))
}

// CreateTemp creates a hidden file that [Rename] can move to path. If mode, which the caller intends
// for the file, denies other users access, they have none on Windows either.
func CreateTemp(path string, mode fs.FileMode) (*os.File, error) {
	dir, prefix := filepath.Dir(path), "."+filepath.Base(path)+"-"
	if mode&0o077 == 0 {
		return createPrivate(dir, prefix)
	}
	return os.CreateTemp(dir, prefix)
}

// syncDir makes a rename durable, where the operating system and the file system support that.
func syncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := d.Sync(); !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, syscall.EINVAL) {
		return err
	}
	return nil
}
