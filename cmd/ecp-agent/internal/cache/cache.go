// Package cache stores the snapshot from which Envoy starts when no node is reachable.
//
// The file is replaced atomically, so a failed update leaves the previous snapshot in place. A
// snapshot never expires: outdated configuration is better than none.
package cache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/atomicfile"
)

// endpointsInterval is the minimum time between downloads if only endpoints have changed.
const endpointsInterval = 5 * time.Minute

// Fetch downloads a verified snapshot in encoded form.
type Fetch func(context.Context) (agentapi.SnapshotInfo, []byte, error)

// Cache is the snapshot file of one fleet. Update must not be called concurrently with itself.
type Cache struct {
	path, tenant, fleet string
	fetched             time.Time // of the last successful update

	mu      sync.Mutex
	info    agentapi.SnapshotInfo // zero without a valid snapshot
	file    fs.FileInfo           // the state of the file that info describes
	invalid error                 // why the file is unusable
}

// New returns the cache in a file, which need not exist.
func New(path, tenant, fleet string) *Cache {
	return &Cache{path: path, tenant: tenant, fleet: fleet}
}

// Load returns the cached resources. The error wraps fs.ErrNotExist if nothing is cached.
func (c *Cache) Load() (agentapi.SnapshotInfo, []agentapi.Resource, error) {
	data, err := os.ReadFile(c.path)
	if err != nil {
		return agentapi.SnapshotInfo{}, nil, err
	}
	info, resources, err := agentapi.DecodeSnapshot(data)
	if err == nil {
		err = c.checkFleet(info)
	}
	if err != nil {
		return agentapi.SnapshotInfo{}, nil, fmt.Errorf("%s: %w", c.path, err)
	}
	return info, resources, nil
}

func (c *Cache) checkFleet(info agentapi.SnapshotInfo) error {
	if info.Tenant != c.tenant || info.Fleet != c.fleet {
		return fmt.Errorf("the snapshot belongs to fleet %s/%s, not %s/%s", info.Tenant, info.Fleet, c.tenant, c.fleet)
	}
	return nil
}

// Facts describes the cached snapshot. It returns nil if there is none, with an error if the file
// exists but is invalid. The age is the time since a node last confirmed the snapshot as current.
func (c *Cache) Facts() (*agentapi.Cache, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refresh(); c.info.Digest == "" {
		return nil, c.invalid
	}
	age := max(0, time.Since(c.file.ModTime())) // The clock may be wrong.
	return &agentapi.Cache{Revision: c.info.Revision, AgeSeconds: int64(age / time.Second)}, nil
}

// refresh verifies the file if it has changed, so that a corrupt or deleted one is downloaded again
// before it is needed. It requires c.mu.
func (c *Cache) refresh() {
	file, err := os.Stat(c.path)
	if err == nil && c.file != nil && os.SameFile(file, c.file) &&
		file.Size() == c.file.Size() && file.ModTime().Equal(c.file.ModTime()) {
		return
	}
	c.info, c.file, c.invalid = agentapi.SnapshotInfo{}, file, nil
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	data, readErr := os.ReadFile(c.path)
	info, verifyErr := agentapi.VerifySnapshot(data)
	if err := cmp.Or(err, readErr, verifyErr, c.checkFleet(info)); err != nil {
		c.invalid = fmt.Errorf("%s: %w", c.path, err)
		return
	}
	c.info = info
}

// Update downloads the snapshot that a node offers if it should replace the cached one, and reports
// whether it did. A nil offer leaves the cache unchanged.
func (c *Cache) Update(ctx context.Context, offer *agentapi.SnapshotInfo, fetch Fetch) (bool, error) {
	if offer == nil {
		return false, nil
	}
	cached := c.compare(*offer)
	if !offer.Replaces(cached) || offer.ConfigDigest == cached.ConfigDigest && time.Since(c.fetched) < endpointsInterval {
		return false, nil
	}
	defer debug.FreeOSMemory() // An idle agent would otherwise keep the download's memory for minutes.
	info, data, err := fetch(ctx)
	if err == nil {
		err = c.checkFleet(info)
	}
	if err != nil {
		return false, fmt.Errorf("download the snapshot: %w", err)
	}
	if !info.Replaces(cached) { // the download came from another node, which lags
		return false, nil
	}
	if err := errors.Join(removeTemporary(c.path), atomicfile.Write(c.path, data, 0o600)); err != nil {
		return false, fmt.Errorf("write the cache: %w", err)
	}
	c.fetched = time.Now()
	c.compare(info) // This reads the file, so it must also precede FreeOSMemory.
	return true, nil
}

// compare returns the cached snapshot's description, after recording whether the offer confirms it.
func (c *Cache) compare(offer agentapi.SnapshotInfo) agentapi.SnapshotInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refresh()
	if offer.Digest != c.info.Digest || offer.Epoch == c.info.Epoch && offer.Index < c.info.Index {
		return c.info
	}
	// Adopting the index rules out snapshots that a lagging node offers from before a rollback.
	c.info = offer
	if os.Chtimes(c.path, time.Time{}, time.Now()) == nil {
		if file, err := os.Stat(c.path); err == nil {
			c.file = file
		}
	}
	return c.info
}

// Remove deletes a cache file, including partial copies left by a crash. They contain private keys.
func Remove(path string) error {
	err := os.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, removeTemporary(path))
}

func removeTemporary(path string) error {
	dir := filepath.Dir(path)
	entries, _ := os.ReadDir(dir) // a missing directory has no files to remove
	var errs []error
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "."+filepath.Base(path)+"-") {
			errs = append(errs, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return errors.Join(errs...)
}
