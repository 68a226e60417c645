package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// ErrFileLost means that the path of an open file no longer leads to that file. Writes to it would
// succeed, but be gone after a restart. A write that fails with this error has stored nothing.
var ErrFileLost = errors.New("the file was deleted or replaced")

// openFiles identifies the files that the stores have opened, by path.
type openFiles map[string]fs.FileInfo

func identifyFiles(dir string) (openFiles, error) {
	files := openFiles{}
	for _, name := range []string{logFile, stableFile} {
		path := filepath.Join(dir, name)
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		files[path] = info
	}
	return files, nil
}

// check returns an ErrFileLost if a file is missing or was replaced. Other errors of stat, such as a
// lack of permission, say nothing about the file.
func (f openFiles) check() error {
	for path, opened := range f {
		current, err := os.Stat(path)
		replaced := err == nil && !os.SameFile(opened, current)
		if replaced || errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s: %w", path, ErrFileLost)
		}
	}
	return nil
}

// guard runs a write, and succeeds only if the files were in place before and after it.
func (f openFiles) guard(write func() error) error {
	if err := f.check(); err != nil {
		return err
	}
	if err := write(); err != nil {
		return err
	}
	if err := f.check(); err != nil {
		// This is no ErrFileLost, because a file that was only moved has the new data.
		return errors.New(err.Error() + " during a write")
	}
	return nil
}

// CheckFiles makes Failed report a file that was deleted or replaced. Every write does the same, so
// only an idle node depends on it.
func (w *Watch) CheckFiles() {
	err := w.files.check()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed == nil {
		w.failed = err
	}
}
