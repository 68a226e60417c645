package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	aliveFileName = "last-alive"
	aliveInterval = 2 * time.Second
	// aliveLayout has a fixed length, so that the file is overwritten in place, even on a full disk.
	aliveLayout = "2006-01-02T15:04:05.000Z"
)

// aliveFile keeps the time in the data directory. After a crash, it tells the next process when the
// node's streams ended. The Raft log cannot, because it has no heartbeats.
type aliveFile struct {
	log     *slog.Logger
	cluster interface {
		State() *fsm.State
		Ready() bool
	}
	dir   string
	node  string
	start time.Time // the NodeStart of this process's streams
	every time.Duration
}

// readLastAlive returns the time in a data directory's file, in nanoseconds since the Unix epoch. It
// returns 0 for a missing or corrupt file; streams then count as open until their end is recorded.
func readLastAlive(dir string) int64 {
	text, err := os.ReadFile(filepath.Join(dir, aliveFileName))
	if err != nil {
		return 0
	}
	at, err := time.Parse(aliveLayout, strings.TrimSpace(string(text)))
	if err != nil {
		return 0
	}
	return at.UnixNano()
}

// Run writes the time until the context ends. A failure affects only the reports, so it does not stop
// the node.
func (a *aliveFile) Run(ctx context.Context) error {
	// The previous time is needed until the cluster has used it, which may take several restarts.
	for !a.cluster.Ready() || a.hasEarlierStreams() {
		if !wait.Sleep(ctx, a.every/4) {
			return nil
		}
	}
	path := filepath.Join(a.dir, aliveFileName)
	if err := a.keepWriting(ctx, path); err != nil {
		// An outdated time would turn the rest of this process's life into an outage.
		err = errors.Join(err, os.Remove(path))
		a.log.Warn("cannot store the node's sign of life; reports may understate its next outage", "error", err)
		<-ctx.Done()
	}
	return nil
}

// hasEarlierStreams reports whether the state still has streams of this node's earlier processes.
func (a *aliveFile) hasEarlierStreams() bool {
	for p := range a.cluster.State().AllProxies() {
		for _, s := range p.Streams {
			if s.Node == a.node && s.NodeStart < a.start.UnixNano() {
				return true
			}
		}
	}
	return false
}

func (a *aliveFile) keepWriting(ctx context.Context, path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		// The log time limits the effect of a clock that is behind.
		now := time.Unix(0, max(time.Now().UnixNano(), a.cluster.State().Stamp()))
		if _, err := f.WriteAt([]byte(now.UTC().Format(aliveLayout)+"\n"), 0); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		if !wait.Sleep(ctx, a.every) {
			return nil
		}
	}
}
