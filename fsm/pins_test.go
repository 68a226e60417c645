package fsm_test

import (
	"encoding/gob"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/org/envoy-control-plane/fsm"
)

// A pin is the outcome of a stored log at a feature level. Nodes of different releases apply the same
// log, so a pin must never change. Each run of "make pins" adds a set of them: two files in pinsDir,
// named after the newest level.
const (
	pinsDir      = "testdata/pins"
	logsSuffix   = ".logs.zst"
	hashesSuffix = ".json"

	// maxPinBytes limits the size of all sets together.
	maxPinBytes = 2_000_000
)

// pinSet is the result of one run of "make pins".
type pinSet struct {
	name string
	logs []storedLog
	pins map[string]map[uint32]string // hashes by the name of the log, and by level
}

func TestPinnedLogs(t *testing.T) {
	t.Parallel()
	for _, set := range readPinSets(t) {
		for _, log := range set.logs {
			for level, want := range set.pins[log.Name] {
				if got := hashesOf(t, log.replay(t, level)).String(); got != want {
					t.Errorf("set %s: Apply has changed at level %d, for the log %s; gate the change on a new level\n got %s\nwant %s",
						set.name, level, log.Name, got, want)
				}
			}
		}
	}
}

func TestEveryLevelIsPinned(t *testing.T) {
	t.Parallel()
	if os.Getenv("ECP_GENERATE") != "" && recordingDir != "" {
		addPinSet(t)
	}
	pinned := pinnedLevels(readPinSets(t))
	for level := uint32(fsm.BaseLevel); level <= fsm.SupportedLevel; level++ {
		if !pinned[level] {
			t.Errorf(`no log is pinned at level %d; run "make pins" when its behaviour is final`, level)
		}
	}

	files, err := os.ReadDir(pinsDir)
	if err != nil {
		t.Fatal(err)
	}
	var size int64
	for _, file := range files {
		info, err := file.Info()
		if err != nil {
			t.Fatal(err)
		}
		size += info.Size()
	}
	if size > maxPinBytes {
		t.Errorf("the pins take %d bytes, at most %d are allowed; select fewer logs for the new set", size, maxPinBytes)
	}
}

func pinnedLevels(sets []pinSet) map[uint32]bool {
	pinned := map[uint32]bool{}
	for _, set := range sets {
		for _, levels := range set.pins {
			for level := range levels {
				pinned[level] = true
			}
		}
	}
	return pinned
}

func readPinSets(t *testing.T) []pinSet {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(pinsDir, "*"+hashesSuffix))
	if err != nil {
		t.Fatal(err)
	}
	sets := make([]pinSet, len(paths))
	for i, path := range paths {
		sets[i].name = strings.TrimSuffix(filepath.Base(path), hashesSuffix)
		if err := sets[i].read(); err != nil {
			t.Fatalf("read the pin set %s: %v", sets[i].name, err)
		}
	}
	return sets
}

func (s *pinSet) path(suffix string) string { return filepath.Join(pinsDir, s.name+suffix) }

func (s *pinSet) read() error {
	pins, err := os.ReadFile(s.path(hashesSuffix))
	if err != nil {
		return err
	}
	if err := json.Unmarshal(pins, &s.pins); err != nil {
		return err
	}
	file, err := os.Open(s.path(logsSuffix))
	if err != nil {
		return err
	}
	defer file.Close()
	logs, err := zstd.NewReader(file)
	if err != nil {
		return err
	}
	defer logs.Close()
	if err := gob.NewDecoder(logs).Decode(&s.logs); err != nil {
		return err
	}
	for _, log := range s.logs {
		if len(s.pins[log.Name]) == 0 {
			return fmt.Errorf("the log %s has no hashes", log.Name)
		}
	}
	if len(s.logs) != len(s.pins) {
		return fmt.Errorf("it has %d logs, and hashes for %d", len(s.logs), len(s.pins))
	}
	return nil
}
