package store

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/fsm"
)

// raft.FileSnapshotStore creates a directory for each snapshot, named
// <term>-<index>-<milliseconds>, with the metadata and the state. This package adds
// a third file, the checksum of the metadata: without it, a changed byte could
// change the cluster membership unnoticed.
const (
	snapshotDir  = "snapshots"
	snapshotMeta = "meta.json"
	snapshotBody = "state.bin"
	snapshotSum  = "meta.sum"
	// tmpSuffix ends the name of a snapshot that is still being written.
	tmpSuffix = ".tmp"
)

// Kept is a snapshot on disk. If its metadata cannot be read, index and term come
// from the name of its directory.
type Kept struct {
	raft.SnapshotMeta
	// Path of its directory.
	Path string
	// Err is the damage that was found so far.
	Err error

	crc []byte
}

// A DamagedSnapshotError reports a damaged snapshot whose content cannot be
// restored from an older snapshot and the log.
type DamagedSnapshotError struct {
	Path  string
	Index uint64
	Cause string
}

func (e *DamagedSnapshotError) Error() string {
	return fmt.Sprintf("%s: the snapshot at index %d is corrupt (%s): %s", e.Path, e.Index, e.Cause, WayOut)
}

// listKept returns the finished snapshots in a directory, newest first. It changes
// nothing.
func listKept(dir string) ([]*Kept, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	var out []*Kept
	for _, e := range entries {
		k := readKept(dir, e.Name())
		if e.IsDir() && !strings.HasSuffix(e.Name(), tmpSuffix) && k.Index > 0 {
			out = append(out, k)
		}
	}
	slices.SortFunc(out, func(a, b *Kept) int {
		if c := compareLast(b.Term, b.Index, a.Term, a.Index); c != 0 {
			return c
		}
		return strings.Compare(b.ID, a.ID)
	})
	return out, nil
}

// readKept reads the metadata of a snapshot.
func readKept(dir, name string) *Kept {
	k := &Kept{Path: filepath.Join(dir, name)}
	var meta struct {
		raft.SnapshotMeta
		CRC []byte
	}
	raw, err := os.ReadFile(filepath.Join(k.Path, snapshotMeta))
	if err == nil {
		err = errors.Join(checkMeta(k.Path, raw), json.Unmarshal(raw, &meta))
	}
	if err == nil && meta.ID != name {
		err = fmt.Errorf("the snapshot id %q does not match the directory name", meta.ID)
	}
	if err != nil {
		k.ID, k.Err = name, fmt.Errorf("%s: %w", snapshotMeta, err)
		_, _ = fmt.Sscanf(name, "%d-%d-", &k.Term, &k.Index) // Index stays 0 if it is not the name of a snapshot
		return k
	}
	k.SnapshotMeta, k.crc = meta.SnapshotMeta, meta.CRC
	return k
}

// sealMeta writes the checksum of a new snapshot's metadata.
func sealMeta(dir string) error {
	raw, err := os.ReadFile(filepath.Join(dir, snapshotMeta))
	if err != nil {
		return err
	}
	f, err := os.Create(filepath.Join(dir, snapshotSum))
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.WriteString(metaSum(raw)); err != nil {
		return err
	}
	return errors.Join(f.Sync(), SyncDir(dir))
}

// checkMeta compares metadata with its checksum. The checksum is missing if an old
// version wrote the snapshot, or if the node crashed just before it wrote it.
func checkMeta(dir string, raw []byte) error {
	want, err := os.ReadFile(filepath.Join(dir, snapshotSum))
	if errors.Is(err, fs.ErrNotExist) || (err == nil && len(want) == 0) {
		return nil
	}
	if err == nil && string(want) != metaSum(raw) {
		err = errors.New("its checksum does not match")
	}
	return err
}

func metaSum(raw []byte) string { return fmt.Sprintf("%016x", xxhash.Sum64(raw)) }

// read returns the state in a snapshot, or an error if any part is damaged.
func (k *Kept) read() (*fsm.State, error) {
	f, err := os.Open(filepath.Join(k.Path, snapshotBody))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	body := io.TeeReader(f, sum)
	st, failure := fsm.ReadSnapshot(body)
	if _, err := io.Copy(io.Discard, body); err != nil {
		return nil, fmt.Errorf("%s: %w", snapshotBody, err)
	}
	if !bytes.Equal(sum.Sum(nil), k.crc) {
		return nil, fmt.Errorf("%s: its checksum does not match", snapshotBody)
	}
	if failure != nil {
		return nil, fmt.Errorf("%s: %w", snapshotBody, failure)
	}
	if st.Index() > k.Index {
		return nil, fmt.Errorf("%s: the state is at index %d, which is ahead of the snapshot's index, %d",
			snapshotBody, st.Index(), k.Index)
	}
	return st, nil
}

// compareLast orders logs by their last term and index, as Raft does in elections.
func compareLast(term, index, otherTerm, otherIndex uint64) int {
	return cmp.Or(cmp.Compare(term, otherTerm), cmp.Compare(index, otherIndex))
}
