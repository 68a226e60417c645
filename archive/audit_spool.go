package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/atomicfile"
	"github.com/org/envoy-control-plane/internal/wait"
)

// spoolPause limits the rate at which a stranger can make the disk of the Raft log sync.
const spoolPause = time.Second

// auditSpool keeps a copy of a queue on disk, so that its entries survive a restart. It runs beside
// the queue: a full or slow disk delays neither a request nor the writes to Postgres.
//
// Each file is a JSON array of consecutive entries. It is written atomically, never changed, and
// deleted once Postgres has all its entries. A corrupt file therefore loses only its own entries,
// whereas a corrupt BoltDB file can crash the node.
type auditSpool struct {
	dir   string
	queue *auditQueue
	log   *slog.Logger

	files []spoolFile // oldest first
	// saved is the queue position of the first entry that is in no file.
	saved int
	// lastNumber is the number in the name of the newest file.
	lastNumber uint64
	isFailing  bool
}

// spoolFile is a file whose entries precede the queue position end.
type spoolFile struct {
	path string
	end  int
}

// spoolName is the format of a file's name, which sorts by its number.
const spoolName = "%020d.json"

// load puts the entries of the previous process into the queue, of which none must have been removed yet.
func (s *auditSpool) load() {
	files, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.report(err)
	}
	var entries []wire.AuditEntry
	for _, file := range files {
		path := filepath.Join(s.dir, file.Name())
		if strings.HasPrefix(file.Name(), ".") {
			_ = os.Remove(path) // an interrupted write; the next start tries again
			continue
		}
		var number uint64
		if _, err := fmt.Sscanf(file.Name(), spoolName, &number); err != nil {
			continue
		}
		s.lastNumber = max(s.lastNumber, number)
		content, err := os.ReadFile(path)
		if err != nil {
			s.report(err) // the file stays for the next start
			continue
		}
		decoded, err := decodeSpoolFile(content)
		if err != nil {
			s.queue.spoolErrors.Inc()
			s.log.Error("archive: discarding a corrupt file of audit entries", "file", path, "error", err)
		}
		entries = append(entries, decoded...)
		s.files = append(s.files, spoolFile{path: path, end: len(entries)})
	}
	s.saved = len(entries)
	s.queue.restore(entries)
}

func decodeSpoolFile(content []byte) ([]wire.AuditEntry, error) {
	var entries []wire.AuditEntry
	if err := json.Unmarshal(content, &entries); err != nil {
		return nil, err
	}
	for i, e := range entries {
		entries[i] = truncateFields(e)
	}
	return entries, nil
}

// run follows the queue until ctx ends, and then updates the files a last time.
func (s *auditSpool) run(ctx context.Context) {
	for ctx.Err() == nil {
		s.update()
		wait.Sleep(ctx, spoolPause)
		if s.isFailing {
			continue
		}
		select {
		case <-ctx.Done():
		case <-s.queue.changed:
		}
	}
	s.update()
}

// update makes the files match the queue. It deletes first, because that may free the space to write.
func (s *auditSpool) update() {
	removed, unsaved := s.queue.since(s.saved)
	s.report(errors.Join(s.deleteBefore(removed), s.save(max(s.saved, removed), unsaved)))
}

// deleteBefore deletes the files whose entries all precede a queue position.
func (s *auditSpool) deleteBefore(position int) error {
	for len(s.files) > 0 && s.files[0].end <= position {
		if err := os.Remove(s.files[0].path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		s.files = s.files[1:]
	}
	return nil
}

// save writes the entries that begin at a queue position.
func (s *auditSpool) save(position int, entries []wire.AuditEntry) error {
	for batch := range slices.Chunk(entries, maxAuditBatch) {
		content, err := json.Marshal(batch)
		if err != nil {
			return err
		}
		if err := s.makeDirectory(); err != nil {
			return err
		}
		// A retry uses the same name, because a failed write may have left the file.
		path := filepath.Join(s.dir, fmt.Sprintf(spoolName, s.lastNumber+1))
		if err := atomicfile.Write(path, content, 0o600); err != nil {
			return err
		}
		position += len(batch)
		s.lastNumber++
		s.saved = position
		s.files = append(s.files, spoolFile{path: path, end: position})
	}
	return nil
}

// makeDirectory creates the spool's directory and its parent. MkdirAll would also bring back a data
// directory that was moved away.
func (s *auditSpool) makeDirectory() error {
	for _, dir := range []string{filepath.Dir(s.dir), s.dir} {
		if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// report notes the outcome of an attempt, and logs the first failure after a success.
func (s *auditSpool) report(err error) {
	if err != nil {
		s.queue.spoolErrors.Inc()
		if !s.isFailing {
			s.log.Warn("archive: cannot keep audit entries on disk; a restart loses those that Postgres lacks", "error", err)
		}
	}
	s.isFailing = err != nil
}
