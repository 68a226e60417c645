package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/cluster/internal/diskusage"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// localName is the default directory in the data directory. It cannot be "backups", which holds
	// the files of restores and is emptied at every start.
	localName = "scheduled-backups"
	// freePercent of the disk stays free: the 15 at which DiskSpaceLow fires, and a margin for the log.
	freePercent = 17
	// logReserve is the space that a new backup must leave for the Raft log, unless the disk is tiny.
	logReserve = 64 << 20
	// trimEvery is the time between two checks whether the backups must give up disk space.
	trimEvery = time.Minute
)

// localDirectory is the default Target. It belongs to one node, and usually shares its disk with
// Raft, so its size is limited.
type localDirectory struct {
	directory

	// space is diskusage.Space, except in tests.
	space func(dir string) (free, total int64)
}

// DefaultTarget returns the target of a node without --backup-to: the systemd unit's directory if it
// is among stateDirectories, the value of STATE_DIRECTORY, or else one in the data directory.
func DefaultTarget(dataDir, stateDirectories string) Target {
	path := filepath.Join(dataDir, localName)
	for _, dir := range filepath.SplitList(stateDirectories) {
		if filepath.Base(dir) == filepath.Base(unitDirectory) {
			path = dir
		}
	}
	return &localDirectory{directory: directory{path: path}, space: diskusage.Space}
}

// List implements Target. The directory does not exist before the first backup.
func (d *localDirectory) List(ctx context.Context, prefix string) ([]Object, error) {
	objects, err := d.directory.List(ctx, prefix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return objects, err
}

// excess returns by how many bytes the directory would exceed its limit with a new file.
func (d *localDirectory) excess(ctx context.Context, incoming int64) (int64, error) {
	files, err := d.List(ctx, "")
	free, total := d.space(d.path)
	if err != nil || total == 0 {
		return 0, err
	}
	var used int64
	for _, f := range files {
		used += f.Size
	}
	limit := min(total/4, free+used-total*freePercent/100)
	// If something else has filled the disk, deleting backups this small would not help.
	limit = max(limit, total/1000)
	return used + incoming - limit, nil
}

// makeRoom prepares the default directory for a backup, and fails if Raft needs the space.
func (t *term) makeRoom(ctx context.Context, b Backup) error {
	if t.local == nil {
		return nil
	}
	// Not MkdirAll, which would bring back a data directory that was moved away.
	if err := os.Mkdir(t.local.path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("create the backup directory: %w", err)
	}
	// Nothing else writes here, so every incomplete file is left from a crash.
	if err := t.local.Sweep(ctx, prefixOf(b.Cluster), time.Now()); err != nil {
		t.log.Warn("cannot remove incomplete backups", "target", t.local.path, "error", err)
	}
	t.trim(ctx, b.Size)
	free, total := t.local.space(t.local.path)
	// Raft's next two snapshots are each as large as the backup.
	needed := 3*b.Size + min(logReserve, total/20)
	if total > 0 && free < needed {
		return fmt.Errorf("the disk of %s has %d bytes free, but a backup needs %d to leave room for Raft; "+
			"free some space, or set --backup-to", t.local.path, free, needed)
	}
	return nil
}

// trim keeps the default directory within its limit. A failure must not prevent a backup that fits.
func (t *term) trim(ctx context.Context, incoming int64) {
	if t.local == nil {
		return
	}
	if err := t.removeExcess(ctx, incoming); err != nil && ctx.Err() == nil {
		t.log.Warn("cannot remove old backups to free disk space", "target", t.local.path, "error", err)
	}
}

// removeExcess removes the oldest backups, but never the newest usable one.
func (t *term) removeExcess(ctx context.Context, incoming int64) error {
	excess, err := t.local.excess(ctx, incoming)
	if err != nil || excess <= 0 {
		return err
	}
	found, err := t.list(ctx, t.cluster.State().Identity().GetClusterId())
	if err != nil {
		return err
	}
	t.observe(found)
	newest, err := t.newest(ctx, found)
	if err != nil || newest.Name == "" {
		return err
	}
	for _, b := range slices.Backward(found) {
		if excess <= 0 || b.Name == newest.Name {
			break
		}
		if t.loadHeader(ctx, b) != nil || t.isRival(b) {
			continue
		}
		if err := t.local.Remove(ctx, b.Name); err != nil {
			return err
		}
		excess -= b.Size
		t.log.Info("old backup removed to free disk space", "target", t.local.path, "name", b.Name)
	}
	return nil
}

// watchSpace makes the backups yield to a growing Raft log, also on a node that no longer leads.
func (k *Keeper) watchSpace(ctx context.Context) {
	t := k.newTerm()
	for {
		wait.Sleep(ctx, trimEvery)
		if k.lock(ctx) != nil {
			return
		}
		t.trim(ctx, 0)
		k.unlock()
	}
}
