package contexts

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/internal/atomicfile"
)

const (
	// lockTimeout leaves the holder of the lock enough time to refresh a login.
	lockTimeout = time.Minute
	lockPoll    = 20 * time.Millisecond
	maxSymlinks = 40
)

// Store is the configuration file.
type Store struct {
	// Path is absolute, or "" if the user has no configuration directory.
	Path string
}

// DefaultStore returns ecpctl/config.yaml in XDG_CONFIG_HOME, or else in ~/.config. As the XDG
// specification requires, it ignores a relative XDG_CONFIG_HOME.
func DefaultStore() Store {
	dir := os.Getenv("XDG_CONFIG_HOME")
	if !filepath.IsAbs(dir) {
		home, err := os.UserHomeDir()
		if err != nil || !filepath.IsAbs(home) {
			return Store{}
		}
		dir = filepath.Join(home, ".config")
	}
	return Store{Path: filepath.Join(dir, "ecpctl", "config.yaml")}
}

// Load reads the file. Without a file, it returns an empty configuration.
func (s Store) Load() (*Config, error) {
	config, _, err := s.read()
	return config, err
}

func (s Store) read() (*Config, []byte, error) {
	empty := &Config{Contexts: map[string]*Context{}}
	// A service account's home directory may be missing, inaccessible or /dev/null.
	if dir, _ := os.Stat(filepath.Dir(s.Path)); s.Path == "" || dir == nil || !dir.IsDir() {
		return empty, nil, nil
	}
	raw, err := inputfile.ReadDocuments(s.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return empty, nil, nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the contexts: %w", err)
	}
	config, err := parse(raw)
	if err != nil {
		return nil, nil, fmt.Errorf("read the contexts in %s: %w", s.Path, err)
	}
	return config, raw, nil
}

// Update locks and reads the file, calls change, and saves the result with mode 0600. It writes
// nothing if change fails or changes nothing. Other updates wait until change returns, so it can
// safely redeem a single-use refresh token, but it must not call Update.
func (s Store) Update(ctx context.Context, change func(*Config) error) error {
	if s.Path == "" {
		return errors.New("there is no directory for contexts; set HOME or XDG_CONFIG_HOME to an absolute path")
	}
	lock, err := s.lock(ctx)
	if err != nil {
		return fmt.Errorf("cannot change %s: %w", s.Path, err)
	}
	defer lock.Close()
	config, raw, err := s.read()
	if err != nil {
		return err
	}
	before, err := format(config, raw)
	if err != nil {
		return err
	}
	if err := change(config); err != nil {
		return err
	}
	after, err := format(config, raw)
	if err != nil {
		return err
	}
	if bytes.Equal(before, after) {
		_ = os.Chmod(s.Path, 0o600) // an editor may have changed the mode; the file may also be absent
		return nil
	}
	if err := atomicfile.Write(followSymlinks(s.Path), after, 0o600); err != nil {
		return fmt.Errorf("cannot change %s: %w", s.Path, err)
	}
	return nil
}

// lock returns a lock that is held until it is closed or the process exits. It is a separate file,
// because each update replaces the configuration file.
func (s Store) lock(ctx context.Context) (*flock.Flock, error) {
	if err := os.MkdirAll(filepath.Dir(s.Path), 0o700); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, lockTimeout, errors.New("another ecpctl process has locked it"))
	defer cancel()
	// NFS grants an exclusive lock only on a file that is open for writing.
	lock := flock.New(s.Path+".lock", flock.SetFlag(os.O_CREATE|os.O_RDWR))
	_, err := lock.TryLockContext(ctx, lockPoll)
	switch {
	case err == nil:
		return lock, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	}
	return nil, fmt.Errorf("lock %s: %w", lock.Path(), err)
}

// followSymlinks returns the file that path refers to, even if that does not exist yet. Replacing
// that file preserves the links that dotfile managers create.
func followSymlinks(path string) string {
	for range maxSymlinks {
		dir, name := filepath.Split(path)
		if resolved, err := filepath.EvalSymlinks(dir); err == nil {
			dir, path = resolved+string(filepath.Separator), filepath.Join(resolved, name)
		}
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		if path = target; !filepath.IsAbs(target) {
			path = dir + target
		}
	}
	return path
}

// Resolve returns the absolute form of a path in the file, where a relative path starts at the
// file's directory.
func (s Store) Resolve(path string) string {
	if path = ExpandHome(path); path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(filepath.Dir(s.Path), path)
}

// ExpandHome replaces a leading "~/", or "~\" on Windows, with the user's home directory.
func ExpandHome(path string) string {
	if rest, ok := strings.CutPrefix(filepath.ToSlash(path), "~/"); ok {
		if home, err := os.UserHomeDir(); err == nil {
			return filepath.Join(home, rest)
		}
	}
	return path
}
