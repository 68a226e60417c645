package xds

import (
	"cmp"
	"context"
	"math"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/revision/outcomes"
	"github.com/org/envoy-control-plane/xds/content"
)

// Single ACKs are not replicated. Instead, each node reports a small summary of how long a revision
// takes to reach the proxies of a fleet, no matter how many proxies there are.

const (
	// maxConvergences bounds the revisions of a fleet that are followed at the same time. Further
	// ones are only counted, as dropped reports.
	maxConvergences = 16
	// maxNamedProxies bounds the proxies named in a summary, maxNamedBytes the size of their ids.
	maxNamedProxies = 10
	maxNamedBytes   = 4 << 10
	// A summary is made when the outcome of all streams is known. If that takes longer, one is made
	// after firstSummary, then after each nextSummary, and the last one after lastSummary.
	firstSummary = 10 * time.Second
	nextSummary  = time.Minute
	lastSummary  = 5 * time.Minute
	// recheckAfter is how long after the commit all streams are checked: some get a revision
	// without any message.
	recheckAfter = 2 * time.Second
	// maxConvergenceTime is the longest time that is told apart from longer ones.
	maxConvergenceTime = 24 * time.Hour
)

// convergences follow the newest revisions of a fleet to the streams that were open when the
// revision came.
type convergences struct {
	// newest is the number of the last convergence.
	newest atomic.Uint64

	mu   sync.Mutex
	open []*convergence // oldest first
	last uint64         // newest revision followed
}

// convergence follows one revision to the streams of this node.
type convergence struct {
	number  uint64
	info    *fsmpb.Revision
	began   time.Time
	due     time.Time // time of the next summary
	reached map[uint32]uint32
	slowest []*fsmpb.SlowProxy // fastest first
	// pending are the expected streams whose outcome is not known yet.
	expected, pending, synced, rejected, departed uint32
	// suspected means that a stream has rejected a rollout which the revision may survive.
	suspected bool
	// checked is the fleet's newest revision when withdraw last looked at this one.
	checked uint64
}

// begin follows a revision to this number of streams, unless too many are followed already.
func (cs *convergences) begin(info *fsmpb.Revision, streams int, now time.Time) (followed bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if n := len(cs.open); n > 0 && info.Revision <= cs.open[n-1].info.Revision {
		cs.open = nil // the fleet was deleted and created again
	}
	if len(cs.open) == maxConvergences {
		return false
	}
	number := cs.newest.Load() + 1
	cs.open = append(cs.open, &convergence{
		number: number, info: info, began: now, due: now.Add(firstSummary),
		reached: map[uint32]uint32{}, expected: uint32(streams), pending: uint32(streams), checked: info.Revision,
	})
	cs.newest.Store(number)
	cs.last = info.Revision
	return true
}

// withdraw ends the convergences of revisions that the fleet has gone back from. Streams that have no
// outcome yet never had them. If a revision was undone before it reached all proxies, its last summary
// leaves those streams pending, because departed ones would let the report call it converged.
//
// undelivered need only consider the revisions after checked, which it has not seen yet.
func (cs *convergences) withdraw(newest uint64, failed func(revision uint64) bool, undelivered func(revision, checked uint64) bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.open {
		checked := c.checked
		c.checked = newest
		switch {
		case c.pending == 0:
		case undelivered(c.info.Revision, checked):
			c.pending = 0
			if c.suspected {
				c.rejected = max(c.rejected, 1)
			}
		case failed(c.info.Revision):
			c.departed, c.pending = c.departed+c.pending, 0
		}
	}
}

// record records the outcome of a stream for all revisions up to `through`.
func (cs *convergences) record(st *stream, through uint64, note func(*convergence)) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	done := st.recorded.Load()
	for _, c := range cs.open {
		if c.number <= done {
			continue
		}
		if c.info.Revision > through {
			return
		}
		if c.pending > 0 {
			note(c)
			c.pending--
		}
		st.recorded.Store(c.number)
	}
	st.recorded.Store(cs.newest.Load()) // convergences that have ended need no outcome
}

// addSynced records that a proxy has the revision.
func (c *convergence) addSynced(proxy string, now time.Time) {
	// The commit time comes from the leader's clock. The result is never less than the time that
	// has passed on this node.
	took := max(now.Sub(c.began), now.Sub(time.Unix(0, c.info.At)))
	ms := uint32(min((took + time.Millisecond - 1).Milliseconds(), maxConvergenceTime.Milliseconds()))
	c.synced++
	c.reached[bucketOf(ms)]++
	i, _ := slices.BinarySearchFunc(c.slowest, ms, func(p *fsmpb.SlowProxy, ms uint32) int { return cmp.Compare(p.AfterMs, ms) })
	if i == 0 && len(c.slowest) == maxNamedProxies {
		return
	}
	c.slowest = slices.Insert(c.slowest, i, &fsmpb.SlowProxy{Proxy: proxy, AfterMs: ms})
	if len(c.slowest) > maxNamedProxies {
		c.slowest = slices.Delete(c.slowest, 0, 1)
	}
}

// bucketOf returns the upper bound of a time's histogram bucket. There are sixteen buckets for each
// power of two.
func bucketOf(ms uint32) uint32 {
	if ms < 32 {
		return ms
	}
	shift := bits.Len32(ms) - 5
	return (ms>>shift+1)<<shift - 1
}

// follow tells those who wait for the stream, and records whether the proxy has accepted or rejected the newest
// revisions. It runs whenever a stream has nothing more to send, so it must cost little: mostly it compares two
// numbers. st.mu is held.
func (st *stream) follow(now time.Time) {
	cs, v := &st.fleet.convergences, st.view.Load()
	waited, recorded := len(st.fleet.waiters.list()) > 0, st.recorded.Load() == cs.newest.Load()
	if v == nil || recorded && !waited {
		return
	}
	if st.session.DelaysRequests() {
		return // the verdict takes time in proportion to the subscriptions, which are about to change
	}
	at := st.at(now)
	rejects := at.Rejects()
	if rejects { // baselineOf takes the hub's lock, so it is called only after a rejection
		at = at.WithBaseline(st.server.hub.baselineOf(st.fleet.key, v.Revision))
		rejects = at.Rejects()
	}
	if waited {
		st.fleet.waiters.tell(st, rejects)
	}
	if recorded {
		return
	}
	if st.standby.Load() || st.held.Load() {
		cs.record(st, math.MaxUint64, func(c *convergence) { c.departed++ })
		return
	}
	if has := at.Has(); has > 0 {
		cs.record(st, has, func(c *convergence) { c.addSynced(st.id.Proxy, at.AcceptedAfter(c.began)) })
	}
	switch {
	case !rejects:
	case st.mayOutlastRejection(v.Revision):
		cs.suspect(v.Revision)
	default:
		cs.record(st, v.Revision, func(c *convergence) { c.rejected++ })
	}
}

// mayOutlastRejection reports whether some changes of a rejected revision may still reach the proxy.
func (st *stream) mayOutlastRejection(revision uint64) bool {
	state := st.server.reporter.state.Load()
	return state != nil && outcomes.MaySurviveRejection(state, st.id.Tenant, st.id.Fleet, revision)
}

// suspect notes a rejection that counts only against those revisions, up to through, that are undone.
func (cs *convergences) suspect(through uint64) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.open {
		c.suspected = c.suspected || c.info.Revision <= through
	}
}

// followRevisions starts to follow the revisions between two views of a fleet. It is called before
// the second view is visible, so that no ACK comes first; h.mu is held.
func (h *hub) followRevisions(f *fleet, old *content.View, r *fsm.Revision, now time.Time) {
	streams := len(f.members.streams)
	if streams == 0 || !h.state.Archive().GetEnabled() {
		return
	}
	first := r.Info.GetRevision()
	if old != nil && old.Revision < first {
		first = max(old.Revision+1, first-min(first-1, maxConvergences-1))
	}
	for n := first; n <= r.Info.GetRevision(); n++ {
		between, ok := h.state.Revision(f.key.tenant, f.key.fleet, n)
		if !ok {
			continue
		}
		if f.convergences.begin(between.Info, streams, now) {
			h.following[f] = struct{}{}
		} else {
			h.countUnfollowed()
		}
	}
	tenant, name := f.key.tenant, f.key.fleet
	row, _ := h.state.Fleet(tenant, name)
	f.convergences.withdraw(row.GetRevision(), func(revision uint64) bool {
		x, _ := h.state.Rollout(tenant, name, revision)
		return rolloutstate.HasFailed(x)
	}, func(revision, checked uint64) bool {
		// An outcome costs a lookup for each later revision, and a busy fleet has thousands.
		return outcomes.MayHaveChanged(h.state, tenant, name, checked) && outcomes.Of(h.state, tenant, name, revision).Withdrawn()
	})
}

// followRejected follows a revision that came when the fleet had no stream on this node, if a new
// proxy rejects it. Otherwise a revision that all proxies reject would leave no trace. st.mu is
// held.
func (h *hub) followRejected(st *stream, now time.Time) {
	f, v := st.fleet, st.view.Load()
	if v == nil {
		return
	}
	if p := st.server.reporter.proxyRow(st.id.Tenant, st.id.Proxy); p != nil && p.FirstSeen < v.Source.Info.At {
		return
	}
	f.convergences.mu.Lock()
	known := f.convergences.last >= v.Revision
	f.convergences.mu.Unlock()
	if known {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.followRevisions(f, nil, v.Source, now)
}

// followedFleets returns the fleets with revisions that are followed.
func (h *hub) followedFleets() []*fleet {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make([]*fleet, 0, len(h.following))
	for f := range h.following {
		if f.convergences.idle() {
			delete(h.following, f)
			continue
		}
		out = append(out, f)
	}
	return out
}

func (cs *convergences) idle() bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return len(cs.open) == 0
}

// followConvergence reports summaries until the context ends.
func (s *Server) followConvergence(ctx context.Context) {
	tick := time.NewTicker(s.config.SummaryInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			for _, f := range s.hub.followedFleets() {
				s.summarize(f, now)
			}
		}
	}
}

// summarize reports the summaries of a fleet that are due.
func (s *Server) summarize(f *fleet, now time.Time) {
	streams := s.hub.streams(f.key.tenant, f.key.fleet)
	if f.convergences.anyBegunBefore(now.Add(-recheckAfter)) {
		for _, st := range streams {
			st.mu.Lock()
			st.follow(now)
			st.mu.Unlock()
		}
	}
	s.reporter.queueSummaries(f.convergences.summaries(now, streams))
}

// anyBegunBefore reports whether a convergence from before a time is still pending.
func (cs *convergences) anyBegunBefore(than time.Time) bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return slices.ContainsFunc(cs.open, func(c *convergence) bool { return c.pending > 0 && c.began.Before(than) })
}

// summaries returns the summaries that are due, and removes the convergences that have ended.
func (cs *convergences) summaries(now time.Time, streams []*stream) []*fsmpb.Convergence {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	var out []*fsmpb.Convergence
	cs.open = slices.DeleteFunc(cs.open, func(c *convergence) bool {
		over := c.pending == 0 || now.Sub(c.began) >= lastSummary
		if over || !now.Before(c.due) {
			c.due = now.Add(nextSummary)
			out = append(out, c.summary(streams))
		}
		return over
	})
	return out
}

// summary describes the progress. streams are those of the fleet.
func (c *convergence) summary(streams []*stream) *fsmpb.Convergence {
	s := &fsmpb.Convergence{
		Tenant: c.info.Tenant, Fleet: c.info.Fleet, Revision: c.info.Revision, RevisionIndex: c.info.Index, CommittedAt: c.info.At,
		Expected: c.expected, Synced: c.synced, Rejected: c.rejected, Departed: c.departed,
	}
	for ms, n := range c.reached {
		s.Reached = append(s.Reached, &fsmpb.Reached{WithinMs: ms, Streams: n})
	}
	slices.SortFunc(s.Reached, func(a, b *fsmpb.Reached) int { return cmp.Compare(a.WithinMs, b.WithinMs) })
	size := 0
	for i, p := range slices.Backward(c.slowest) {
		// The slowest proxy is always included.
		if size += len(p.Proxy); size <= maxNamedBytes || i == len(c.slowest)-1 {
			s.Slowest = append(s.Slowest, p)
		}
	}
	for _, st := range streams {
		if c.pending == 0 || len(s.Waiting) == maxNamedProxies || size > maxNamedBytes {
			break
		}
		if st.recorded.Load() < c.number {
			s.Waiting, size = append(s.Waiting, st.id.Proxy), size+len(st.id.Proxy)
		}
	}
	return s
}

// Bounds of the summaries that wait, and of those in one batch.
const (
	maxSummaries      = 1000
	maxBatchSummaries = 50
)

// queueSummaries queues summaries. A newer one replaces a waiting one of the same revision. If the
// queue is full, the oldest one is dropped and counted.
func (r *reporter) queueSummaries(summaries []*fsmpb.Convergence) {
	if r.deps.Cluster == nil || len(summaries) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range summaries {
		i := slices.IndexFunc(r.summaries, func(o *fsmpb.Convergence) bool {
			return o.RevisionIndex == c.RevisionIndex && o.Revision == c.Revision && o.Fleet == c.Fleet && o.Tenant == c.Tenant
		})
		switch {
		case i >= 0:
			r.summaries[i] = c
			continue
		case len(r.summaries) == maxSummaries:
			r.summaries = slices.Delete(r.summaries, 0, 1)
			r.metrics.reports.WithLabelValues("dropped").Inc()
		}
		r.summaries = append(r.summaries, c)
	}
	select {
	case r.signal <- struct{}{}:
	default:
	}
}

// takeSummaries removes the next summaries from the queue.
func (r *reporter) takeSummaries() []*fsmpb.Convergence {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := min(len(r.summaries), maxBatchSummaries)
	some := slices.Clone(r.summaries[:n])
	r.summaries = slices.Delete(r.summaries, 0, n)
	return some
}
