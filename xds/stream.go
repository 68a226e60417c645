package xds

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"google.golang.org/grpc"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
	"github.com/org/envoy-control-plane/xds/session"
)

// stream is one open xDS stream: the connection of a session with gRPC, the hub and the reporter.
type stream struct {
	mu sync.Mutex
	// sending is true while a goroutine has the right to call SendMsg; only one has it at a time.
	// pumpAgain asks that goroutine to check once more before it stops.
	sending, pumpAgain, closed bool
	queued                     bool // in the fan-out's queue; only the fan-out uses it
	// session is guarded by mu, but for what never changes.
	session session.Session
	server  *Server
	fleet   *fleet
	rpc     grpc.ServerStream

	id     Identity
	peer   string
	proven *provenConn // nil on a plain connection
	// about is what the proxy says about itself, place its place in the order of rollouts.
	about *fsmpb.ProxyReport_Connected
	place uint64
	// nodes are those that the proxy knows, see knownNodes.
	nodes unique.Handle[string]
	// view is what the proxy should have, nil before the fleet's first revision. Only the hub
	// changes it. justStarted: the proxy first gets the fleet's baseline, on which it can fall back.
	view        atomic.Pointer[content.View]
	justStarted atomic.Bool
	// held means that the proxy stays on the baseline, because it keeps restarting. Only the hub
	// changes it.
	held atomic.Bool
	// fresh means that the proxy has just started: it claimed no resources when the stream began, and
	// it is not a gRPC client.
	fresh bool
	// resumed means that the proxy claimed resources when the stream began.
	resumed bool
	// typesDue means that the stream's types are reported whenever they change, and reportedTypes has the
	// last report, if any. Both are guarded by mu.
	typesDue      bool
	reportedTypes *fsmpb.ProxyReport_Asks
	// logRole is guarded by hub.mu.
	logRole logRole
	// probeView is nil unless a probe is running. It is guarded by hub.mu.
	probeView *probeView
	// subscribedTypes are the type URLs subscribed to. The fan-out reads them without a lock.
	subscribedTypes atomic.Pointer[[]string]
	// inFleet, inEndpoints and inSecrets are the stream's indexes in streamLists; guarded by
	// hub.mu.
	inFleet, inEndpoints, inSecrets int
	// recorded is the number of the fleet's last convergence in which the outcome of this stream is
	// recorded, or that began before the stream did.
	recorded    atomic.Uint64
	timer       *time.Timer
	heartbeatAt int64 // when Server.heartbeats wakes the stream
	// pastRejections are the proxy's rejections from before this stream began.
	pastRejections []*fsmpb.Rejection
	// staleAt is this node's log index when the stream began, until the stream is confirmed
	// (stale.go), and then 0. It is guarded by mu, so that it cannot change after a pump has
	// loaded the view.
	staleAt uint64
	// lastTarget is the fleet's newest revision when the stream left the hub.
	lastTarget uint64
	// reason is why the server ended the stream, nil if it did not.
	reason error
	// probes is nil until the stream is first chosen for a probe.
	probes *streamProbes

	// instance identifies the Envoy process, if an agent started it. standby and heldVerdicts are
	// explained in agent.go, and change under reporter.mu. heldVerdicts is nil unless the stream has
	// been on standby.
	instance     string
	standby      atomic.Bool
	heldVerdicts map[string]*fsmpb.ProxyReport
}

// at returns the answers of the session; st.mu is held.
func (st *stream) at(now time.Time) session.Moment { return st.session.At(st.view.Load(), now) }

// wants reports whether the stream subscribes to one of the types.
func (st *stream) wants(urls []string) bool {
	have := st.subscribedTypes.Load()
	if have == nil {
		return false
	}
	for _, url := range urls {
		if slices.Contains(*have, url) {
			return true
		}
	}
	return false
}

// What follows makes a stream the host of its session.

// Join implements session.Host.
func (st *stream) Join(k *content.Kind, sub *content.Subscription) *atomic.Pointer[content.Content] {
	return &st.server.hub.joinGroup(k, sub, st).content
}

// Leave implements session.Host.
func (st *stream) Leave(k *content.Kind, sub *content.Subscription) {
	st.server.hub.leaveGroup(k, sub, st)
}

// Starting implements session.Host.
func (st *stream) Starting() bool { return st.justStarted.Load() }

// NextView implements session.Host.
func (st *stream) NextView() *content.View {
	st.server.hub.switchToCurrentView(st)
	return st.view.Load()
}

// Rejection implements session.Host.
func (st *stream) Rejection(url string) *fsmpb.Rejection {
	return st.server.reporter.rejection(st, url)
}

// NamesOf implements session.Host.
func (st *stream) NamesOf(revision uint64, url string) []string {
	return st.server.hub.namesOf(st.fleet.key, revision, url)
}

// RevisionsBelow implements session.Host.
func (st *stream) RevisionsBelow(revision uint64) []*fsm.Revision {
	return st.server.hub.revisionsBelow(st.fleet.key, revision)
}

// Stale implements session.Host.
func (st *stream) Stale() uint64 { return cmp.Or(st.staleAt, st.server.stale.Load()) }

// handle processes a request. pump sends the responses that it needs. An error ends the stream.
func (st *stream) handle(r *session.Request, now time.Time) error {
	st.mu.Lock()
	defer st.mu.Unlock()
	o, err := st.session.Handle(r, now)
	st.count(o)
	st.tell(now)
	if o.FirstOfType {
		if !st.wants([]string{fsm.TypeExtension}) && st.session.Subscription(fsm.TypeExtension) != nil {
			st.server.hub.enrol(st)
		}
		st.publishTypes()
		st.typesDue = st.typesDue || st.showsNoCDS(r)
		st.reportTypes()
	}
	return err
}

// count adds an answer to the metrics.
func (st *stream) count(o session.Outcome) {
	if o.Answered == nil {
		return
	}
	m := st.server.metrics.of(o.Answered)
	if o.Rejected {
		m.rejections.Inc()
		return
	}
	m.acks.Inc()
	if !o.Heartbeat {
		m.pushToAck.Observe(o.After.Seconds())
	}
}

// tell passes on what the session has learnt; st.mu is held.
func (st *stream) tell(now time.Time) {
	for _, f := range st.session.Facts() {
		switch f := f.(type) {
		case session.Rejected:
			f.Revision = st.at(now).BlamedRevision(f)
			if !f.Known && !st.standby.Load() {
				st.server.hub.followRejected(st, now)
			}
			if st.server.reporter.rejected(st, f.ProxyReport_Rejected) { // those beyond the limit are not logged either
				st.log().Warn("proxy rejected a response", "type", f.Kind.Name(), "revision", f.Revision, "detail", f.Detail)
			}
		case session.Recovered:
			st.server.reporter.recovered(st, f.Kind, f.Revision)
		case session.Started:
			st.server.reporter.restarted(st)
		case session.Warming:
			st.publishTypes()
		case session.ProbeRejected:
			st.endProbes(probeRejected)
			st.log().Warn("proxy rejected a response with a probe", "type", f.Kind.Name(), "detail", f.Detail)
		case session.HeartbeatRejected:
			st.log().Warn("proxy rejected a heartbeat", "type", f.Kind.Name(), "bodies", f.Bodies, "detail", f.Detail)
		}
	}
}

// log returns a logger that names the proxy.
func (st *stream) log() *slog.Logger {
	return st.server.log.With("tenant", st.id.Tenant, "fleet", st.id.Fleet, "proxy", st.id.Proxy)
}

// close releases everything that the stream holds. It returns why the server ended the stream, nil
// if it did not.
func (st *stream) close() (reason error) {
	st.mu.Lock()
	st.closed, reason = true, st.reason
	if st.timer != nil {
		st.timer.Stop()
	}
	st.endProbes(probeUnavailable)
	unsettled := st.session.Close()
	st.mu.Unlock()

	for _, x := range unsettled {
		st.server.reporter.reportAgain(st, x)
	}
	if st.session.TTL {
		st.server.heartbeats.schedule(st, 0)
	}
	st.server.hub.leave(st.fleet, st)
	st.fleet.waiters.tell(st, false)
	return reason
}

// inlineBytes is how much may be unacknowledged while a send still does not block. gRPC gives each
// stream a write quota of 64 KiB, and acknowledged bytes no longer count.
const inlineBytes = 48 << 10

// pump sends the responses that are due. There is no queue of them: the session chooses each one from the
// newest state. Only one goroutine sends at a time; a second caller asks the first to check again. So
// a proxy that never reads blocks one send, and no more responses pile up behind it. If mayBlock is
// false and sending could block, another goroutine sends.
func (st *stream) pump(mayBlock bool) { st.pumpAt(time.Now(), mayBlock) }

// pumpAt is like pump, for callers that already have the time.
func (st *stream) pumpAt(now time.Time, mayBlock bool) {
	st.mu.Lock()
	if st.sending {
		st.pumpAgain = true
		st.mu.Unlock()
		return
	}
	st.sending = true
	st.flush(now, mayBlock)
}

// flush sends until nothing is due. The caller holds st.mu and the right to send; flush releases
// both.
func (st *stream) flush(now time.Time, mayBlock bool) {
	for {
		m := st.next(now)
		if m == nil {
			if st.pumpAgain && !st.closed {
				st.pumpAgain = false
				continue
			}
			st.sending = false
			st.mu.Unlock()
			return
		}
		fits := st.session.Unanswered()-len(m.frame.Body) < inlineBytes
		if !mayBlock && !fits {
			go st.deliver(m)
			st.mu.Unlock()
			return
		}
		st.mu.Unlock()
		err := st.rpc.SendMsg(m)
		if !fits {
			now = time.Now() // sending may have blocked
		}
		st.mu.Lock()
		if err != nil {
			st.giveUp()
			return
		}
	}
}

// next returns the next response that is due, nil for none; st.mu is held.
func (st *stream) next(now time.Time) *message {
	if st.closed {
		return nil
	}
	d := st.session.Next(st.view.Load(), now)
	st.tell(now)
	if d.Frame != nil {
		// The check follows the choice of the content, so that its state is at least as new. Otherwise, the
		// secret that replaces a leaked one could overtake the revocation.
		if err := st.proven.checkRevoked(st.server.access()); err != nil {
			st.closed = true
			go st.end(err) // st.mu is held
			return nil
		}
		m := st.server.metrics.of(d.Frame.To.Kind)
		m.pushes.Inc()
		m.pushBytes.Add(float64(len(d.Frame.Body)))
		return &message{frame: d.Frame, nonce: d.Nonce}
	}
	st.follow(now)
	st.wakeAt(now, d.Wake)
	st.scheduleHeartbeat(d.Heartbeat)
	return nil
}

// deliver sends a message when that may block, then everything that is due after it.
func (st *stream) deliver(m *message) {
	err := st.rpc.SendMsg(m)
	st.mu.Lock()
	if err != nil {
		st.giveUp()
		return
	}
	st.flush(time.Now(), true)
}

// giveUp stops sending on a broken stream; its reader will see the error too. The caller holds
// st.mu; giveUp releases it.
func (st *stream) giveUp() {
	st.closed, st.sending = true, false
	st.mu.Unlock()
}

// wakeAt schedules the next pump; a zero time cancels it.
func (st *stream) wakeAt(now, at time.Time) {
	if at.IsZero() {
		if st.timer != nil {
			st.timer.Stop()
			st.timer = nil
		}
		return
	}
	d := max(at.Sub(now), time.Millisecond)
	if st.timer == nil {
		st.timer = time.AfterFunc(d, func() { st.pump(true) })
		return
	}
	st.timer.Reset(d)
}
