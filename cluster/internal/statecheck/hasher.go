package statecheck

import (
	"context"
	"crypto/sha256"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/wait"
	"github.com/org/envoy-control-plane/internal/yield"
)

const (
	// keptCheckpoints lets nodes find a common checkpoint although each has skipped some.
	keptCheckpoints = 4
	// pauseFactor times the duration of a hash must pass before the next, which limits hashing to
	// 1% of one CPU.
	pauseFactor = 100
	// maxStepCost is the most that one buffer of a snapshot adds to the duration of a hash. A longer
	// step means that the process was suspended, which must not stop the check for hours.
	maxStepCost = 50 * time.Millisecond
)

// Position identifies a state. The index alone does not, because a recovery changes the state and
// its epoch without a new index.
type Position struct {
	ClusterID string
	Epoch     string
	Index     uint64
}

func positionOf(st *fsm.State) Position {
	return Position{ClusterID: st.Identity().GetClusterId(), Epoch: st.Identity().GetEpoch(), Index: st.Index()}
}

// Checkpoint is the hash of a node's state at one position.
type Checkpoint struct {
	Position

	Hash [sha256.Size]byte
	// Age is the time since the node left the position, and 0 if it is still there. It is not a
	// timestamp, because the nodes' clocks may differ.
	Age time.Duration
}

// Hasher makes the checkpoints of one node: after the first entry of each period, and at the end of
// an idle log. Without the latter, a node that starts from a snapshot would go unchecked until the
// next write.
type Hasher struct {
	period  Period
	current func() *fsm.State
	log     *slog.Logger
	// write is State.WriteSnapshot, which tests slow down.
	write func(*fsm.State, io.Writer) error

	// due is the only state that waits for its hash, because each keeps old data in memory.
	due atomic.Pointer[sample]

	mu     sync.Mutex
	hashed []record // oldest first
}

// sample is a state, with a time at which it was the node's current one.
type sample struct {
	state *fsm.State
	at    time.Time
}

// record is a checkpoint, with the last known time at which the node was at its position.
type record struct {
	Checkpoint

	at time.Time
}

// NewHasher returns a Hasher for the node whose newest state current returns.
func NewHasher(period Period, current func() *fsm.State, log *slog.Logger) *Hasher {
	return &Hasher{period: period, current: current, log: log, write: (*fsm.State).WriteSnapshot}
}

// Applied must be called with the states before and after each entry, because nodes batch entries
// differently. It does not block. A rewind of the log time also begins a period.
func (h *Hasher) Applied(before, after *fsm.State) {
	if before.Stamp()/int64(h.period) != after.Stamp()/int64(h.period) {
		h.due.Store(&sample{state: after, at: time.Now()})
	}
}

// Checkpoints returns the latest checkpoints, oldest first.
func (h *Hasher) Checkpoints() []Checkpoint {
	current := positionOf(h.current())
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []Checkpoint
	for _, r := range h.hashed {
		if r.Position != current {
			r.Age = time.Since(r.at)
		}
		out = append(out, r.Checkpoint)
	}
	return out
}

// Run hashes the states that are due until ctx ends.
func (h *Hasher) Run(ctx context.Context) error {
	var (
		// end is the newest state, and when it was first seen. States are compared by pointer,
		// because a snapshot can replace the state without changing its index.
		end         sample
		isEndHashed bool
		pausedUntil time.Time
	)
	for wait.Sleep(ctx, h.period.pollEvery()) {
		now := time.Now()
		if st := h.current(); st != end.state {
			end = sample{state: st, at: now}
			isEndHashed = false
		}
		h.touch(positionOf(end.state), now)
		if now.Before(pausedUntil) {
			continue
		}
		next := h.due.Swap(nil)
		isIdle := now.Sub(end.at) >= h.period.idleAfter()
		if isIdle && !isEndHashed && next == nil {
			next = &sample{state: end.state, at: now}
		}
		if next == nil {
			continue
		}
		isEndHashed = isEndHashed || next.state == end.state
		cost := h.hash(ctx, next)
		pause := pauseFactor * cost
		pausedUntil = time.Now().Add(pause)
		if pause > time.Duration(h.period) {
			h.log.Info("hashing the state was slow, so the next comparison is postponed", "took", cost, "pause", pause)
		}
	}
	return nil
}

// touch records that the node is still at a position.
func (h *Hasher) touch(p Position, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range h.hashed {
		if h.hashed[i].Position == p {
			h.hashed[i].at = now
		}
	}
}

// hash adds the checkpoint of a state, and returns how long it has worked on that.
func (h *Hasher) hash(ctx context.Context, s *sample) time.Duration {
	position := positionOf(s.state)
	if position.ClusterID == "" {
		return 0
	}
	sum := sha256.New()
	w := &pacedWriter{ctx: ctx, out: sum, resumed: time.Now()}
	defer w.pacer.Close()
	if err := h.write(s.state, w); err != nil {
		if ctx.Err() == nil {
			h.log.Warn("cannot hash the state to compare it with the other nodes", "index", position.Index, "error", err)
		}
		return w.cost
	}
	h.add(record{Checkpoint: Checkpoint{Position: position, Hash: [sha256.Size]byte(sum.Sum(nil))}, at: s.at})
	return w.cost
}

// add appends a record, which replaces any that are not older.
func (h *Hasher) add(r record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := slices.DeleteFunc(h.hashed, func(old record) bool { return old.Index >= r.Index })
	all = append(all, r)
	h.hashed = all[max(0, len(all)-keptCheckpoints):]
}

// pacedWriter gives way to Raft and the API between the buffers of a snapshot, and measures the
// time of the work in between.
type pacedWriter struct {
	ctx     context.Context //nolint:containedctx // io.Writer has no parameter for it
	out     io.Writer
	pacer   yield.Pacer
	resumed time.Time
	cost    time.Duration
}

// Write implements io.Writer. It fails once the context has ended.
func (w *pacedWriter) Write(p []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := w.out.Write(p)
	w.cost += min(time.Since(w.resumed), maxStepCost)
	w.pacer.Step()
	w.resumed = time.Now()
	return n, err
}
