//go:build linux

package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/org/envoy-control-plane/internal/atomicfile"
)

// Layout is the agent's data directory:
//
//	private/              only the agent has access
//	  identity.key        identifies the machine
//	  enrolment.json      the machine's cluster, fleet and proxy ID
//	  state.json          the running Envoys, and how to start the next one
//	  snapshot            the cache for cold starts
//	  agent.sock          the control socket
//	bin/                  copies of Envoy
//	tls/                  Envoy's certificate and key, and the CA bundle
//	log/envoy.log         the output of all Envoys
//	instances/ID/         one Envoy process: its bootstrap, node addresses and a link to the log
//	  run/                its working directory, with the admin socket
//
// Envoy can read everything outside private, but it can create files only in run. The agent never
// writes there or follows a link there.
type Layout struct {
	Root string
	// User runs Envoy. If nil, Envoy runs as the agent's own user.
	User *syscall.Credential
}

// KeyFile is the machine's identity key, in the private directory.
const KeyFile = "identity.key"

// Layout returns the data directory. dir is the value of --dir, as an absolute path.
func (c Config) Layout(dir string, user *syscall.Credential) Layout {
	if dir == "" {
		return Layout{Root: cmp.Or(c.DataDir, SystemDataDir), User: user}
	}
	return Layout{Root: cmp.Or(c.DataDir, filepath.Join(dir, "data")), User: user}
}

// Private returns the path of a file that only the agent can access.
func (l Layout) Private(name string) string { return filepath.Join(l.Root, "private", name) }

// Binary returns the path of a copy of Envoy.
func (l Layout) Binary(name string) string { return filepath.Join(l.Root, "bin", name) }

// TLS returns the path of one of Envoy's SDS files.
func (l Layout) TLS(name string) string { return filepath.Join(l.Root, "tls", name) }

// Instance returns the directory of an Envoy instance.
func (l Layout) Instance(id string) string { return filepath.Join(l.Root, "instances", id) }

// Log returns the path of Envoy's log.
func (l Layout) Log() string { return filepath.Join(l.Root, "log", "envoy.log") }

// Create creates the directories that are missing.
func (l Layout) Create() error {
	if err := l.createRoot(); err != nil {
		return err
	}
	return cmp.Or(mkdir(l.Private(""), 0o700), l.MkdirShared(l.Binary("")), l.MkdirShared(l.TLS("")),
		l.MkdirShared(l.Instance("")))
}

func (l Layout) createRoot() error {
	info, err := os.Stat(l.Root)
	if errors.Is(err, fs.ErrNotExist) {
		return mkdirPassable(l.Root)
	}
	if err := cmp.Or(err, l.checkDedicated()); err != nil || l.User == nil {
		return err
	}
	// Whoever can write here can replace the files that root trusts.
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) != os.Geteuid() || info.Mode()&0o022 != 0 {
		return fmt.Errorf("%s must be owned by root and writable only by root", l.Root)
	}
	return os.Chmod(l.Root, info.Mode().Perm()|0o011)
}

// checkDedicated refuses a directory that is in use for something else. With a data directory such
// as /usr/local, Create would change the mode of bin, and Erase would delete it.
func (l Layout) checkDedicated() error {
	entries, err := os.ReadDir(l.Root)
	n := slices.IndexFunc(entries, func(e fs.DirEntry) bool {
		content, _ := os.ReadDir(filepath.Join(l.Root, e.Name())) // IsDir covers files.
		return e.Name() != "lost+found" && (!e.IsDir() || len(content) > 0)
	})
	if n < 0 {
		return err
	}
	for _, name := range []string{CommandLock, KeyFile, reserveFile} {
		if _, err := os.Stat(l.Private(name)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return fmt.Errorf("the agent needs a data directory of its own, but %s already contains %s; "+
		"specify a new or empty directory with --data-dir", l.Root, entries[n].Name())
}

// mkdirPassable creates a directory and its parents so that Envoy's user can traverse them.
func mkdirPassable(path string) error {
	if _, err := os.Stat(filepath.Dir(path)); errors.Is(err, fs.ErrNotExist) {
		if err := mkdirPassable(filepath.Dir(path)); err != nil {
			return err
		}
	}
	return mkdir(path, 0o711)
}

// mkdir creates a directory, if necessary, and sets its mode regardless of the umask.
func mkdir(path string, mode fs.FileMode) error {
	if err := os.Mkdir(path, mode); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return os.Chmod(path, mode)
}

// MkdirShared creates a directory that Envoy can read. A running Envoy never loses access to an
// existing one, not even briefly.
func (l Layout) MkdirShared(path string) error {
	return l.withReserve(func() error {
		if l.User == nil {
			return mkdir(path, 0o700)
		}
		return cmp.Or(mkdir(path, 0o750), l.share(path, 0o750))
	})
}

// MkdirWritable creates a directory that belongs to Envoy.
func (l Layout) MkdirWritable(path string) error {
	return l.withReserve(func() error {
		if err := mkdir(path, 0o700); err != nil || l.User == nil {
			return err
		}
		return os.Chown(path, int(l.User.Uid), int(l.User.Gid))
	})
}

// share gives Envoy's group access to a path.
func (l Layout) share(path string, mode fs.FileMode) error {
	if l.User == nil {
		return nil
	}
	if err := os.Chown(path, -1, int(l.User.Gid)); err != nil {
		return err
	}
	return os.Chmod(path, mode)
}

// WritePrivate atomically replaces a small file in the private directory.
func (l Layout) WritePrivate(name string, content []byte) error {
	return l.withReserve(func() error { return atomicfile.Write(l.Private(name), content, 0o600) })
}

// WriteShared atomically replaces a small file that Envoy reads, unless it has this content already.
func (l Layout) WriteShared(path string, content []byte) error {
	if current, err := os.ReadFile(path); err == nil && string(current) == string(content) {
		return nil
	}
	return l.withReserve(func() error {
		// Envoy reads the file as soon as it is renamed, so it needs its group before that.
		next := path + ".new"
		if err := atomicfile.Write(next, content, 0o600); err != nil {
			return err
		}
		if err := l.share(next, 0o640); err != nil {
			return err
		}
		return os.Rename(next, path)
	})
}

// TouchShared creates an empty file that Envoy reads, unless the file exists.
func (l Layout) TouchShared(path string) error {
	return l.withReserve(func() error {
		f, err := os.OpenFile(path, os.O_RDONLY|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		return errors.Join(l.share(path, 0o640), f.Close())
	})
}

// OpenLog opens the log for appending, and gives it link as a second name, which still leads to
// Envoy's output if somebody deletes the first. Envoy's group can write the file, because an access
// log at /dev/stdout opens it again.
func (l Layout) OpenLog(link string) (f *os.File, err error) {
	if err := l.MkdirShared(filepath.Dir(l.Log())); err != nil {
		return nil, err
	}
	err = l.withReserve(func() error {
		if f, err = os.OpenFile(l.Log(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600); err != nil {
			return err
		}
		if err = l.share(l.Log(), 0o660); err == nil && os.Link(l.Log(), link) != nil {
			err = os.Symlink(l.Log(), link) // The log may have a file system of its own.
		}
		if err != nil {
			return errors.Join(err, f.Close())
		}
		return nil
	})
	return f, err
}

// Starting Envoy takes a few small files. So that it also works on a full disk, the agent keeps a
// reserve of disk space, and releases it in steps when a write fails.
const (
	reserveFile = "reserve"
	reserveSize = 2 << 20
	reserveStep = 32 << 10
)

// Reserve allocates the reserve, or refills it if the disk has space again.
func (l Layout) Reserve() error {
	if info, err := os.Stat(l.Private(reserveFile)); err == nil && info.Size() == reserveSize {
		return nil
	}
	f, err := os.OpenFile(l.Private(reserveFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fallocate(int(f.Fd()), 0, 0, reserveSize), f.Close())
}

func (l Layout) withReserve(write func() error) error {
	for {
		err := write()
		if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
			return err
		}
		info, statErr := os.Stat(l.Private(reserveFile))
		if statErr != nil || info.Size() == 0 ||
			os.Truncate(l.Private(reserveFile), max(0, info.Size()-reserveStep)) != nil {
			return err
		}
	}
}

// Erase deletes everything that the agent stored, and the data directory if it is then empty.
func (l Layout) Erase() error {
	err := errors.Join(os.RemoveAll(l.TLS("")), os.RemoveAll(l.Instance("")), os.RemoveAll(l.Binary("")),
		os.RemoveAll(l.Private("")))
	// The directory may be a mount point, or have files that the operator has archived.
	for _, path := range []string{l.Log(), l.Log() + ".1", filepath.Dir(l.Log())} {
		_ = os.Remove(path)
	}
	_ = os.Remove(l.Root) // It may be a mount point, or contain other files.
	return err
}
