package fsm

import (
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The archive computes availability from the events of proxies. An event has the log time, but the log
// stands still during an outage. From LevelAvailability on, events therefore also say when a stream
// really opened or ended, and when a proxy stopped being expected. Rollouts do not use those times.

// lateReport is the delay from which a stream's event gets the time of its report. It is above the
// usual delay of a batch, and the usual difference between two clocks.
const lateReport = 5 * time.Second

// connectionEvent returns the event for a new stream, without the stream and the labels. p is the
// proxy's record before the connection.
func (t *transition) connectionEvent(p *fsmpb.Proxy, r *fsmpb.ProxyReport) *fsmpb.ProxyConnected {
	c := r.GetConnected()
	ev := &fsmpb.ProxyConnected{Proxy: p.Id, Build: c.Build, Locality: c.Locality}
	if t.level < LevelAvailability || p.Fleet != c.Fleet { // a new proxy, or one of another fleet, has no past here
		return ev
	}
	ev.RetiredAt = p.RetiredAt
	if p.Build != c.Build {
		ev.PreviousBuild = p.Build
	}
	openedAt := max(r.QueuedAt, p.FirstSeen)
	if r.QueuedAt > 0 && openedAt <= t.stamp-int64(lateReport) {
		ev.OpenedAt = openedAt
		ev.OtherStreams = uint32(len(p.Streams))
	}
	return ev
}

// lateEnd returns when a stream ended, or 0 unless its end is reported late.
func (t *transition) lateEnd(r *fsmpb.ProxyReport) int64 {
	p, _ := t.Proxy(r.Tenant, r.Id)
	endedAt := max(r.QueuedAt, p.GetFirstSeen())
	isLate := r.QueuedAt > 0 && endedAt <= t.stamp-int64(lateReport)
	if t.level < LevelAvailability || !isLate {
		return 0
	}
	return endedAt
}

// lossTime returns when a lost node's streams ended, or 0 if no time before the log time is known. The
// node was still alive when it reported its newest stream, whatever an outdated sign of life says.
func (t *transition) lossTime(c *fsmpb.DropNode) int64 {
	at := c.GetLastAlive()
	if t.level < LevelAvailability || at <= 0 {
		return 0
	}
	for _, stream := range t.lostStreams(c) {
		at = max(at, stream.Since)
	}
	if at >= t.stamp {
		return 0
	}
	return at
}

// retireProxies marks disconnected proxies as no longer expected. Their records keep the time of the
// disconnection, from which they expire. The leader tries again for those that are skipped.
func (t *transition) retireProxies(c *fsmpb.RetireProxies) (*fsmpb.Result, *Error) {
	if t.outbox.proxiesFull() || !t.hasConnectedProxy(c.GetTenant(), c.GetFleet()) {
		return unchanged(), nil
	}
	var retired []string
	for _, id := range c.GetIds() {
		p, known := t.Proxy(c.Tenant, id)
		if !known || p.Fleet != c.Fleet || p.Index > c.Index {
			continue
		}
		// The pending event of a collapsed proxy would make the archive count it again.
		_, collapsed := t.outbox.collapsed.Get(key(c.Tenant, id))
		if collapsed || len(p.Streams) > 0 || p.RetiredAt != 0 {
			continue
		}
		p = shallowCopy(p)
		p.RetiredAt = t.stamp
		t.replaceProxy(p)
		retired = append(retired, id)
	}
	if len(retired) == 0 {
		return unchanged(), nil
	}
	t.emit(&fsmpb.Event{Tenant: c.Tenant, Fleet: c.Fleet, Data: &fsmpb.Event_ProxiesRetired{
		ProxiesRetired: &fsmpb.ProxiesRetired{Proxies: retired},
	}})
	return &fsmpb.Result{}, nil
}

func (s *State) hasConnectedProxy(tenant, fleet string) bool {
	for p := range s.ProxiesOf(tenant, fleet) {
		if len(p.Streams) > 0 {
			return true
		}
	}
	return false
}
