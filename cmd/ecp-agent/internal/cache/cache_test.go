package cache

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// snapshot describes a snapshot of the fleet edge, whose content is named by config and endpoints.
func snapshot(epoch string, index uint64, config, endpoints string) agentapi.SnapshotInfo {
	return agentapi.SnapshotInfo{
		Tenant: "default", Fleet: "edge", Revision: 1, Epoch: epoch, Index: index,
		Digest: config + endpoints, ConfigDigest: config,
	}
}

func download(info agentapi.SnapshotInfo) Fetch {
	return func(context.Context) (agentapi.SnapshotInfo, []byte, error) {
		var data bytes.Buffer
		err := agentapi.NewSnapshotBody([]agentapi.Resource{{Name: info.Digest}}).Write(&data, info)
		return info, data.Bytes(), err
	}
}

func newCache(t *testing.T) *Cache {
	return New(filepath.Join(t.TempDir(), "snapshot"), "default", "edge")
}

// expect offers a snapshot, and checks which one is cached afterwards.
func expect(t *testing.T, c *Cache, offer agentapi.SnapshotInfo, want string) {
	t.Helper()
	if _, err := c.Update(t.Context(), &offer, download(offer)); err != nil {
		t.Fatal(err)
	}
	expectCached(t, c, want)
}

func expectCached(t *testing.T, c *Cache, want string) {
	t.Helper()
	if _, resources, err := c.Load(); err != nil || resources[0].Name != want {
		t.Fatalf("got %v, %v; want %s", resources, err, want)
	}
}

func TestOlderSnapshotsAreIgnored(t *testing.T) {
	c := newCache(t)
	expect(t, c, snapshot("e", 10, "A", "1"), "A1")
	expect(t, c, snapshot("e", 9, "B", "1"), "A1")
	// The fleet went to B and back while the agent was away.
	expect(t, c, snapshot("e", 20, "A", "1"), "A1")
	expect(t, c, snapshot("e", 15, "B", "1"), "A1")

	offer := snapshot("e", 30, "C", "1")
	if updated, err := c.Update(t.Context(), &offer, download(snapshot("e", 15, "B", "1"))); updated || err != nil {
		t.Errorf("a download from a lagging node: got %t, %v", updated, err)
	}
	c = New(c.path, "default", "edge")
	expect(t, c, snapshot("e", 9, "B", "1"), "A1")
	expect(t, c, snapshot("restored", 2, "B", "1"), "B1")
}

func TestEndpointChangesAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(t)
		expect(t, c, snapshot("e", 1, "A", "1"), "A1")
		expect(t, c, snapshot("e", 2, "A", "2"), "A1")
		expect(t, c, snapshot("e", 3, "B", "2"), "B2")
		time.Sleep(endpointsInterval - time.Second)
		expect(t, c, snapshot("e", 4, "B", "3"), "B2")
		time.Sleep(time.Second)
		expect(t, c, snapshot("e", 4, "B", "3"), "B3")

		time.Sleep(time.Hour)
		expect(t, c, snapshot("e", 5, "B", "3"), "B3")
		time.Sleep(time.Minute)
		if facts, err := c.Facts(); err != nil || facts.AgeSeconds != 60 {
			t.Errorf("got %+v, %v; want the time since the last confirmation", facts, err)
		}
	})
}

func TestFailuresKeepTheCache(t *testing.T) {
	c := newCache(t)
	expect(t, c, snapshot("e", 1, "A", "1"), "A1")
	offer, foreign := snapshot("e", 2, "B", "1"), snapshot("e", 2, "B", "1")
	foreign.Fleet = "other"
	for _, fetch := range []Fetch{download(foreign), func(context.Context) (agentapi.SnapshotInfo, []byte, error) {
		return offer, nil, errors.New("connection reset")
	}} {
		if _, err := c.Update(t.Context(), &offer, fetch); err == nil {
			t.Error("got no error")
		}
	}
	if _, err := c.Update(t.Context(), nil, nil); err != nil {
		t.Error(err)
	}
	expectCached(t, c, "A1")

	other := New(c.path, "default", "other")
	if facts, err := other.Facts(); facts != nil || err == nil {
		t.Errorf("another fleet's cache: got %v, %v", facts, err)
	}
}

func TestCorruptCacheIsReplaced(t *testing.T) {
	c := newCache(t)
	expect(t, c, snapshot("e", 5, "A", "1"), "A1")
	if err := os.Truncate(c.path, 100); err != nil {
		t.Fatal(err)
	}
	if facts, err := c.Facts(); facts != nil || err == nil {
		t.Errorf("got %v, %v", facts, err)
	}
	if _, _, err := c.Load(); err == nil {
		t.Error("a corrupt cache was loaded")
	}
	expect(t, c, snapshot("e", 5, "A", "1"), "A1")
}

func TestRemove(t *testing.T) {
	c := newCache(t)
	expect(t, c, snapshot("e", 1, "A", "1"), "A1")
	dir := filepath.Dir(c.path)
	if err := errors.Join(os.WriteFile(filepath.Join(dir, ".snapshot-123"), nil, 0o600), Remove(c.path), Remove(c.path)); err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("these files are left: %v", left)
	}
	if _, _, err := c.Load(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}
