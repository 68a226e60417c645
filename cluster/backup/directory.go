package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/org/envoy-control-plane/cluster/store"
)

// partSuffix is the end of the names of incomplete files. They begin with a dot.
const partSuffix = ".part"

// directory is a Target. It is never created: if it is missing, a file system may not be
// mounted.
type directory struct{ path string }

func (d *directory) String() string { return d.path }

// unitDirectory is the directory that the systemd units provide for backups.
const unitDirectory = "/var/lib/envoy-control-plane-backups"

// withAdvice adds the remedy to an error about access to the directory. The unit's sandbox makes most
// paths read-only, denies access to /home, and hides the contents of /tmp.
func (d *directory) withAdvice(err error) error {
	unwritable := errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission)
	if !unwritable && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	remedy := "use " + unitDirectory + ", or run `systemctl edit envoy-control-plane` and add ReadWritePaths=" + d.path +
		" and SupplementaryGroups= with a group that can write there (home and temporary directories stay hidden)"
	if filepath.Clean(d.path) == unitDirectory {
		remedy = "check that it has StateDirectory=" + filepath.Base(unitDirectory)
	}
	return fmt.Errorf("%w; --backup-to must be an existing directory that the node can write to: "+
		"under the systemd unit, %s, and restart the node", err, remedy)
}

// List implements Target.
func (d *directory) List(_ context.Context, prefix string) ([]Object, error) {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return nil, fmt.Errorf("list backups: %w", d.withAdvice(err))
	}
	var out []Object
	for _, e := range entries {
		if !e.Type().IsRegular() || !strings.HasPrefix(e.Name(), prefix) {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // it has just been removed
		}
		if err != nil {
			return nil, fmt.Errorf("list backups: %w", err)
		}
		out = append(out, Object{Name: e.Name(), Size: info.Size()})
	}
	return out, nil
}

// Put implements Target.
func (d *directory) Put(ctx context.Context, name string, size int64, r io.Reader) error {
	f, err := os.CreateTemp(d.path, "."+name+".*"+partSuffix)
	if err != nil {
		return fmt.Errorf("write backup: %w", d.withAdvice(err))
	}
	defer os.Remove(f.Name())
	defer f.Close()
	n, err := copyInSteps(f, r)
	if err == nil && n != size {
		err = fmt.Errorf("copied %d bytes, but expected %d", n, size)
	}
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = f.Close()
	}
	if err == nil {
		err = context.Cause(ctx)
	}
	if err == nil {
		err = os.Rename(f.Name(), filepath.Join(d.path, name))
	}
	if err == nil {
		err = store.SyncDir(d.path)
	}
	if err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	return nil
}

// syncEvery limits the unwritten data, behind which Raft's writes to the same disk would wait.
const syncEvery = 8 << 20

// copyInSteps is io.Copy with a sync after every syncEvery bytes.
func copyInSteps(f *os.File, r io.Reader) (int64, error) {
	var total int64
	for {
		n, err := io.Copy(f, io.LimitReader(r, syncEvery))
		total += n
		if err != nil || n < syncEvery {
			return total, err
		}
		if err := f.Sync(); err != nil {
			return total, err
		}
	}
}

// Open implements Target.
func (d *directory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(filepath.Join(d.path, name))
}

// Remove implements Target.
func (d *directory) Remove(_ context.Context, name string) error {
	return os.Remove(filepath.Join(d.path, name))
}

// Sweep implements Target.
func (d *directory) Sweep(ctx context.Context, prefix string, before time.Time) error {
	parts, err := d.List(ctx, "."+prefix)
	if err != nil {
		return err
	}
	var errs []error
	for _, p := range parts {
		path := filepath.Join(d.path, p.Name)
		info, err := os.Lstat(path)
		if err == nil && strings.HasSuffix(p.Name, partSuffix) && info.ModTime().Before(before) {
			err = os.Remove(path)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
