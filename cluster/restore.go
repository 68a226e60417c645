package cluster

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/store"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A restore is one small command in the log, which names a backup by its SHA-256. The nodes copy the
// backup before that. So the state changes at the same index on all nodes, whatever happens to the
// leader. A node without a copy waits in Apply, and serves its old state meanwhile.
//
// raft.Restore is not used: the leader would take the new state before a majority has it. If it were
// lost then, the others would go on with the old state.

const (
	// fetchChunk is how much of a backup one message holds.
	fetchChunk = 256 << 10
	// fetchAgain is the time between two searches for a backup that no node has.
	fetchAgain = 200 * time.Millisecond
	// stageTimeout limits the copy of a backup to all nodes before a restore, and the wait for one
	// chunk when a node fetches the backup later.
	stageTimeout = 2 * time.Minute
)

// StageBackup reads a backup and stores it on this node's disk. The caller must check the signature.
// The other nodes need not: they know the backup by its SHA-256.
func (n *Node) StageBackup(r io.Reader) (*fsm.Backup, error) { return n.backups.add(r) }

// SpreadBackup copies a staged backup to all servers. It is refused as unavailable unless
// a majority of the voters has the backup on disk; only then may RestoreState be proposed. Not
// all must have it, because a restore is needed when things are bad. The others fetch the backup
// when they apply that command.
func (n *Node) SpreadBackup(ctx context.Context, sha256 [32]byte) error {
	sum := checksum(sha256)
	rt := n.rt.Load()
	if rt == nil {
		return errNoLeader
	}
	ctx, cancel := context.WithTimeout(ctx, stageTimeout)
	defer cancel()
	var (
		mu           sync.Mutex
		wg           sync.WaitGroup
		voters, have int
		missing      []string
	)
	for _, s := range rt.servers() {
		wg.Go(func() {
			err := n.stageOn(ctx, rt, string(s.ID), sum)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				n.log.Warn("a node failed to copy the backup that is being restored", "server_id", s.ID, "error", err)
			}
			switch {
			case s.Suffrage != raft.Voter:
			case err != nil:
				voters++
				missing = append(missing, fmt.Sprintf("%s (%v)", nodeOf(string(s.ID)), err))
			default:
				voters++
				have++
			}
		})
	}
	wg.Wait()
	if have <= voters/2 {
		slices.Sort(missing)
		return fsm.Refusal(fsm.CodeUnavailable, "too few voters have copied the backup; missing: %s", strings.Join(missing, ", "))
	}
	return nil
}

func (n *Node) stageOn(ctx context.Context, rt *runtime, serverID string, sum checksum) error {
	if serverID == n.ident.ServerID() {
		if !n.backups.has(sum) {
			return fs.ErrNotExist
		}
		return nil
	}
	client, err := rt.peers.clientOf(serverID)
	if err != nil {
		return err
	}
	outcome, err := client.Stage(ctx, &clusterpb.StageRequest{Sha256: sum[:], From: n.ident.ServerID()})
	if err != nil {
		return err
	}
	return errorOf(outcome)
}

// findBackup returns the state of a backup that an entry needs. If the backup is not on
// this node, it fetches it, and waits until another node has it. Nil if ctx ends first.
func (n *Node) findBackup(ctx context.Context, sum checksum) *fsm.State {
	var told time.Time
	for {
		st, err := n.backups.state(sum)
		if err == nil {
			return st
		}
		if !errors.Is(err, fs.ErrNotExist) {
			n.log.Error("a backup on disk cannot be read, fetching it again", "sha256", sum.String(), "error", err)
		}
		if err := n.fetchFromAny(ctx, sum); err == nil {
			continue
		} else if time.Since(told) > logEvery {
			told = time.Now()
			n.log.Warn("the Raft log refers to a backup that this node has not been able to fetch from its peers; "+
				"it cannot apply further entries until it has the backup", "sha256", sum.String(), "error", err)
		}
		if !pause(ctx, fetchAgain) {
			return nil
		}
	}
}

// fetchBackups fetches the backups that a command needs. Without them no node could apply its entry,
// nor any entry behind it.
func (n *Node) fetchBackups(ctx context.Context, c *fsmpb.Command) error {
	for _, name := range fsm.Backups(&fsmpb.Entry{Commands: []*fsmpb.Command{c}}) {
		sum, ok := checksumOf(name)
		if !ok || n.backups.has(sum) {
			continue // Apply refuses what is no checksum
		}
		if err := n.fetchFromAny(ctx, sum); err != nil {
			return fsm.Refusal(fsm.CodeUnavailable, "the leader does not have backup %s and cannot fetch it: %v; nothing was written", sum, err)
		}
	}
	return nil
}

func (n *Node) fetchFromAny(ctx context.Context, sum checksum) error {
	rt := n.rt.Load()
	if rt == nil {
		return errors.New("the node is starting")
	}
	errs := []error{errors.New("none of the peers could provide the backup")}
	for _, s := range rt.servers() {
		if id := string(s.ID); id != n.ident.ServerID() {
			err := n.fetch(ctx, rt, sum, id)
			if err == nil {
				return nil
			}
			errs = append(errs, fmt.Errorf("%s: %w", nodeOf(id), err))
		}
	}
	return errors.Join(errs...)
}

// fetch copies a backup from another node.
func (n *Node) fetch(ctx context.Context, rt *runtime, sum checksum, from string) error {
	client, err := rt.peers.clientOf(from)
	if err != nil {
		return err
	}
	// A node cannot catch up without the backup, so the timeout counts from the last chunk.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(stageTimeout, cancel)
	defer stalled.Stop()
	stream, err := client.Fetch(ctx, &clusterpb.FetchRequest{Sha256: sum[:]})
	if err != nil {
		return err
	}
	got, err := n.backups.add(&chunkReader{stream: stream, received: func() { stalled.Reset(stageTimeout) }})
	if err == nil && got.SHA256 != sum {
		err = fmt.Errorf("the node sent a backup with an unexpected checksum, %x", got.SHA256)
	}
	return err
}

// chunkReader reads the answer to Fetch.
type chunkReader struct {
	stream   grpc.ServerStreamingClient[clusterpb.Chunk]
	received func() // called after each chunk
	rest     []byte
}

func (c *chunkReader) Read(p []byte) (int, error) {
	for len(c.rest) == 0 {
		chunk, err := c.stream.Recv()
		if err != nil {
			return 0, err // io.EOF at the end
		}
		c.received()
		c.rest = chunk.GetData()
	}
	n := copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

// Stage implements clusterpb.PeerServer.
func (s *server) Stage(ctx context.Context, req *clusterpb.StageRequest) (*clusterpb.Outcome, error) {
	rt := s.n.rt.Load()
	sum, ok := checksumOf(req.GetSha256())
	if rt == nil || !ok {
		return outcomeReply(fsm.Refusal(fsm.CodeUnavailable, "cannot copy the backup: Raft is not running on this node, or the checksum in the request is malformed")), nil
	}
	if s.n.backups.has(sum) {
		return outcomeReply(nil), nil
	}
	return outcomeReply(s.n.fetch(ctx, rt, sum, req.GetFrom())), nil
}

// Fetch implements clusterpb.PeerServer.
func (s *server) Fetch(req *clusterpb.FetchRequest, stream grpc.ServerStreamingServer[clusterpb.Chunk]) error {
	sum, ok := checksumOf(req.GetSha256())
	if !ok {
		return errors.New("the checksum is invalid")
	}
	f, err := os.Open(s.n.backups.path(sum))
	if err != nil {
		return errors.New("this node does not have the backup")
	}
	defer f.Close()
	for buf := make([]byte, fetchChunk); ; {
		got, err := f.Read(buf)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = stream.Send(&clusterpb.Chunk{Data: bytes.Clone(buf[:got])})
		}
		if err != nil {
			return err
		}
	}
}

// initialBackup returns the checksum of the backup that the cluster began with, or would
// begin with if this node created it now; "" for none.
func (n *Node) initialBackup() string { return cmp.Or(n.ident.get().Seed, n.restoreFrom) }

// loadInitialBackup stages the backup of Config.Restore for a new cluster. A node that
// belongs to a cluster ignores it.
func (n *Node) loadInitialBackup() error {
	if n.cfg.Restore == "" {
		return nil
	}
	if id := n.ident.ClusterID(); id != "" {
		n.log.Info("the node already belongs to a cluster, ignoring --restore", "cluster_id", id, "restore", n.cfg.Restore)
		return nil
	}
	f, err := os.Open(n.cfg.Restore)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	defer f.Close()
	b, err := n.backups.add(f)
	if err != nil {
		return fmt.Errorf("restore %s: %w", n.cfg.Restore, err)
	}
	if reason := b.Untrusted(n.deps.Signer); reason != "" {
		return fmt.Errorf("restore %s: %s; use --restore-unsigned to accept the backup", n.cfg.Restore, reason)
	}
	if from := b.Identity().GetClusterId(); n.cfg.FromCluster != "" && from != n.cfg.FromCluster {
		return fmt.Errorf("restore %s: the backup is from cluster %q, not %q", n.cfg.Restore, from, n.cfg.FromCluster)
	}
	n.restoreFrom = checksum(b.SHA256).String()
	return nil
}

// pruneBackups deletes the backups that no entry of the log needs. It keeps the initial
// backup, which a new cluster needs until it has its identity.
func (n *Node) pruneBackups(log raft.LogStore) error {
	entries, err := os.ReadDir(n.backups.dir)
	if err != nil || len(entries) == 0 {
		return nil //nolint:nilerr // there are none
	}
	keep := map[checksum]bool{}
	if seed, err := parseChecksum(n.initialBackup()); err == nil {
		keep[seed] = true
	}
	first, err := log.FirstIndex()
	if err != nil {
		return fmt.Errorf("first index: %w", err)
	}
	last, err := log.LastIndex()
	if err != nil {
		return fmt.Errorf("last index: %w", err)
	}
	for i := max(first, 1); i <= last; i++ {
		var l raft.Log
		if err := log.GetLog(i, &l); err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		entry := &fsmpb.Entry{}
		if l.Type != raft.LogCommand || proto.Unmarshal(l.Data, entry) != nil {
			continue
		}
		for _, sum := range fsm.Backups(entry) {
			if sum, ok := checksumOf(sum); ok {
				keep[sum] = true
			}
		}
	}
	return n.backups.prune(keep)
}

// backupsDir is in the data directory. Its files are named after their SHA-256.
const backupsDir = "backups"

// checksum is the SHA-256 of a backup.
type checksum [sha256.Size]byte

func (c checksum) String() string { return hex.EncodeToString(c[:]) }

// parseChecksum reads 64 hexadecimal digits.
func parseChecksum(s string) (checksum, error) {
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != sha256.Size {
		return checksum{}, fmt.Errorf("%q is not a SHA-256 checksum", s)
	}
	return checksum(b), nil
}

// checksumOf reads 32 bytes.
func checksumOf(b []byte) (sum checksum, ok bool) {
	if len(b) != len(sum) {
		return sum, false
	}
	return checksum(b), true
}

// backups are the backups on this node's disk that entries of the log may need.
type backups struct {
	dir string

	mu sync.Mutex
	// last is the state that was read last, so that Apply does not read it again.
	last     *fsm.State
	lastName checksum
}

func newBackups(dataDir string) *backups { return &backups{dir: filepath.Join(dataDir, backupsDir)} }

// add stores a backup when all of it is verified.
func (b *backups) add(r io.Reader) (*fsm.Backup, error) {
	if err := os.MkdirAll(b.dir, 0o750); err != nil {
		return nil, fmt.Errorf("store backup: %w", err)
	}
	f, err := os.CreateTemp(b.dir, "incoming.*")
	if err != nil {
		return nil, fmt.Errorf("store backup: %w", err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	read, err := fsm.ReadBackup(io.TeeReader(r, f))
	if err != nil {
		return nil, err
	}
	if err := f.Sync(); err != nil {
		return nil, fmt.Errorf("store backup: %w", err)
	}
	if err := os.Rename(f.Name(), b.path(read.SHA256)); err != nil {
		return nil, fmt.Errorf("store backup: %w", err)
	}
	b.remember(read.SHA256, read.State)
	return read, store.SyncDir(b.dir)
}

func (b *backups) path(sum checksum) string { return filepath.Join(b.dir, sum.String()) }

func (b *backups) remember(sum checksum, st *fsm.State) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last, b.lastName = st, sum
}

// state returns the content of a backup; fs.ErrNotExist if it is not on this node.
func (b *backups) state(sum checksum) (*fsm.State, error) {
	b.mu.Lock()
	last, name := b.last, b.lastName
	b.mu.Unlock()
	if last != nil && name == sum {
		return last, nil
	}
	f, err := os.Open(b.path(sum))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	st, err := fsm.ReadSnapshot(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Name(), err)
	}
	b.remember(sum, st)
	return st, nil
}

func (b *backups) has(sum checksum) bool {
	_, err := os.Stat(b.path(sum))
	return err == nil
}

// prune deletes all backups except these, and incomplete files.
func (b *backups) prune(keep map[checksum]bool) error {
	entries, err := os.ReadDir(b.dir)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return fmt.Errorf("list backups: %w", err)
	}
	var errs []error
	for _, e := range entries {
		if sum, err := parseChecksum(e.Name()); err != nil || !keep[sum] {
			errs = append(errs, os.Remove(filepath.Join(b.dir, e.Name())))
		}
	}
	return errors.Join(errs...)
}
