package store

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// tracked is the log store that Raft uses. It keeps the newest entries in memory, and stores
// the commit index that Raft passes to it before a write.
type tracked struct {
	*Log
	recent    *recent
	appending func(lastIndex uint64) // may be nil
}

var (
	_ raft.CommitTrackingLogStore = tracked{}
	_ raft.MonotonicLogStore      = tracked{}
)

// GetLog implements raft.LogStore.
func (t tracked) GetLog(index uint64, into *raft.Log) error {
	if e := t.recent.get(index); e != nil {
		*into = *e
		return nil
	}
	return t.Log.GetLog(index, into)
}

// StoreLogs implements raft.LogStore.
func (t tracked) StoreLogs(entries []*raft.Log) error {
	if t.appending != nil && len(entries) > 0 {
		t.appending(entries[len(entries)-1].Index)
	}
	err := t.dropReplaced(entries)
	if err == nil {
		err = t.Log.StoreLogs(entries)
	}
	if err != nil {
		if t.watch.Full() {
			return fmt.Errorf("%w: %w", ErrFull, err)
		}
		return err
	}
	t.recent.add(entries)
	return nil
}

// DeleteRange implements raft.LogStore.
func (t tracked) DeleteRange(first, last uint64) error {
	t.recent.remove(first, last) // first, so that get never returns a deleted entry
	return t.Log.DeleteRange(first, last)
}

// dropReplaced clears the log if there is a gap between it and the new entries: a
// snapshot has replaced it then. Raft clears the log when it installs a snapshot,
// but carries on if that fails on a full disk.
func (t tracked) dropReplaced(entries []*raft.Log) error {
	last, err := t.LastIndex()
	if err != nil || last == 0 || len(entries) == 0 || entries[0].Index <= last+1 {
		return err
	}
	first, err := t.FirstIndex()
	if err != nil {
		return err
	}
	return t.DeleteRange(first, last)
}

// StoreLog implements raft.LogStore.
func (t tracked) StoreLog(entry *raft.Log) error { return t.StoreLogs([]*raft.Log{entry}) }

// StageCommitIndex implements raft.CommitTrackingLogStore. The index is stored
// with the next entries, in the same write.
func (t tracked) StageCommitIndex(index uint64) error {
	t.staged = index
	return nil
}

// GetCommitIndex implements raft.CommitTrackingLogStore. It returns 0 so that Raft
// applies nothing while it starts. Raft 1.8.0 has two bugs there: it skips changes of its
// configuration, so that a node forgets its cluster, and it hangs if there are more entries than
// its queue holds. Committed returns the real index.
func (t tracked) GetCommitIndex() (uint64, error) { return 0, nil }

// Committed returns the last index that the log on disk knows to be committed, 0
// for none. Raft's own commit index may be higher: the log learns it only with the
// next write. The result comes from the last entry, and is never beyond it. So it holds after the
// log was truncated, compacted or replaced by a snapshot too.
func (s *Stores) Committed() (uint64, error) { return s.log.committed() }

func (l *Log) committed() (uint64, error) {
	last, err := l.LastIndex()
	if err != nil {
		return 0, fmt.Errorf("last index: %w", err)
	}
	if last == 0 {
		return 0, nil
	}
	var entry raft.Log
	return l.read(last, &entry)
}
