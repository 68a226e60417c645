package xds

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/syncsummary"
	"github.com/org/envoy-control-plane/xds/session"
)

// How far the proxies of a fleet are with a revision is counted here, for rollouts and for everybody who waits for a revision. Who waits
// sleeps until a stream that is pending has got somewhere, or a proxy rejects what it has.

// goal is a revision that the streams of a fleet should reach, 0 for the one that each of them should have.
type goal struct {
	fleet    fleetKey
	revision uint64
	// baseline determines which missing secrets and rejections are ignored. If it is nil, none are.
	baseline *session.Baseline
	// ignores tells which streams do not count, nil for none.
	ignores func(*stream) bool
	// liveSentBy keeps a stream pending until it has responded to the endpoints and secrets that were
	// sent by that time. The zero time requires no responses.
	liveSentBy time.Time
}

func (g goal) counts(st *stream) bool {
	return !st.standby.Load() && (g.ignores == nil || !g.ignores(st))
}

// isWithheldFrom reports whether a stream's proxy is held on an earlier revision. Such a stream is
// pending, but nothing that the proxy does can change that.
func (g goal) isWithheldFrom(st *stream) bool {
	v := st.view.Load()
	return st.held.Load() && v != nil && v.Revision < g.revision
}

// progress says how far the streams of a fleet are.
type progress struct {
	streams []syncsummary.Sync
	// pending are the streams that are worth waiting for.
	pending []*stream
	// responding counts the pending streams that lack only a response to recently sent live data.
	responding int
}

// hasRejection reports whether any proxy rejects the revision.
func (p progress) hasRejection() bool {
	return slices.ContainsFunc(p.streams, func(s syncsummary.Sync) bool { return s.State == fsmpb.ProxySync_REJECTED })
}

func countInState(proxies map[string]*fsmpb.ProxySync, state fsmpb.ProxySync_State) (n uint32) {
	for _, x := range proxies {
		if x.State == state {
			n++
		}
	}
	return n
}

func byProxy(all iter.Seq[*fsmpb.ProxySync]) []*fsmpb.ProxySync {
	return slices.SortedFunc(all, func(x, y *fsmpb.ProxySync) int { return cmp.Compare(x.Proxy, y.Proxy) })
}

// progress returns how far the proxies with a stream here are.
func (s *Server) progress(g goal) progress {
	streams, now := s.hub.streams(g.fleet.tenant, g.fleet.fleet), time.Now()
	out := progress{streams: make([]syncsummary.Sync, 0, len(streams))}
	for _, st := range streams {
		p, responding := st.towards(g, now)
		if p == nil {
			continue
		}
		if responding {
			out.responding++
		}
		if p.State == fsmpb.ProxySync_PENDING && !g.isWithheldFrom(st) {
			out.pending = append(out.pending, st)
		}
		out.streams = append(out.streams, syncsummary.SyncOf(p))
	}
	return out
}

// towards returns how far the stream is, nil if it does not count. For responding, see [progress].
func (st *stream) towards(g goal, now time.Time) (p *fsmpb.ProxySync, responding bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.closed || !g.counts(st) {
		return nil, false
	}
	at := st.at(now).WithBaseline(g.baseline)
	if g.isWithheldFrom(st) {
		return &fsmpb.ProxySync{
			Proxy: st.id.Proxy, State: fsmpb.ProxySync_PENDING, Revision: at.Revision(),
			WaitingFor: "the end of its hold: it keeps restarting",
		}, false
	}
	p = at.Sync(g.revision)
	p.Proxy = st.id.Proxy
	sent := at.LiveInFlightSince()
	if p.State != fsmpb.ProxySync_SYNCED || sent.IsZero() || sent.After(g.liveSentBy) {
		return p, false
	}
	p.State, p.WaitingFor = fsmpb.ProxySync_PENDING, at.WaitingFor()
	return p, now.Sub(sent) < liveResponseWait
}

// changesAfter returns when the stream's progress may change by time alone, zero for never.
func (st *stream) changesAfter(g goal, now time.Time) time.Time {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.at(now).WithBaseline(g.baseline).Changes()
}

// await returns the progress when no proxy is pending any more, one rejects the revision, or ctx ends.
func (s *Server) await(ctx context.Context, g goal) progress {
	for {
		if p, slept := s.awaitChange(ctx, g); !slept {
			return p
		}
	}
}

// awaitChange returns the progress. If there is something to wait for, it first sleeps until another look may show more.
func (s *Server) awaitChange(ctx context.Context, g goal) (p progress, slept bool) {
	w := &waiter{goal: g, wake: make(chan struct{}, 1)}
	defer s.hub.addWaiter(w)()
	p = s.progress(g)
	if len(p.pending) == 0 || p.hasRejection() || ctx.Err() != nil {
		return p, false
	}
	w.sleep(ctx, p.pending)
	return p, true
}

// waiter waits for the streams of a fleet, for one after the other: to count thousands again and again would cost as much as a tenth of
// the fan-out.
type waiter struct {
	goal goal
	wake chan struct{} // capacity 1
	next atomic.Pointer[stream]
	// over: a proxy rejects what it has, or other revisions are served.
	over atomic.Bool
}

// sleep waits until none of the streams is pending any more, the rest is not worth waiting for, or ctx ends.
func (w *waiter) sleep(ctx context.Context, pending []*stream) {
	for _, st := range slices.Backward(pending) { // the last stream is sent the revision last
		w.next.Store(st)
		for !w.over.Load() {
			now := time.Now()
			if p, _ := st.towards(w.goal, now); p.GetState() != fsmpb.ProxySync_PENDING {
				break
			}
			var changes <-chan time.Time
			if at := st.changesAfter(w.goal, now); !at.IsZero() {
				changes = time.After(at.Sub(now))
			}
			select {
			case <-w.wake:
			case <-changes:
			case <-ctx.Done():
				return
			}
		}
	}
}

func (w *waiter) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (w *waiter) end() {
	w.over.Store(true)
	w.signal()
}

// waiters are those who wait for the streams of one fleet. The list is never changed, only replaced, with hub.mu held.
type waiters struct{ all atomic.Pointer[[]*waiter] }

func (ws *waiters) list() []*waiter {
	if all := ws.all.Load(); all != nil {
		return *all
	}
	return nil
}

// tell wakes who waits for a stream. If its proxy rejects what it has, it wakes everybody for whom the stream counts.
func (ws *waiters) tell(st *stream, rejects bool) {
	for _, w := range ws.list() {
		if rejects && w.goal.counts(st) {
			w.end()
		} else if w.next.Load() == st {
			w.signal()
		}
	}
}

// endAll wakes everybody: other revisions are served.
func (ws *waiters) endAll() {
	for _, w := range ws.list() {
		w.end()
	}
}

// addWaiter lets the streams of a fleet wake a waiter until end is called.
func (h *hub) addWaiter(w *waiter) (end func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f, ok := h.fleets[w.goal.fleet]
	if !ok {
		w.end() // a first stream may come at any moment: look again
		return func() {}
	}
	all := append(slices.Clone(f.waiters.list()), w)
	f.waiters.all.Store(&all)
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		others := slices.DeleteFunc(slices.Clone(f.waiters.list()), func(x *waiter) bool { return x == w })
		f.waiters.all.Store(&others)
	}
}

// liveResponseWait is how long a fleet query waits for one response to endpoints or secrets. It may wait
// for two, if its caller has the time.
const liveResponseWait = 900 * time.Millisecond

// answerFleet returns how far each proxy with a stream here is with a revision. A proxy that may still
// reject endpoints or secrets is pending. In a busy fleet some proxy always may, so if nothing else
// is pending, the query waits for the responses to the data that was current when it arrived.
func (s *Server) answerFleet(ctx context.Context, q *fsmpb.FleetQuery) *fsmpb.FleetAnswer {
	g := s.goalOf(q.GetTenant(), q.GetFleet(), q.GetRevision())
	// A slow proxy must not make this node look hung, so some time is left for the answer to travel.
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*3/4)
		defer cancel()
	}
	awaitResponses := func() progress {
		ctx, cancel := context.WithTimeout(ctx, liveResponseWait)
		defer cancel()
		g.liveSentBy = time.Now()
		return s.await(ctx, g)
	}
	g.liveSentBy = time.Now().Add(time.Hour) // the fan-out may send during the first look
	p := s.progress(g)
	if p.responding > 0 && p.responding == len(p.pending) {
		p = awaitResponses()
		// A type has one response in flight at a time, so the current data may only just have been sent.
		// Only rejections count now, or a slow proxy could never keep up with constant changes. A wait
		// that was cut short does not rule them out.
		if len(p.pending) == 0 {
			if next := awaitResponses(); next.hasRejection() || ctx.Err() != nil {
				p = next
			}
		}
	}
	unsettled := s.turnover.byFleet(q.GetTenant(), time.Now())[q.GetFleet()]
	return syncsummary.Report(p.streams, q.GetSummarize(), unsettled...)
}

// answerTenant returns how far the proxies of each fleet are with their assigned revisions. Nobody
// waits for this answer to converge, so it ignores endpoints and secrets that are in flight.
func (s *Server) answerTenant(q *fsmpb.TenantQuery) *fsmpb.TenantAnswer {
	a := &fsmpb.TenantAnswer{Fleets: map[string]*fsmpb.FleetAnswer{}}
	unsettled := s.turnover.byFleet(q.GetTenant(), time.Now())
	for _, key := range s.hub.fleetsOf(q.GetTenant()) {
		streams := s.progress(goal{fleet: key}).streams
		for i := range streams {
			streams[i].Detail = nil
		}
		a.Fleets[key.fleet] = syncsummary.Report(streams, q.GetSummarize(), unsettled[key.fleet]...)
	}
	return a
}

// answerProgress waits until the answer to a FleetQuery may be another one, except for responses to
// endpoints and secrets, for which that query waits itself.
func (s *Server) answerProgress(ctx context.Context, q *fsmpb.ProgressQuery) *fsmpb.ProgressAnswer {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(q.GetWaitMs())*time.Millisecond)
	defer cancel()
	_, waited := s.awaitChange(ctx, s.goalOf(q.GetTenant(), q.GetFleet(), q.GetRevision()))
	return &fsmpb.ProgressAnswer{Waited: waited}
}

// maxOthers is how many proxies that are not synced an answer names.
const maxOthers = 20

// answerRollout tells how far the proxies are that should have a revision. It answers as soon as
// none of them is pending or one has rejected it. A new proxy may not have the baseline yet: nobody waits for it.
func (s *Server) answerRollout(ctx context.Context, q *fsmpb.RolloutQuery) *fsmpb.RolloutAnswer {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(q.GetWaitMs())*time.Millisecond)
	defer cancel()
	s.reporter.reportDepartures(q.GetTenant(), q.GetCanaries())
	g := s.goalOf(q.GetTenant(), q.GetFleet(), q.GetRevision())
	without := make(map[string]bool, len(q.GetWithout()))
	for _, id := range q.GetWithout() {
		without[id] = true
	}
	g.ignores = func(st *stream) bool {
		v := st.view.Load()
		return v == nil || v.Revision != q.GetRevision() || st.justStarted.Load() || without[st.id.Proxy]
	}
	proxies := syncsummary.ByProxy(s.await(ctx, g).streams)
	a := &fsmpb.RolloutAnswer{
		Proxies: uint32(len(proxies)), Synced: countInState(proxies, fsmpb.ProxySync_SYNCED),
		Pending: countInState(proxies, fsmpb.ProxySync_PENDING), Rejected: countInState(proxies, fsmpb.ProxySync_REJECTED),
	}
	maps.DeleteFunc(proxies, func(_ string, p *fsmpb.ProxySync) bool { return p.State == fsmpb.ProxySync_SYNCED })
	a.Others = byProxy(maps.Values(proxies))
	a.Others = a.Others[:min(len(a.Others), maxOthers)]
	a.Canaries = s.canaries(q, g.baseline)
	if st := s.reporter.state.Load(); st != nil {
		a.Step, a.Rest = s.traffic.compare(st, q, time.Now())
	}
	return a
}
