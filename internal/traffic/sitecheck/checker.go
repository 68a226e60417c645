// Package sitecheck finds the changes that break a site. The leader compares each rule that a rollout
// changes (package impact) with the same rule's earlier traffic (package journal), so one proxy is
// enough, and delivery never waits.
//
// Once a second, an evaluation (evaluation.go) takes a rollout through these steps:
//
//  1. Find the changed rules that had steady successes (rule.go, evidence.go).
//  2. Judge each one by its traffic since the change (judge.go).
//  3. If one looks broken, find out whether a rollback would help, with a probe if possible (veto.go).
//  4. Plan the smallest change that undoes the damage, and refuse it if it could do harm (undo.go,
//     upgrade.go).
//
// A false rollback is worse than a missed one. So failures alone never decide, and missing evidence
// counts in favour of the change. Only the verdict and the repair enter the Raft log.
package sitecheck

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	interval = time.Second
	// maxConcurrent is the number of fleets that are evaluated at the same time.
	maxConcurrent = 64
	// maxAttempts is how often one evaluation plans a repair that other writes keep outdating.
	maxAttempts = 3
)

// Cluster is the part of cluster.Node that a Checker uses.
type Cluster interface {
	WhileLeading(ctx context.Context, do func(ctx context.Context, term uint64) error) error
	State() *fsm.State
	Gather(ctx context.Context, q *fsmpb.Query) (answers []*fsmpb.Answer, failed map[string]error)
	GatherTraffic(ctx context.Context, q *trafficpb.Query) (answers []*trafficpb.Answer, failed map[string]error)
	Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error)
}

// Checker checks the rollouts of all fleets while its node leads.
type Checker struct {
	// Probes, if set before Run, can veto a rollback.
	Probes probe.Comparer
	// PlanRevert, if set before Run, returns the change that undoes one revision and keeps the later
	// ones. The text of its error completes "not rolled back, because".
	PlanRevert func(ctx context.Context, st *fsm.State, tenant, fleet string, revision uint64) (*fsmpb.ChangeFleet, error)
	// Compared, if set before Run, receives the comparison of each change, which it must not modify.
	Compared func(before, after *fsm.Revision, diff impact.Diff)

	log     *slog.Logger
	cluster Cluster
	// slots has an element for each evaluation that is not waiting for a probe.
	slots chan struct{}

	mu      sync.Mutex
	watches map[fleetKey]*watch // of the fleets with an unstable revision
}

type fleetKey struct{ tenant, fleet string }

type watch struct {
	// busy has an element during an evaluation. Waiting for a mutex would stop the clock of a simulation.
	busy    chan struct{}
	lineage lineage
	checks  map[checkKey]*check
}

// checkKey includes the rollout's start, because a restore reuses revision numbers.
type checkKey struct {
	revision uint64
	started  int64
}

// New returns a Checker.
func New(log *slog.Logger, c Cluster) *Checker {
	return &Checker{log: log, cluster: c, slots: make(chan struct{}, maxConcurrent), watches: map[fleetKey]*watch{}}
}

// Run checks rollouts whenever the node leads, until ctx ends.
func (c *Checker) Run(ctx context.Context) error {
	return c.cluster.WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
		defer c.forget()
		var working sync.WaitGroup
		defer working.Wait()
		for wait.Sleep(ctx, interval) {
			for key := range c.unstableFleets() {
				w := c.watch(key)
				select {
				case w.busy <- struct{}{}:
				default:
					continue // a slow fleet does not delay the others
				}
				c.acquireSlot()
				working.Go(func() {
					defer func() { <-w.busy }()
					defer c.releaseSlot()
					c.evaluate(ctx, key, w, 0)
				})
			}
		}
		return nil
	})
}

// Conclude ends the checks up to a revision that is about to become stable.
func (c *Checker) Conclude(ctx context.Context, tenant, fleet string, revision uint64) {
	key := fleetKey{tenant, fleet}
	w := c.watch(key)
	w.busy <- struct{}{}
	defer func() { <-w.busy }()
	c.acquireSlot()
	defer c.releaseSlot()
	c.evaluate(ctx, key, w, revision)
}

func (c *Checker) acquireSlot() { c.slots <- struct{}{} }
func (c *Checker) releaseSlot() { <-c.slots }

// unstableFleets also forgets all other fleets.
func (c *Checker) unstableFleets() map[fleetKey]bool {
	st, unstable := c.cluster.State(), map[fleetKey]bool{}
	for t := range st.Tenants("") {
		for f := range st.Fleets(t.Name, "") {
			if f.GetProof().GetUnprovedSince() > 0 {
				unstable[fleetKey{f.Tenant, f.Name}] = true
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.watches, func(key fleetKey, _ *watch) bool { return !unstable[key] })
	return unstable
}

func (c *Checker) watch(key fleetKey) *watch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.watches[key] == nil {
		c.watches[key] = &watch{busy: make(chan struct{}, 1)}
	}
	return c.watches[key]
}

func (c *Checker) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.watches)
}

// evaluate proposes the verdicts that are due, which includes all up to the revision final. If another write
// may have outdated the repair of a site, it plans that again immediately: the comparisons and the probes are
// then cached, so the next write has less time to get in between.
func (c *Checker) evaluate(ctx context.Context, key fleetKey, w *watch, final uint64) {
	for range maxAttempts {
		if overtaken := c.evaluateOnce(ctx, key, w, final); !overtaken {
			return
		}
	}
}

// evaluateOnce reports whether it has proposed a repair that Apply has ignored after another write.
func (c *Checker) evaluateOnce(ctx context.Context, key fleetKey, w *watch, final uint64) (overtaken bool) {
	st := c.cluster.State()
	f, _ := st.Fleet(key.tenant, key.fleet)
	halted := st.HeldRollout(key.tenant, key.fleet)
	rollouts := slices.DeleteFunc(slices.Collect(st.Rollouts(key.tenant, key.fleet)), func(r *fsmpb.Rollout) bool {
		return r != halted && (r.Sites == nil || r.Sites.Result != fsmpb.SiteCheck_PENDING || !rolloutstate.HasStarted(r))
	})
	if len(rollouts) == 0 || st.ReadOnly() != nil {
		return false
	}
	earlier := w.checks
	w.lineage, w.checks = c.lineageOf(st, f, w.lineage), map[checkKey]*check{}
	var verdicts []*fsmpb.RolloutVerdict
	for _, r := range slices.Backward(rollouts) {
		id := checkKey{r.To, r.StartedAt}
		w.checks[id] = cmp.Or(earlier[id], &check{})
		e := evaluation{
			check: w.checks[id], checker: c, state: st, fleet: f, rollout: r,
			lineage: w.lineage, index: w.lineage.index(r.To), final: r.To <= final,
		}
		var v *fsmpb.RolloutVerdict
		if r == halted {
			v = e.release()
		} else {
			v = e.verdict(ctx)
		}
		if v == nil {
			continue
		}
		v.Tenant, v.Fleet, v.To = f.Tenant, f.Name, r.To
		v.Newest = f.Revision
		verdicts = append(verdicts, v)
		if r != halted && v.Sites.Result >= fsmpb.SiteCheck_SUSPECT {
			c.log.Warn("a site has lost its successes after a change", "tenant", f.Tenant, "fleet", f.Name, "revision", r.To, "reason", v.Sites.Detail)
		}
	}
	if len(verdicts) == 0 || ctx.Err() != nil {
		return false
	}
	op := &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: verdicts}}
	if _, err := c.cluster.Propose(ctx, &fsmpb.Command{By: author, Op: op}); err != nil {
		c.log.Debug("cannot record a site check yet", "tenant", f.Tenant, "fleet", f.Name, "error", err)
		return false
	}
	after := c.cluster.State()
	now, _ := after.Fleet(key.tenant, key.fleet)
	return now.GetRevision() != f.Revision && slices.ContainsFunc(verdicts, func(v *fsmpb.RolloutVerdict) bool {
		r, _ := after.Rollout(key.tenant, key.fleet, v.To)
		isPending := r.GetSites() != nil && r.Sites.Result == fsmpb.SiteCheck_PENDING
		return v.Action == fsmpb.RolloutVerdict_FAIL && isPending
	})
}
