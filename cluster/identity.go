package cluster

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/placement"
	"github.com/org/envoy-control-plane/cluster/store"
	"github.com/org/envoy-control-plane/internal/atomicfile"
)

// identityFile is in the data directory.
const identityFile = "node.json"

// identity is the content of identityFile. A change takes effect once it is on
// disk.
type identity struct {
	dir string

	mu sync.Mutex
	id *clusterpb.Identity // replaced, never modified
}

// loadIdentity reads the identity in dir, or creates it in a new directory.
func loadIdentity(dir, nodeID string) (*identity, error) {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	i, err := readIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		i = &identity{dir: dir, id: &clusterpb.Identity{}}
		return i, i.create(nodeID)
	}
	if err != nil {
		return nil, err
	}
	if i.id.NodeId != nodeID {
		return nil, fmt.Errorf("%s belongs to node %q, but this node is %q: use another data directory",
			filepath.Join(dir, identityFile), i.id.NodeId, nodeID)
	}
	if i.id.ClusterId != "" && i.id.Promise == nil {
		return i, store.Complete(dir)
	}
	return i, nil
}

// StoredNodeID returns the ID of the node that owns a data directory, or "" if the directory has no
// readable identity.
func StoredNodeID(dir string) string { return StoredIdentity(dir).GetNodeId() }

// StoredIdentity returns the identity in a data directory, or nil if there is no readable one. The
// directory may be in use.
func StoredIdentity(dir string) *clusterpb.Identity {
	i, err := readIdentity(dir)
	if err != nil {
		return nil
	}
	return i.id
}

// readIdentity reads the identity in dir and changes nothing.
func readIdentity(dir string) (*identity, error) {
	path := filepath.Join(dir, identityFile)
	body, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read identity: %w", err)
	}
	i := &identity{dir: dir, id: &clusterpb.Identity{}}
	if err := protojson.Unmarshal(body, i.id); err != nil || i.id.Incarnation == "" {
		return nil, fmt.Errorf("%s is not a valid node identity file", path)
	}
	return i, nil
}

// checkIdentity returns a store.ErrFileLost if the server could not restart with the identity in dir.
// It compares the content, because every update replaces the file.
func checkIdentity(dir, serverID string) error {
	stored, err := readIdentity(dir)
	if err == nil && stored.ServerID() == serverID {
		return nil
	}
	if errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist) {
		return nil // a lack of permission or of file descriptors says nothing about the file
	}
	return fmt.Errorf("%s: %w", filepath.Join(dir, identityFile), store.ErrFileLost)
}

// create makes a new incarnation, unless the directory has a Raft log already.
func (i *identity) create(nodeID string) error {
	if _, err := os.Stat(filepath.Join(i.dir, "raft.db")); err == nil {
		return fmt.Errorf("%s has a Raft log but no %s: restore the file, or move the directory aside to join as a new member", i.dir, identityFile)
	}
	return i.update(func(id *clusterpb.Identity) error {
		id.NodeId, id.Incarnation = nodeID, randomID(5)
		return nil
	})
}

// randomID returns 2n hexadecimal digits.
func randomID(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return hex.EncodeToString(b)
}

func (i *identity) get() *clusterpb.Identity {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id
}

// ServerID is "<node id>/<incarnation>": it names the node with its disk. So a node with a new
// disk is a new server for Raft, and can never vote again under its old identity.
func (i *identity) ServerID() string {
	id := i.get()
	return id.NodeId + "/" + id.Incarnation
}

// ClusterID is "" until the node belongs to a cluster.
func (i *identity) ClusterID() string { return i.get().ClusterId }

// nodeOf returns the node id of a server id.
func nodeOf(serverID string) string { return placement.NodeOf(serverID) }

// update changes the identity on disk, then in memory. If change returns an error,
// update returns it and changes nothing. change must not call i.
func (i *identity) update(change func(*clusterpb.Identity) error) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	next := proto.CloneOf(i.id)
	if err := change(next); err != nil {
		return err
	}
	body, err := protojson.MarshalOptions{Multiline: true}.Marshal(next)
	if err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	if err := atomicfile.Write(filepath.Join(i.dir, identityFile), append(body, '\n'), 0o600); err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	i.id = next
	return nil
}
