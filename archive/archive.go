package archive

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/archive/internal/readpool"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/wait"
)

// Archive writes events to Postgres while its node leads. It can read at any time.
type Archive struct {
	cfg     Config
	log     *slog.Logger
	cluster Cluster
	json    jsonOf
	metrics *metrics

	// wake tells the writer that there may be new events. It has room for one signal.
	wake chan struct{}
	// refusals and actions have the entries of the audit log that are not events.
	refusals, actions *auditQueue
	// denials passes denied requests on to refusals.
	denials *denialFolder
	// beforeStep is called before each step of a batch. Tests make it fail.
	beforeStep func(step) error

	quarantined atomic.Int64

	mu    sync.Mutex
	fault error          // why the writer does not write; nil when it does
	pool  *readpool.Pool // for reading, while Run runs
	// lastError is the newest failure, even if the writer has recovered.
	lastError   error
	lastErrorAt time.Time
	baseError   error // see BaseError
}

// New returns an archive that has not started. The database need not be up.
func New(cfg Config, deps Deps) (*Archive, error) {
	cfg, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	a := &Archive{
		cfg: cfg, log: deps.Log, cluster: deps.Cluster, json: deps.JSON,
		wake: make(chan struct{}, 1), beforeStep: func(step) error { return nil },
	}
	a.refusals, a.actions = newAuditQueues()
	a.denials = newDenialFolder(a.refusals.add)
	a.metrics = newMetrics(deps.Registry, a)
	return a, nil
}

// Applied tells the writer that there may be something to do. It never blocks.
func (a *Archive) Applied(*fsm.State, []*fsmpb.Event) { notify(a.wake) }

// notify sends a signal, unless one is already waiting.
func notify(signals chan<- struct{}) {
	select {
	case signals <- struct{}{}:
	default:
	}
}

const (
	// leaderPoll is how often a node that does not lead looks whether it does.
	leaderPoll = 250 * time.Millisecond
	minBackoff = 100 * time.Millisecond
	maxBackoff = 5 * time.Second
)

// Run writes whenever the node leads, until ctx ends. When the database fails it tries
// again, and Status says so.
func (a *Archive) Run(ctx context.Context) error {
	pool, err := readpool.New(ctx, a.cfg.ReadURL, a.metrics.waitingReads)
	if err != nil {
		return fmt.Errorf("archive: %w", err)
	}
	a.setPool(pool)
	defer func() {
		a.setPool(nil)
		pool.Close()
	}()
	var background sync.WaitGroup
	defer background.Wait()
	// The queue of denials stops after the folder, whose last counts it must store.
	folding, stopRefusals := context.WithCancel(context.WithoutCancel(ctx))
	background.Go(func() {
		defer stopRefusals()
		a.denials.run(ctx)
	})
	background.Go(func() { a.runAudit(folding, a.refusals) })
	background.Go(func() { a.runAudit(ctx, a.actions) })
	if a.cfg.ReadURL != a.cfg.DatabaseURL {
		background.Go(func() { pool.WatchReplicas(ctx) })
	}
	backoff := minBackoff
	for ctx.Err() == nil {
		if !a.cluster.IsLeader() {
			_ = a.setFault(nil) // another node writes now
			wait.Sleep(ctx, leaderPoll)
			continue
		}
		started := time.Now()
		err := a.lead(ctx)
		if err == nil || errors.Is(err, errSuperseded) || ctx.Err() != nil {
			backoff = minBackoff
			wait.Sleep(ctx, leaderPoll)
			continue
		}
		a.failed(err)
		if time.Since(started) > maxBackoff {
			backoff = minBackoff
		}
		wait.Sleep(ctx, backoff)
		backoff = min(2*backoff, maxBackoff)
	}
	return nil
}

// lead writes with one connection until the node leads no longer, the timeline is
// another one, or something fails. The next call of lead keeps nothing of it: it
// reads the cursor again.
func (a *Archive) lead(ctx context.Context) error {
	s, err := a.open(ctx)
	if err != nil {
		return err
	}
	if s == nil {
		return nil
	}
	defer s.quarantined.Store(0)
	defer s.close()
	var indexer sync.WaitGroup
	defer indexer.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	startIndexer := sync.OnceFunc(func() { indexer.Go(func() { a.indexInBackground(ctx) }) })
	for ctx.Err() == nil {
		more, err := s.writeOnce(ctx)
		if err != nil {
			return err
		}
		a.recovered()
		startIndexer() // after the first pass, which creates and drops partitions
		if more {
			continue
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		case <-a.wake:
			wait.Sleep(ctx, a.cfg.Linger)
		}
	}
	return nil
}

// failed notes why the writer does not write, and logs it when that is new.
func (a *Archive) failed(err error) {
	a.noteError(err)
	if a.setFault(err) == nil {
		a.log.Error("archive is down; buffering events in the outbox", "error", err,
			"outbox_bytes", a.cluster.State().OutboxBytes())
		return
	}
	a.log.Debug("archive is still down", "error", err)
}

func (a *Archive) recovered() {
	if a.setFault(nil) != nil {
		a.log.Info("archive is up again")
	}
}

// setFault returns the fault before.
func (a *Archive) setFault(err error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	was := a.fault
	a.fault = err
	return was
}

func (a *Archive) setPool(p *readpool.Pool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pool = p
}
