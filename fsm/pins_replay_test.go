package fsm_test

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// storedLog is a log that can be replayed at any feature level.
type storedLog struct {
	Name string
	// Entries are encoded, so that no replay sees the messages of another.
	Entries [][]byte
	Backups []storedBackup
}

// storedBackup is a backup that a log restores. It is stored as the log that leads to it, because a
// cluster refuses the snapshots of higher levels.
type storedBackup struct {
	SHA256 []byte
	Log    storedLog
}

// appliedEntry is the outcome of one entry.
type appliedEntry struct {
	state   *fsm.State
	results []*fsmpb.Result
	events  []*fsmpb.Event
}

// replay applies the log to a cluster that it creates at a level, instead of the recorded one.
func (l storedLog) replay(t testing.TB, level uint32) []appliedEntry {
	state := fsm.New()
	applied := make([]appliedEntry, len(l.Entries))
	backup := func(sum []byte) *fsm.State { return l.backup(t, level, sum) }
	for i, encoded := range l.Entries {
		entry := &fsmpb.Entry{}
		if err := proto.Unmarshal(encoded, entry); err != nil {
			t.Fatalf("entry %d of %s: %v", i+1, l.Name, err)
		}
		for _, c := range entry.Commands {
			if creation := c.GetInitCluster(); creation != nil {
				creation.FeatureLevel = level
			}
		}
		a := &applied[i]
		a.state, a.results, a.events = state.ApplyWith(uint64(i+1), entry, backup)
		state = a.state
	}
	return applied
}

// backup returns the backup with a recorded checksum, or nil.
func (l storedLog) backup(t testing.TB, level uint32, sum []byte) *fsm.State {
	for _, b := range l.Backups {
		if string(b.SHA256) == string(sum) {
			applied := b.Log.replay(t, level)
			return applied[len(applied)-1].state
		}
	}
	return nil
}

// hashes identifies the outcome of a replay.
type hashes struct{ states, results, events string }

func (h hashes) String() string {
	return fmt.Sprintf("states=%s results=%s events=%s", h.states, h.results, h.events)
}

// hashesOf hashes a replay. All pins depend on the bytes that it hashes, so they must never change.
func hashesOf(t testing.TB, applied []appliedEntry) hashes {
	// A snapshot costs much more than an entry, so only this many are taken, besides the last one.
	const snapshots = 12
	interval := 1 + len(applied)/snapshots

	states, results, events := sha256.New(), sha256.New(), sha256.New()
	buffer := bufio.NewWriterSize(states, 1<<16) // WriteSnapshot would allocate one each time
	for i, a := range applied {
		// Snapshots omit the usage, but it decides which later writes exceed a quota.
		used := a.state.Used()
		fmt.Fprintln(states, used.Content, used.History, used.Proxies, used.Answers)
		if (len(applied)-1-i)%interval == 0 {
			if err := a.state.WriteSnapshot(buffer); err != nil {
				t.Fatal(err)
			}
		}
		for _, r := range a.results {
			if r.Code == string(fsm.CodeApplyFailed) {
				r = &fsmpb.Result{Code: r.Code} // the detail has a line number
			}
			writeMessage(t, results, r)
		}
		for _, e := range a.events {
			writeMessage(t, events, e)
		}
	}
	return hashes{
		states:  fmt.Sprintf("%.5x", states.Sum(nil)),
		results: fmt.Sprintf("%.5x", results.Sum(nil)),
		events:  fmt.Sprintf("%.5x", events.Sum(nil)),
	}
}

// writeMessage writes a message behind its length.
func writeMessage(t testing.TB, w io.Writer, m proto.Message) {
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(append(binary.AppendUvarint(nil, uint64(len(encoded))), encoded...)); err != nil {
		t.Fatal(err)
	}
}
