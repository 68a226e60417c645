package store

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// Files below the data directory.
const (
	logFile    = "raft.db"
	stableFile = "vote.db"
)

const (
	// stableBytes is the size of the preallocated stable store. Raft panics if it cannot store its
	// term, so this file must never need space from a full disk.
	stableBytes = 256 << 10
	// retainedSnapshots counts the newest snapshot and an older one to fall back to.
	retainedSnapshots = 2
	// lockTimeout is how long to wait for another process to close the files.
	lockTimeout = 2 * time.Second
)

// Stores are all files that Raft needs.
type Stores struct {
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	Watch     *Watch

	log       *Log
	recent    *recent
	snapshots *snapshots
	options   Options
	closer    func() error
}

// Options of Open.
type Options struct {
	// Damaged is called when a damaged entry is read.
	Damaged func(error)
	Log     hclog.Logger
	// Appending, if not nil, is called with the index of the last entry before Raft's entries are
	// stored.
	Appending func(lastIndex uint64)
	// Slow wraps the log store below the watch. Tests use it to simulate slow disks.
	Slow func(raft.LogStore) raft.LogStore
	// Files opens the storage for log and vote in dir; nil: two bolt files.
	Files Files
	// Reserve is how many bytes to keep for appends to a full disk; 0: 8 MiB.
	Reserve int
	// Ahead is how many zeros to write to the log's file before its first use, if four times as
	// much is free; 0: none. See fill.
	Ahead int64
	// Free returns the free disk space; nil: the function Free. Tests use it to
	// simulate full disks.
	Free func(dir string) (bytes uint64, ok bool)
}

// Files opens the storage for log and vote, and returns a function that closes it.
type Files func(dir string) (raft.LogStore, raft.StableStore, func() error, error)

// Open opens or creates the stores in dir and verifies the log.
func Open(dir string, o Options) (_ *Stores, err error) {
	if o.Free == nil {
		o.Free = Free
	}
	s := &Stores{Watch: NewWatch(), options: o}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	if o.Files == nil {
		o.Files = o.bolts
	}
	below, stable, closer, err := o.Files(dir)
	if err != nil {
		return nil, err
	}
	s.closer = closer
	if s.options.Files == nil {
		if s.Watch.files, err = identifyFiles(dir); err != nil {
			return nil, err
		}
	}
	s.Stable = NewStable(stable, s.Watch)
	room, keeps := below.(keeper)
	if o.Slow != nil {
		below = o.Slow(below)
	}
	logPath := filepath.Join(dir, logFile)
	log := NewLog(below, logPath, s.Watch, o.Damaged)
	s.recent = &recent{}
	if err := log.Verify(func(e *raft.Log) { s.recent.add([]*raft.Log{e}) }); err != nil {
		return nil, err
	}
	s.log, s.Log = log, tracked{log, s.recent, o.Appending}
	if keeps {
		if log.reserve, err = s.openReserve(dir, room); err != nil {
			return nil, err
		}
	}
	if s.snapshots, err = openSnapshots(dir, o.Log); err != nil {
		return nil, err
	}
	s.Snapshots = s.snapshots
	return s, SyncDir(dir)
}

// bolts opens or creates the two bolt files.
func (o Options) bolts(dir string) (_ raft.LogStore, _ raft.StableStore, _ func() error, err error) {
	logPath, stablePath := filepath.Join(dir, logFile), filepath.Join(dir, stableFile)
	for _, path := range []string{logPath, stablePath} {
		if err := checkFile(path); err != nil {
			return nil, nil, nil, err
		}
	}
	if free, ok := o.Free(dir); ok && free >= 4*uint64(o.Ahead) {
		if err := preallocate(logPath, o.Ahead, fill); err != nil && !IsFull(err) {
			return nil, nil, nil, err
		}
	}
	if err := preallocate(stablePath, stableBytes, allocate); err != nil {
		return nil, nil, nil, err
	}
	logs, err := openBolt(logPath, false)
	if err != nil {
		return nil, nil, nil, err
	}
	stable, err := openBolt(stablePath, false)
	if err != nil {
		return nil, nil, nil, errors.Join(err, logs.Close())
	}
	return logs, stable, func() error { return errors.Join(logs.Close(), stable.Close()) }, nil
}

// openReserve looks for the reserve in the log's file, and creates it if there is
// room. A node must be able to start on a full disk.
func (s *Stores) openReserve(dir string, file keeper) (*reserve, error) {
	r := &reserve{
		file: file, bytes: cmp.Or(s.options.Reserve, defaultReserve), free: func() (uint64, bool) { return s.options.Free(dir) },
	}
	if err := r.open(); err != nil {
		return nil, err
	}
	return r, r.fill(s.Watch)
}

// ErrInUse means that another process has the files open.
var ErrInUse = errors.New("another process has the file open")

// openBolt opens a bolt file. Its freelist is a map and is not synced: that saves time in each
// transaction.
func openBolt(path string, readOnly bool) (*raftboltdb.BoltStore, error) {
	store, err := raftboltdb.New(raftboltdb.Options{
		Path: path,
		BoltOptions: &bbolt.Options{
			Timeout: lockTimeout, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, ReadOnly: readOnly,
		},
		MsgpackUseNewTimeFormat: true,
	})
	if err != nil {
		if errors.Is(err, bolterrors.ErrTimeout) {
			return nil, fmt.Errorf("open %s: %w", path, ErrInUse)
		}
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return store, nil
}

// Close closes the files. Nothing may use the stores any more.
func (s *Stores) Close() error {
	if s.closer == nil {
		return nil
	}
	err := s.closer()
	s.closer = nil
	return err
}

// preallocate creates a bolt file if it is missing, and extends it to size if it is
// smaller.
func preallocate(path string, size int64, give func(*os.File, int64) error) error {
	if info, err := os.Stat(path); size == 0 || err == nil && info.Size() >= size {
		return nil
	}
	store, err := openBolt(path, false)
	if err != nil {
		return err
	}
	if err := store.Close(); err != nil {
		return fmt.Errorf("close %s: %w", path, err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("preallocate: %w", err)
	}
	defer f.Close()
	if err := give(f, size); err != nil {
		return fmt.Errorf("preallocate %s: %w", path, err)
	}
	if err := f.Sync(); err != nil {
		return fmt.Errorf("preallocate: %w", err)
	}
	return nil
}

// SyncDir makes the names of new files in a directory durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	defer d.Close()
	if err := d.Sync(); err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	return nil
}
