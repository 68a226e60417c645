package backup

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// retryFirst is the pause after a failure. It doubles up to retryMost, or to the
	// interval.
	retryFirst = 5 * time.Second
	retryMost  = 5 * time.Minute
	// idCheckEvery is the time between two checks whether a new cluster has its id.
	idCheckEvery = 100 * time.Millisecond
	// skewAllowance is how far ahead of this node's clock the time of a backup may be.
	skewAllowance = 10 * time.Minute
)

// Config has the target, the schedule and the retention.
type Config struct {
	Target Target
	// Every is the time between two backups, one second or more.
	Every time.Duration
	// Keep is how many of the newest backups are kept; 0: all. Backups younger than
	// KeepFor are kept too.
	Keep    int
	KeepFor time.Duration
	// KeepDays is the number of past days, in UTC, whose last backup is kept too.
	KeepDays int
}

// Cluster is the part of cluster.Node that a Keeper uses.
type Cluster interface {
	// WhileLeading calls do each time the node becomes leader, with a context that ends
	// when it loses the leadership.
	WhileLeading(ctx context.Context, do func(ctx context.Context, term uint64) error) error
	// State returns the newest state on this node.
	State() *fsm.State
}

// Deps are what a Keeper depends on.
type Deps struct {
	Log *slog.Logger
	// Registry gets the metrics. May be nil.
	Registry prometheus.Registerer
	Cluster  Cluster
	// Signer signs the backups. May be nil.
	Signer fsm.Signer
}

// Keeper makes the backups while its node leads the cluster.
type Keeper struct {
	cfg     Config
	log     *slog.Logger
	cluster Cluster
	signer  fsm.Signer
	metrics *metrics
	// retry is retryFirst, shorter in tests.
	retry time.Duration
	// local is the target if that is the default directory, otherwise nil.
	local *localDirectory
	// busy is the lock for the target and lineage. It is a channel so that a wait can be cancelled.
	busy chan struct{}
	// lineage is a pointer so that Keeper stays comparable.
	lineage *lineage

	mu sync.Mutex
	// now is for Report. last is for the metrics: the newest backup that this node has
	// verified, in any term.
	now  status
	last Backup
}

// New makes a Keeper.
func New(cfg Config, deps Deps) *Keeper {
	k := &Keeper{cfg: cfg, log: deps.Log, cluster: deps.Cluster, signer: deps.Signer, retry: retryFirst, lineage: &lineage{}}
	k.local, _ = cfg.Target.(*localDirectory)
	k.busy = make(chan struct{}, 1)
	k.metrics = newMetrics(deps.Registry, k)
	if b, ok := cfg.Target.(*bucket); ok && b.chain != nil {
		b.chain.setLogger(deps.Log)
	}
	return k
}

// Run makes backups while the node leads, until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if k.local != nil {
		watcher.Go(func() { k.watchSpace(ctx) })
	}
	return k.cluster.WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
		k.begin()
		defer k.end()
		k.lead(ctx)
		return nil
	})
}

// BackUp stores a state outside the schedule, on any node, and returns the backup's location. It
// returns when ctx ends, even if the target hangs.
func (k *Keeper) BackUp(ctx context.Context, st *fsm.State) (string, error) {
	if err := k.lock(ctx); err != nil {
		return "", err
	}
	var made Backup
	done := make(chan error, 1)
	go func() {
		defer k.unlock()
		var err error
		made, err = k.newTerm().make(ctx, st)
		done <- err
	}()
	select {
	case <-ctx.Done():
		return "", context.Cause(ctx)
	case err := <-done:
		if err != nil {
			return "", err
		}
	}
	return strings.TrimSuffix(k.cfg.Target.String(), "/") + "/" + made.Name, nil
}

func (k *Keeper) lock(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	select {
	case k.busy <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (k *Keeper) unlock() { <-k.busy }

// lead follows the schedule until ctx ends.
func (k *Keeper) lead(ctx context.Context) {
	t := k.newTerm()
	retry := k.retry
	for ctx.Err() == nil {
		id := k.cluster.State().Identity().GetClusterId()
		if id == "" {
			wait.Sleep(ctx, idCheckEvery)
			continue
		}
		due, err := t.round(ctx, id)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			k.failed(err)
			k.log.Error("backup failed", "target", k.cfg.Target.String(), "error", err, "again_in", retry)
			wait.Sleep(ctx, retry)
			retry = min(2*retry, retryMost, max(k.cfg.Every, k.retry))
		default:
			retry = k.retry
			wait.Sleep(ctx, time.Until(due))
		}
	}
}

// term is what a leader learns about the target while it leads.
type term struct {
	*Keeper
	// checked has, by name, whether a backup that was read matches its name.
	checked map[string]error
	// headers has the results of readHeader, by name.
	headers map[string]*fsmpb.Header
	// state is the one with which the current round compares the listed backups.
	state *fsm.State
}

func (k *Keeper) newTerm() *term { return &term{Keeper: k, checked: map[string]error{}} }

// round makes a backup if one is due, then removes old ones. It returns when the next one
// is due.
func (t *term) round(ctx context.Context, cluster string) (due time.Time, err error) {
	if err := t.lock(ctx); err != nil {
		return due, err
	}
	defer t.unlock()
	found, err := t.list(ctx, cluster)
	if err != nil {
		return due, err
	}
	t.observe(found)
	last, err := t.newest(ctx, found)
	if err != nil {
		return due, err
	}
	if due = last.At.Add(t.cfg.Every); last.Name != "" && time.Now().Before(due) {
		t.succeeded(last, cleanup{})
		return due, nil
	}
	made, err := t.make(ctx, t.cluster.State())
	if err != nil {
		return due, err
	}
	if t.local != nil { // make may have removed some
		if found, err = t.list(ctx, cluster); err != nil {
			return due, err
		}
		found = slices.DeleteFunc(found, func(b Backup) bool { return b.Name == made.Name })
	}
	t.succeeded(made, t.tidy(ctx, found, made))
	return made.At.Add(t.cfg.Every), nil
}

// list returns the cluster's backups, newest first. It ignores those from the future, which would
// delay the next backup. They are not removed either, until their time has come.
func (t *term) list(ctx context.Context, cluster string) ([]Backup, error) {
	ctx, _, cancel := withStallLimit(ctx)
	defer cancel()
	objects, err := t.cfg.Target.List(ctx, prefixOf(cluster))
	if err != nil {
		return nil, err
	}
	var out []Backup
	for _, o := range objects {
		b, ok := parse(o.Name)
		if !ok || b.Cluster != cluster {
			continue
		}
		if ahead := time.Until(b.At); ahead > skewAllowance {
			t.log.Warn("ignoring a backup with a timestamp in the future", "name", b.Name, "ahead", ahead.Round(time.Second))
			continue
		}
		b.Size = o.Size
		out = append(out, b)
	}
	newestFirst(out)
	return out, nil
}

// newestFirst sorts by time, not by index: the index can go back after a recovery of the cluster.
func newestFirst(backups []Backup) {
	slices.SortFunc(backups, func(a, b Backup) int {
		return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.Index, a.Index), cmp.Compare(b.Name, a.Name))
	})
}

// newest returns the newest backup that is usable, the zero value if there is
// none. It reads each backup once in a term. If a backup cannot be read, that is an error
// until the next one is due; after that it must not prevent the next one.
func (t *term) newest(ctx context.Context, found []Backup) (Backup, error) {
	for _, b := range found {
		usable, err := t.usable(ctx, b)
		switch {
		case err != nil && time.Since(b.At) < t.cfg.Every:
			return Backup{}, err
		case err != nil:
			t.log.Warn("the last backup cannot be read", "target", t.cfg.Target.String(), "name", b.Name, "error", err)
			return Backup{}, nil
		case usable:
			return b, nil
		}
	}
	return Backup{}, nil
}

// usable reports whether a backup is from this cluster's past, and matches its name.
func (t *term) usable(ctx context.Context, b Backup) (bool, error) {
	err := t.loadHeader(ctx, b)
	if err != nil || t.isRival(b) {
		return false, err
	}
	verdict, known := t.checked[b.Name]
	if !known {
		if verdict, err = t.verify(ctx, b); err != nil {
			return false, err
		}
		if verdict != nil {
			t.log.Error("ignoring a corrupt backup", "target", t.cfg.Target.String(), "name", b.Name, "error", verdict)
		}
		t.checked[b.Name] = verdict
	}
	return verdict == nil, nil
}
