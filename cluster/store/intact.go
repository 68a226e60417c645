package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// checkFile checks a bolt file before it is opened for writing. Bolt itself panics on
// damage, sometimes in its own goroutine, or loops for ever. The operator would not
// learn what to do.
func checkFile(path string) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && info.Size() == 0) {
		return nil // bolt will create it
	}
	if err != nil {
		return err
	}
	err = guarded(func() error { return checkPages(path) })
	if errors.Is(err, bolterrors.ErrTimeout) {
		return fmt.Errorf("open %s: %w", path, ErrInUse)
	}
	if err != nil {
		return &DamagedError{Path: path, Cause: err.Error()}
	}
	return nil
}

// checkPages checks the pages of all buckets in a bolt file.
func checkPages(path string) error {
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return err
	}
	defer db.Close()
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return db.View(func(tx *bbolt.Tx) error {
		if info.Size() < tx.Size() {
			return fmt.Errorf("truncated to %d bytes, expected at least %d", info.Size(), tx.Size())
		}
		size := int64(db.Info().PageSize)
		p := pages{file: file, size: size, count: uint64(tx.Size() / size), owned: map[uint64]bool{}}
		if err := p.checkPage(uint64(tx.Cursor().Bucket().Root()), nil, nil); err != nil {
			return err
		}
		for _, name := range []string{"logs", "conf"} { // raft-boltdb would create missing ones, empty
			if tx.Bucket([]byte(name)) == nil {
				return fmt.Errorf("the BoltDB bucket %s is missing", name)
			}
		}
		return nil
	})
}

// guarded calls do and returns an error if bolt panics on a damaged file, or causes
// a memory fault because the file is too short.
func guarded(do func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("BoltDB cannot read the file: %v", r)
		}
	}()
	return do()
}
