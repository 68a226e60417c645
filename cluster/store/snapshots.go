package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// snapshots makes raft.FileSnapshotStore safer, because Raft deletes log entries as
// soon as a snapshot has them:
//
//   - It syncs the snapshot's own directory. FileSnapshotStore syncs only the files and
//     the directory above, so a crash could lose the files' names.
//   - It reads each new snapshot back, which takes the memory of a second state for a
//     moment. A damaged one is an error and is removed before anything relies on it.
//   - It removes snapshots that could not be finished on a full disk. Otherwise they
//     would keep the disk full.
type snapshots struct {
	*raft.FileSnapshotStore
	dir string

	mu sync.Mutex
	// damaged has the snapshots that were found damaged at the start. They are hidden
	// from Raft.
	damaged map[string]bool
	// newest is the newest snapshot that was read completely.
	newest *Kept
	// unreadable is why newest can no longer be sent to a follower.
	unreadable error
}

func openSnapshots(dir string, log hclog.Logger) (*snapshots, error) {
	// FileSnapshotStore lets every user of the host read its files. So only the node and its group get into the folder.
	if err := keepPrivate(filepath.Join(dir, snapshotDir)); err != nil {
		return nil, err
	}
	// One more than needed, so that a new snapshot that is damaged does not replace a good one.
	s, err := raft.NewFileSnapshotStoreWithLogger(dir, retainedSnapshots+1, log)
	if err != nil {
		return nil, fmt.Errorf("open snapshots in %s: %w", dir, err)
	}
	out := &snapshots{FileSnapshotStore: s, dir: filepath.Join(dir, snapshotDir), damaged: map[string]bool{}}
	return out, out.removeUnfinished("*")
}

// removeUnfinished removes unfinished snapshots whose names match. None of them may be in use.
func (s *snapshots) removeUnfinished(pattern string) error {
	unfinished, err := filepath.Glob(filepath.Join(s.dir, pattern+tmpSuffix))
	for _, dir := range unfinished {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	if err != nil {
		return fmt.Errorf("remove unfinished snapshots: %w", err)
	}
	return nil
}

// List implements raft.SnapshotStore.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	all, err := s.FileSnapshotStore.List()
	if err != nil {
		s.note(err)
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	s.missing(all)
	out := make([]*raft.SnapshotMeta, 0, len(all))
	for _, meta := range all {
		if !s.isDamaged(meta.ID) {
			out = append(out, meta)
		}
	}
	return out, nil
}

func (s *snapshots) isDamaged(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.damaged[id]
}

// hide keeps a damaged snapshot from Raft.
func (s *snapshots) hide(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.damaged[id] = true
}

// Create implements raft.SnapshotStore. It syncs the directory, which already has both files.
func (s *snapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	file, err := s.FileSnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create snapshot: %w", err), s.removeUnfinished(fmt.Sprintf("%d-%d-*", term, index)))
	}
	if err := SyncDir(filepath.Join(s.dir, file.ID()+tmpSuffix)); err != nil {
		_ = file.Cancel() // the first error counts
		return nil, err
	}
	return &sink{SnapshotSink: file, store: s}, nil
}

// sink verifies the snapshot when it is closed.
type sink struct {
	raft.SnapshotSink
	store  *snapshots
	closed bool
	err    error
}

// Close implements raft.SnapshotSink. Raft calls it twice.
func (k *sink) Close() error {
	if k.closed {
		return k.err
	}
	k.closed = true
	if k.err = k.SnapshotSink.Close(); k.err == nil {
		k.err = k.store.verify(k.ID())
	} else {
		k.err = errors.Join(k.err, k.store.removeUnfinished(k.ID()))
	}
	return k.err
}

// Cancel implements raft.SnapshotSink.
func (k *sink) Cancel() error {
	return errors.Join(k.SnapshotSink.Cancel(), k.store.removeUnfinished(k.ID()))
}

// verify reads a new snapshot back. If it is damaged, verify removes it, else the old
// snapshots that it replaces.
func (s *snapshots) verify(id string) error {
	sealed := sealMeta(filepath.Join(s.dir, id))
	k := readKept(s.dir, id)
	if k.Err = errors.Join(sealed, k.Err); k.Err == nil {
		_, k.Err = k.read()
	}
	if k.Err != nil {
		err := fmt.Errorf("the snapshot that was just written failed verification: %w", k.Err)
		return errors.Join(err, os.RemoveAll(k.Path), SyncDir(s.dir))
	}
	s.holds(k)
	return s.removeOld(id)
}

// removeOld removes old snapshots. It keeps the newest one and the last intact one before it.
func (s *snapshots) removeOld(newest string) error {
	all, err := listKept(s.dir)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(all, func(k *Kept) bool { return k.ID == newest })
	kept := 1
	for _, k := range all[at+1:] {
		if kept < retainedSnapshots && k.Err == nil && !s.isDamaged(k.ID) {
			kept++
			continue
		}
		if err := os.RemoveAll(k.Path); err != nil {
			return fmt.Errorf("remove an old snapshot: %w", err)
		}
	}
	return nil
}

// NewestSnapshot returns index and size of the newest snapshot, 0 when there is none.
func (s *Stores) NewestSnapshot() (index, size uint64, err error) {
	all, err := s.Snapshots.List()
	if err != nil {
		return 0, 0, fmt.Errorf("list snapshots: %w", err)
	}
	if len(all) == 0 {
		return 0, 0, nil
	}
	return all[0].Index, uint64(all[0].Size), nil
}

// VerifiedSnapshot returns the last entry of the newest snapshot that was read completely, or zeros if
// there is none. It does not read the disk.
func (s *Stores) VerifiedSnapshot() (index, term uint64) {
	s.snapshots.mu.Lock()
	defer s.snapshots.mu.Unlock()
	if newest := s.snapshots.newest; newest != nil {
		return newest.Index, newest.Term
	}
	return 0, 0
}

// DropSnapshotsBefore removes the snapshots before an index. It fails if that would leave
// none.
func (s *Stores) DropSnapshotsBefore(index uint64) error {
	all, err := s.Snapshots.List() // the newest first
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	if len(all) == 0 || all[0].Index < index {
		return fmt.Errorf("cannot remove older snapshots: there is no snapshot at index %d or above", index)
	}
	var errs []error
	for _, meta := range all[1:] {
		if meta.Index < index {
			errs = append(errs, os.RemoveAll(filepath.Join(s.snapshots.dir, meta.ID)))
		}
	}
	if len(all) > 1 {
		errs = append(errs, SyncDir(s.snapshots.dir))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("drop snapshots: %w", err)
	}
	return nil
}

// keepPrivate makes a folder that only the node and its group can read. One that belongs to somebody else stays as it is.
func keepPrivate(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil || info.Mode()&0o007 == 0 {
		return err
	}
	if err := os.Chmod(dir, info.Mode()&^0o007); err != nil && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return nil
}
