package store

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
)

// A DamagedError reports an entry that is not what the node stored, or a damaged
// file if Index is 0. The node must stop: it can neither use the entry, whose data
// is wrong, nor drop it, because it has acknowledged it.
type DamagedError struct {
	Path  string
	Index uint64
	Cause string
}

// WayOut tells the operator what to do about damage. It is for one node at a time: the next one
// has to wait until this one votes again.
const WayOut = "move the data directory aside and start the node again, " +
	"it then joins as a new incarnation and is brought up by the others; do not repair or truncate the file"

func (e *DamagedError) Error() string {
	if e.Index == 0 {
		return fmt.Sprintf("%s: the file is corrupt (%s): %s", e.Path, e.Cause, WayOut)
	}
	return fmt.Sprintf("%s: the Raft log is corrupt at index %d (%s): %s", e.Path, e.Index, e.Cause, WayOut)
}

// On disk, an entry's extensions begin with its checksum, because raft-boltdb has none, and the
// commit index at the time of the write, 8 bytes each. Entries from old versions have only the
// checksum.
const (
	sumBytes    = 8
	commitBytes = 8
)

// Log is a raft.LogStore that checks what it reads.
type Log struct {
	store raft.LogStore
	path  string
	watch *Watch
	// reserve is freed when the disk has no room for new entries.
	reserve *reserve
	// damaged is called, in the reader's goroutine, for each damaged entry that is read.
	damaged func(error)
	// staged is the commit index to store with the next entries. Only Raft's main
	// loop uses it.
	staged uint64
}

var (
	_ raft.LogStore          = (*Log)(nil)
	_ raft.MonotonicLogStore = (*Log)(nil)
)

// NewLog wraps store, whose file is path.
func NewLog(store raft.LogStore, path string, watch *Watch, damaged func(error)) *Log {
	return &Log{store: store, path: path, watch: watch, reserve: &reserve{}, damaged: damaged}
}

// IsMonotonic implements raft.MonotonicLogStore. It makes Raft clear the whole log
// when it installs a snapshot. Otherwise old entries could stay, with a gap after them.
func (l *Log) IsMonotonic() bool { return true }

// FirstIndex implements raft.LogStore.
func (l *Log) FirstIndex() (uint64, error) { return l.store.FirstIndex() }

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (uint64, error) { return l.store.LastIndex() }

// GetLog implements raft.LogStore.
func (l *Log) GetLog(index uint64, into *raft.Log) error {
	_, err := l.read(index, into)
	return err
}

// read returns an entry, and the commit index that was stored with it.
func (l *Log) read(index uint64, into *raft.Log) (commit uint64, err error) {
	var got raft.Log
	err = l.store.GetLog(index, &got)
	switch {
	case errors.Is(err, raft.ErrLogNotFound):
		if l.missing(index) {
			return 0, l.damage(index, "it is missing")
		}
		return 0, err
	case err != nil:
		return 0, l.damage(index, err.Error())
	}
	if got.Index != index {
		return 0, l.damage(index, fmt.Sprintf("the entry stored at this index claims to have index %d", got.Index))
	}
	if len(got.Extensions) < sumBytes {
		return 0, l.damage(index, "it has no checksum")
	}
	want := binary.BigEndian.Uint64(got.Extensions)
	got.Extensions = got.Extensions[sumBytes:]
	if sum(&got) != want {
		return 0, l.damage(index, "its checksum does not match")
	}
	if len(got.Extensions) >= commitBytes {
		commit = binary.BigEndian.Uint64(got.Extensions)
		got.Extensions = got.Extensions[commitBytes:]
	}
	if len(got.Extensions) == 0 {
		got.Extensions = nil
	}
	*into = got
	return commit, nil
}

// missing reports whether an entry that was not found should be in the log.
func (l *Log) missing(index uint64) bool {
	first, err := l.store.FirstIndex()
	if err != nil || index < first || first == 0 {
		return false
	}
	last, err := l.store.LastIndex()
	return err == nil && index <= last
}

func (l *Log) damage(index uint64, cause string) error {
	err := &DamagedError{Path: l.path, Index: index, Cause: cause}
	l.damaged(err)
	return err
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. It must not change the entries: Raft uses
// them at the same time.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	summed := make([]*raft.Log, len(entries))
	for i, e := range entries {
		c := *e
		head := make([]byte, sumBytes, sumBytes+commitBytes+len(e.Extensions))
		head = binary.BigEndian.AppendUint64(head, min(l.staged, e.Index))
		head = append(head, e.Extensions...)
		c.Extensions = head[sumBytes:]
		binary.BigEndian.PutUint64(head, sum(&c))
		c.Extensions = head
		summed[i] = &c
	}
	store := func() error { return l.store.StoreLogs(summed) }
	err := l.watch.write(store)
	if IsFull(err) && l.reserve.release() {
		err = l.watch.write(store)
	}
	l.watch.appended(err)
	return err
}

// DeleteRange implements raft.LogStore.
func (l *Log) DeleteRange(first, last uint64) error {
	return l.watch.write(func() error { return l.store.DeleteRange(first, last) })
}

// Verify reads the whole log and calls seen for each entry. It stops at the first
// damaged entry and returns the error; Raft would panic on such an entry when it starts.
func (l *Log) Verify(seen func(*raft.Log)) error {
	first, err := l.FirstIndex()
	if err != nil {
		return fmt.Errorf("%s: first index: %w", l.path, err)
	}
	last, err := l.LastIndex()
	if err != nil {
		return fmt.Errorf("%s: last index: %w", l.path, err)
	}
	if first == 0 {
		return nil
	}
	for index := first; index <= last; index++ {
		entry := &raft.Log{}
		if err := l.GetLog(index, entry); err != nil {
			return err
		}
		seen(entry)
	}
	return nil
}

// sum returns the checksum of an entry. It covers everything but the time of the
// append, which Raft does not depend on.
func sum(e *raft.Log) uint64 {
	var head [17]byte
	binary.BigEndian.PutUint64(head[:], e.Index)
	binary.BigEndian.PutUint64(head[8:], e.Term)
	head[16] = byte(e.Type)
	d := xxhash.New()
	_, _ = d.Write(head[:]) // a hash never returns an error
	_, _ = d.Write(e.Data)
	_, _ = d.Write(e.Extensions)
	return d.Sum64()
}
