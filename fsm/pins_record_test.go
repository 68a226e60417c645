package fsm_test

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// "make pins" runs this package's tests twice. The first run records the log of each machine. The
// second selects some of those logs, and pins them at the levels that have no pins yet.

const (
	// maxLogBytes excludes the tests of size limits, whose logs would use up the space for pins.
	maxLogBytes = 32 << 10
	// maxLogsPerTest limits the share of tests with many cases or seeds.
	maxLogsPerTest = 2
	// One log in sampleInterval is pinned at every level, even at one that leaves Apply unchanged.
	sampleInterval = 100
)

// recordingDir is the directory for recorded logs, or empty if none are recorded.
var recordingDir = os.Getenv("ECP_RECORD_LOGS")

// record adds an entry to the machine's recording. It encodes the entry immediately, because tests
// modify and reuse their commands.
func (m *machine) record(entry *fsmpb.Entry) {
	// An unsupported level will be supported one day, which changes the outcome.
	if recordingDir == "" || fsm.EntryLevel(entry) > fsm.SupportedLevel {
		return
	}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(entry)
	if err != nil {
		m.t.Fatal(err)
	}
	log := m.recording()
	log.Entries = append(log.Entries, encoded)
}

// recordBackup adds the present state of another machine to the recording, as a backup.
func (m *machine) recordBackup(sum []byte, of *machine) {
	if recordingDir == "" {
		return
	}
	log := m.recording()
	log.Backups = append(log.Backups, storedBackup{SHA256: sum, Log: *of.recording()})
}

// recording returns the machine's recording, which is saved when the test ends.
func (m *machine) recording() *storedLog {
	if m.recorded == nil {
		log := &storedLog{}
		m.recorded = log
		m.t.Cleanup(func() { saveRecording(m.t, *log) })
	}
	return m.recorded
}

func saveRecording(t testing.TB, log storedLog) {
	if log.size() > maxLogBytes {
		return
	}
	log.Name = fmt.Sprintf("%s/%.4x", t.Name(), sha256.Sum256(bytes.Join(log.Entries, nil)))
	var encoded bytes.Buffer
	if err := gob.NewEncoder(&encoded).Encode(log); err != nil {
		t.Fatal(err)
	}
	name := fmt.Sprintf("%x", sha256.Sum256([]byte(log.Name)))
	if err := os.WriteFile(filepath.Join(recordingDir, name), encoded.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (l storedLog) size() (size int) {
	for _, entry := range l.Entries {
		size += len(entry)
	}
	for _, backup := range l.Backups {
		size += backup.Log.size()
	}
	return size
}

// test returns the top-level test that recorded the log.
func (l storedLog) test() string {
	test, _, _ := strings.Cut(l.Name, "/")
	return test
}

// readRecordings returns the longest logs of each test, longest first.
func readRecordings(t *testing.T) []storedLog {
	files, err := os.ReadDir(recordingDir)
	if err != nil {
		t.Fatal(err)
	}
	logs := make([]storedLog, len(files))
	for i, file := range files {
		encoded, err := os.ReadFile(filepath.Join(recordingDir, file.Name()))
		if err != nil {
			t.Fatal(err)
		}
		if err := gob.NewDecoder(bytes.NewReader(encoded)).Decode(&logs[i]); err != nil {
			t.Fatal(err)
		}
	}
	slices.SortStableFunc(logs, func(a, b storedLog) int { return cmp.Compare(len(b.Entries), len(a.Entries)) })
	counts := map[string]int{}
	return slices.DeleteFunc(logs, func(log storedLog) bool {
		counts[log.test()]++
		return counts[log.test()] > maxLogsPerTest
	})
}

// addPinSet pins recorded logs at the levels that have no pins. It does nothing if there is no such level.
func addPinSet(t *testing.T) {
	sets := readPinSets(t)
	pinned := pinnedLevels(sets)
	firstNew := uint32(fsm.BaseLevel)
	for pinned[firstNew] {
		firstNew++
	}
	if firstNew > fsm.SupportedLevel {
		return
	}
	pinnedTests := map[string]bool{}
	for _, set := range sets {
		for _, log := range set.logs {
			pinnedTests[log.test()] = true
		}
	}

	set := pinSet{name: fmt.Sprint(fsm.SupportedLevel), pins: map[string]map[uint32]string{}}
	for rank, log := range readRecordings(t) {
		isSample := (rank+1)%sampleInterval == 0
		isOfNewTest := !pinnedTests[log.test()]
		pins := map[uint32]string{}
		pin := func(level uint32) { pins[level] = hashesOf(t, log.replay(t, level)).String() }
		for level := firstNew; level <= fsm.SupportedLevel; level++ {
			switch {
			case log.changesAt(t, level):
				// The pin below the level fails if the new behaviour ever loses its gate.
				pin(level - 1)
				pin(level)
			case isSample, isOfNewTest && level == fsm.SupportedLevel:
				pin(level)
			}
		}
		if len(pins) > 0 {
			set.logs = append(set.logs, log)
			set.pins[log.Name] = pins
		}
	}
	if err := set.create(); err != nil {
		t.Fatalf("add the pin set %s: %v", set.name, err)
	}
}

// changesAt reports whether the log has another outcome at a level than at the one before.
func (l storedLog) changesAt(t *testing.T, level uint32) bool {
	outcome := func(level uint32) hashes {
		applied := l.replay(t, level)
		for i := range applied {
			applied[i].state = applied[i].state.WithoutLevel()
		}
		return hashesOf(t, applied)
	}
	return level > fsm.BaseLevel && outcome(level-1) != outcome(level)
}

// create writes the set's files. It fails if they exist.
func (s *pinSet) create() error {
	// Similar logs compress better if they are neighbours.
	slices.SortFunc(s.logs, func(a, b storedLog) int { return cmp.Compare(a.Name, b.Name) })
	var logs bytes.Buffer
	compressor, err := zstd.NewWriter(&logs, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		return err
	}
	if err := errors.Join(gob.NewEncoder(compressor).Encode(s.logs), compressor.Close()); err != nil {
		return err
	}
	pins, err := json.MarshalIndent(s.pins, "", "\t")
	if err != nil {
		return err
	}
	if err := createFile(s.path(logsSuffix), logs.Bytes()); err != nil {
		return err
	}
	return createFile(s.path(hashesSuffix), append(pins, '\n'))
}

func createFile(path string, content []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return errors.Join(err, file.Close())
}
