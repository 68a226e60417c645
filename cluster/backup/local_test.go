package backup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// disk is a default directory on a simulated disk, whose sizes are counted in backups.
type disk struct {
	*localDirectory

	cluster *leading
	// others is the space that other files use.
	others atomic.Int64
}

func newDisk(t *testing.T, total, others int64) *disk {
	t.Helper()
	d := &disk{cluster: newLeading(t, "c1", 3)}
	d.others.Store(others)
	_, size, err := fsm.Measure(func(w io.Writer) error { return d.cluster.State().WriteBackup(w, ours) })
	if err != nil {
		t.Fatal(err)
	}
	d.localDirectory = &localDirectory{directory: directory{filepath.Join(t.TempDir(), localName)}}
	d.space = func(dir string) (int64, int64) {
		files, _ := os.ReadDir(dir)
		return (total - d.others.Load() - int64(len(files))) * size, total * size
	}
	return d
}

// following is a Cluster whose node never leads.
type following struct{ *leading }

func (following) WhileLeading(ctx context.Context, _ func(context.Context, uint64) error) error {
	<-ctx.Done()
	return nil
}

func TestDefaultDirectoryIsPrivate(t *testing.T) {
	data := t.TempDir()
	c := newLeading(t, "c1", 1)
	k := newKeeper(t, DefaultTarget(data, ""), c, nil)
	path, err := k.BackUp(t.Context(), c.State())
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]fs.FileMode{filepath.Join(data, localName): 0o700, path: 0o600} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v", path, info, err)
		}
	}
	if err := os.RemoveAll(data); err != nil {
		t.Fatal(err)
	}
	if _, err := k.BackUp(t.Context(), c.State()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a data directory: %v", err)
	}
}

func TestDiskLimitsTheBackups(t *testing.T) {
	for name, c := range map[string]struct {
		total, others int64
		kept          int
	}{
		"plenty of space":              {total: 1000, kept: 10},
		"a quarter of the disk":        {total: 16, kept: 4},
		"free space":                   {total: 100, others: 80, kept: 3},
		"a small, nearly full disk":    {total: 100, others: 90, kept: 1},
		"a large, nearly full disk":    {total: 100_000, others: 90_000, kept: 10},
		"only one backup in a quarter": {total: 6, kept: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDisk(t, c.total, c.others)
				k := newKeeper(t, d.localDirectory, d.cluster, nil)
				defer runs(t, k)()
				time.Sleep(9*time.Hour + time.Second)
				made := madeAt(t, d.path, "c1")
				oldest := time.Now().Add(-time.Duration(c.kept-1)*time.Hour).UTC().Format("15:04") + ":00"
				if len(made) != c.kept || made[0] != oldest {
					t.Errorf("kept %q, want the newest %d", made, c.kept)
				}
				if r := k.Report(); r.State != fsmpb.BackupReport_OK || r.Reason != "" || r.Skipped != "" {
					t.Errorf("false alarm: %v", r)
				}
			})
		})
	}
}

func TestFullDiskKeepsTheLastBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t, 100, 0)
		k := newKeeper(t, d.localDirectory, d.cluster, nil)
		defer runs(t, k)()
		time.Sleep(150 * time.Minute)
		d.others.Store(96)
		time.Sleep(time.Hour)
		equal(t, "kept", madeAt(t, d.path, "c1"), []string{"02:00:00"})
		if r := k.Report(); r.State != fsmpb.BackupReport_FAILING || !strings.Contains(r.Reason, "free some space") {
			t.Errorf("on a full disk: %v", r)
		}
		d.others.Store(0)
		time.Sleep(retryMost + time.Second)
		if r := k.Report(); r.State != fsmpb.BackupReport_OK {
			t.Errorf("with free space: %v", r)
		}
	})
}

// A runaway log must not erase the history for a gain that it would use up immediately.
func TestFullDiskKeepsSmallBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const total = 100_000
		d := newDisk(t, total, 0)
		defer runs(t, newKeeper(t, d.localDirectory, d.cluster, nil))()
		time.Sleep(150 * time.Minute)
		d.others.Store(total - 3)
		time.Sleep(time.Hour)
		equal(t, "kept", madeAt(t, d.path, "c1"), []string{"00:00:00", "01:00:00", "02:00:00"})
	})
}

func TestFollowerFreesOnlyItsOwnBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t, 100, 0)
		stop := runs(t, newKeeper(t, d.localDirectory, d.cluster, nil))
		time.Sleep(150 * time.Minute)
		stop()
		foreign := stored(t, d.path, newLeading(t, "c2", 1).State(), time.Now().Add(-48*time.Hour))
		lostBranch := stored(t, d.path, newLeading(t, "c1", 9).State(), time.Now().Add(-3*time.Hour))
		k := newKeeper(t, d.localDirectory, following{d.cluster}, nil)
		defer runs(t, k)()
		d.others.Store(90)
		time.Sleep(trimEvery + time.Second)
		equal(t, "kept", madeAt(t, d.path, "c1"), []string{"02:00:00", "23:30:00"})
		if left := names(t, d.path); !slices.Contains(left, foreign) || !slices.Contains(left, lostBranch) {
			t.Errorf("left: %q", left)
		}
		if at := k.lastSuccess(); !math.IsNaN(at) {
			t.Errorf("a follower reports the time %v", at)
		}
	})
}

func TestOneBackupADayIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		k := newKeeper(t, &directory{dir}, newLeading(t, "c1", 1), func(c *Config) {
			c.Every, c.Keep, c.KeepDays = 12*time.Hour, 2, 3
		})
		defer runs(t, k)()
		time.Sleep(5*24*time.Hour + 13*time.Hour)
		var kept []string
		for _, name := range names(t, dir) {
			b, _ := parse(name)
			kept = append(kept, b.At.Format("Jan 2 15h"))
		}
		equal(t, "kept", kept, []string{"Jan 3 12h", "Jan 4 12h", "Jan 5 12h", "Jan 6 00h", "Jan 6 12h"})
	})
}

// hanging is a Target whose writes ignore their context, like those to a dead file server.
type hanging struct {
	Target

	release chan struct{}
}

func (h hanging) Put(context.Context, string, int64, io.Reader) error {
	<-h.release
	return errors.New("released")
}

func TestBackUpDoesNotWaitForAHangingTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := hanging{Target: &directory{t.TempDir()}, release: make(chan struct{})}
		defer close(target.release)
		c := newLeading(t, "c1", 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := newKeeper(t, target, c, nil).BackUp(ctx, c.State()); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}
