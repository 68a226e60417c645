package backup

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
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
	// lineage is used only by Run. It is a pointer so that Keeper stays comparable.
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
	k.metrics = newMetrics(deps.Registry, k)
	if b, ok := cfg.Target.(*bucket); ok && b.chain != nil {
		b.chain.setLogger(deps.Log)
	}
	return k
}

// Run makes backups while the node leads, until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	return k.cluster.WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
		k.begin()
		defer k.end()
		k.lead(ctx)
		return nil
	})
}

// lead follows the schedule until ctx ends.
func (k *Keeper) lead(ctx context.Context) {
	t := &term{Keeper: k, checked: map[string]error{}}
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

// round makes a backup if one is due, then removes old ones. It returns when the next one
// is due.
func (t *term) round(ctx context.Context, cluster string) (due time.Time, err error) {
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
