package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/fsm"
)

// Damage describes data on disk that is not what the node stored.
type Damage struct {
	File string
	// Index of the entry or snapshot, 0 if the damage concerns neither.
	Index uint64
	// Offset of the entry in the file, 0 if it is not known.
	Offset int64
	Cause  string
	WayOut string
	// Harmless says that the node can start anyway, without loss of data.
	Harmless bool
}

// Inspection is the content of a node's stores.
type Inspection struct {
	// Term is the current term. In VotedTerm the node voted for VotedFor.
	Term      uint64
	VotedTerm uint64
	VotedFor  string

	// First and Last are the log's first and last index, 0 if it is empty.
	// LastTerm is the term of the last entry.
	First, Last, LastTerm uint64
	// Committed is the last index that is known to be committed.
	Committed uint64

	// Snapshots, newest first.
	Snapshots []*Kept
	// State is the content of the newest intact snapshot, and At its index. They
	// are nil and 0 if there is none.
	State *fsm.State
	At    uint64

	// Configuration is the newest one in the log, else the one in the snapshot.
	Configuration      raft.Configuration
	ConfigurationIndex uint64

	Damage []Damage
}

// maxDamage limits the list of damage.
const maxDamage = 32

// Inspect reads the stores in a directory and changes nothing. After the snapshots
// it reads the log, and calls entry for each intact entry, in order. It returns
// ErrInUse if a node has the files open.
func Inspect(dir string, entry func(*Inspection, *raft.Log)) (*Inspection, error) {
	i := &Inspection{}
	stablePath, logPath := filepath.Join(dir, stableFile), filepath.Join(dir, logFile)
	for _, f := range []struct {
		path string
		read func(string) error
	}{
		{stablePath, i.readStable},
		{filepath.Join(dir, snapshotDir), i.readSnapshots},
		{logPath, func(path string) error { return i.readLog(path, entry) }},
	} {
		err := guarded(func() error { return f.read(f.path) })
		if errors.Is(err, ErrInUse) {
			return nil, err
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			i.damage(Damage{File: f.path, Cause: isMissing})
		case err != nil:
			i.damage(Damage{File: f.path, Cause: err.Error()})
		}
	}
	i.Committed = max(i.Committed, i.At)
	return i, nil
}

// Sound reports whether a node can start from these files.
func (i *Inspection) Sound() bool {
	return !slices.ContainsFunc(i.Damage, func(d Damage) bool { return !d.Harmless })
}

func (i *Inspection) damage(d Damage) {
	if d.WayOut == "" {
		d.WayOut = WayOut
	}
	if len(i.Damage) < maxDamage {
		i.Damage = append(i.Damage, d)
	}
}

// judge adds the damaged snapshots to the list of damage. It needs to know the
// log: covered has the snapshots whose last entry is still in it.
func (i *Inspection) judge(covered map[*Kept]bool) {
	for _, k := range i.Snapshots {
		d := Damage{File: k.Path, Index: k.Index}
		switch {
		case k.Err == nil:
			continue
		case errors.Is(k.Err, fsm.ErrNewerSnapshot):
			d.WayOut = "start the newer binary"
		case k.Index <= i.At:
			d.Harmless, d.WayOut = true, "no action needed: a newer snapshot is intact, and the next snapshot will replace this one"
		case covered[k] && i.First <= i.At+1:
			d.Harmless, d.WayOut = true, "no action needed: the log still has the entries, and the next snapshot will replace this one"
		}
		d.Cause = k.Err.Error()
		i.damage(d)
	}
}

func (i *Inspection) readStable(path string) error {
	corrupt := guarded(func() error { return checkPages(path) })
	if errors.As(corrupt, &treeError{}) {
		return corrupt
	}
	bolt, err := openBolt(path, true)
	if err != nil {
		return err
	}
	defer bolt.Close()
	s := NewStable(bolt, NewWatch())
	if i.Term, err = s.GetUint64([]byte("CurrentTerm")); err != nil && err.Error() != errNotFound.Error() {
		return fmt.Errorf("current term: %w", err)
	}
	var voted []byte
	if i.VotedTerm, voted, err = s.vote(); err != nil && err.Error() != errNotFound.Error() {
		return fmt.Errorf("vote: %w", err)
	}
	i.VotedFor = string(voted)
	return corrupt
}

func (i *Inspection) readSnapshots(dir string) error {
	var err error
	if i.Snapshots, err = listKept(dir); err != nil {
		return err
	}
	for _, k := range i.Snapshots {
		var st *fsm.State
		if k.Err == nil {
			st, k.Err = k.read()
		}
		if k.Err == nil && i.State == nil {
			i.State, i.At = st, k.Index
			i.Configuration, i.ConfigurationIndex = k.Configuration, k.ConfigurationIndex
		}
	}
	return nil
}

func (i *Inspection) readLog(path string, each func(*Inspection, *raft.Log)) error {
	corrupt := guarded(func() error { return checkPages(path) })
	if errors.As(corrupt, &treeError{}) {
		return corrupt
	}
	bolt, err := openBolt(path, true)
	if err != nil {
		return err
	}
	defer bolt.Close()
	log := NewLog(bolt, path, NewWatch(), func(error) {})
	if i.First, err = log.FirstIndex(); err != nil {
		return fmt.Errorf("first index: %w", err)
	}
	if i.Last, err = log.LastIndex(); err != nil {
		return fmt.Errorf("last index: %w", err)
	}
	covered := map[*Kept]bool{}
	defer func() { i.judge(covered) }()
	if i.First > i.At+1 {
		i.damage(Damage{
			File: path, Index: i.At + 1,
			Cause: fmt.Sprintf("the log starts at index %d, but the newest intact snapshot is at index %d", i.First, i.At),
		})
	}
	for at := i.First; at <= i.Last && at > 0; at++ {
		var entry raft.Log
		var damaged *DamagedError
		committed, err := log.read(at, &entry)
		switch {
		case errors.As(err, &damaged):
			i.damage(Damage{File: path, Index: at, Offset: offsetOf(path, at), Cause: damaged.Cause})
		case err != nil:
			return err
		default:
			i.LastTerm, i.Committed = entry.Term, max(i.Committed, committed)
			for _, k := range i.Snapshots {
				covered[k] = covered[k] || (k.Index == at && k.Term == entry.Term)
			}
			i.configure(path, &entry)
			each(i, &entry)
		}
	}
	return corrupt
}

// configure remembers the cluster membership if the entry changes it.
func (i *Inspection) configure(path string, entry *raft.Log) {
	if entry.Type != raft.LogConfiguration || entry.Index <= i.ConfigurationIndex {
		return
	}
	err := guarded(func() error {
		i.Configuration, i.ConfigurationIndex = raft.DecodeConfiguration(entry.Data), entry.Index
		return nil
	})
	if err != nil {
		i.damage(Damage{File: path, Index: entry.Index, Cause: "the entry is not a valid Raft configuration"})
	}
}

const isMissing = "it is missing"

// Exists reports whether a directory contains a node's log.
func Exists(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, logFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// Complete checks that the log and the vote of a cluster member exist. With new,
// empty files the node would forget what it acknowledged and for whom it voted.
func Complete(dir string) error {
	for _, name := range []string{logFile, stableFile} {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return &DamagedError{Path: path, Cause: isMissing}
		}
	}
	return nil
}
