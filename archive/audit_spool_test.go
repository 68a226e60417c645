package archive

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func loadSpool(dir string) *auditSpool {
	queue, _ := newAuditQueues()
	s := &auditSpool{dir: dir, queue: queue, log: slog.New(slog.DiscardHandler)}
	s.load()
	return s
}

// Whatever a file contains, the other files are loaded, and it is deleted with them.
func FuzzAuditSpool(f *testing.F) {
	const whole = `[{"at":"2026-01-02T03:04:05.000000006Z","what":"getSnapshot"},{"by":"eve"}]`
	for _, seed := range []string{whole, whole[:40], "", "\x00\x00\x00", "null", "[null]", `[{"at":1}]`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		dir := t.TempDir()
		for name, content := range map[string][]byte{
			fmt.Sprintf(spoolName, 1):             []byte(`[{"by":"first"}]`),
			fmt.Sprintf(spoolName, 2):             content,
			"." + fmt.Sprintf(spoolName, 3) + "-": content,
		} {
			if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		s := loadSpool(dir)
		wasFull := s.queue.len() >= maxWaitingAuditEntries
		s.queue.add(wire.AuditEntry{By: "last"})
		s.update()

		s = loadSpool(dir)
		_, entries := s.queue.since(0)
		if entries[0].By != "first" || (entries[len(entries)-1].By != "last" && !wasFull) {
			t.Fatalf("loaded %+v", entries)
		}
		s.queue.remove(len(entries))
		s.update()
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Fatalf("the directory has %v: %v", left, err)
		}
	})
}

func TestSpoolCatchesUpAfterADiskFailure(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	s := loadSpool(dir)
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for i := range 2500 {
		s.queue.add(wire.AuditEntry{RequestID: fmt.Sprint(i)})
	}
	s.update()
	if !s.isFailing {
		t.Fatal("the failure went unnoticed")
	}
	s.queue.remove(100)
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	s.update()
	s.queue.remove(1500) // all of the first file, and half of the second
	s.update()
	if _, entries := loadSpool(dir).queue.since(0); len(entries) != 1400 || entries[0].RequestID != "1100" {
		t.Errorf("a restart finds %d entries, want those from 1100 on", len(entries))
	}
}

// An operator who moves the data directory back must not find another one in its place.
func TestSpoolDoesNotRecreateTheDataDirectory(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	s := loadSpool(filepath.Join(data, "audit", actionsTable))
	s.queue.add(wire.AuditEntry{What: "getSnapshot"})
	s.update()
	if _, err := os.Stat(data); err == nil {
		t.Fatal("the data directory exists again")
	}
	if err := os.Mkdir(data, 0o700); err != nil {
		t.Fatal(err)
	}
	s.update()
	if n := loadSpool(s.dir).queue.len(); n != 1 {
		t.Errorf("a restart finds %d entries", n)
	}
}
