package sitelist

import (
	"fmt"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// reconnectTime is how long a proxy may take to find a node again after a restart of either.
const reconnectTime = 30 * time.Second

// DisconnectedSince returns when the last of a fleet's proxies left. It returns the zero time if one is
// connected, or if the fleet has none.
func DisconnectedSince(st *fsm.State, tenant, fleet string) (since time.Time) {
	for p := range st.ProxiesOf(tenant, fleet) {
		if len(p.GetStreams()) > 0 {
			return time.Time{}
		}
		if at := time.Unix(0, p.GetChangedAt()).UTC(); at.After(since) {
			since = at
		}
	}
	return since
}

// ProxiesGoneSince is like DisconnectedSince, but first gives the proxies time to reconnect.
func ProxiesGoneSince(st *fsm.State, tenant, fleet string, now time.Time) time.Time {
	since := DisconnectedSince(st, tenant, fleet)
	if now.Sub(since) < reconnectTime {
		return time.Time{}
	}
	return since
}

// RejectedListeners has the listeners that a fleet's connected proxies reject. The zero value has none.
type RejectedListeners struct {
	connected int
	byName    map[string]*listenerRejection
}

type listenerRejection struct {
	// Of the rejecting proxies, the unbound ones cannot open the port. The others may still have an
	// earlier version of the listener.
	rejecting, unbound int
	// at and detail are those of the latest rejection.
	at     int64
	detail string
}

// RejectedListenersOf reads the rejections of all of a fleet's proxies.
func RejectedListenersOf(st *fsm.State, f *fsmpb.Fleet) RejectedListeners {
	out := RejectedListeners{byName: map[string]*listenerRejection{}}
	rev, found := st.Revision(f.GetTenant(), f.GetName(), f.GetRevision())
	if !found {
		return out
	}
	for p := range st.ProxiesOf(f.GetTenant(), f.GetName()) {
		if len(p.GetStreams()) == 0 {
			continue
		}
		out.connected++
		for _, r := range p.GetRejections() {
			if r.GetTypeUrl() == fsm.TypeListener {
				out.add(rev, r)
			}
		}
	}
	return out
}

func (all RejectedListeners) add(rev *fsm.Revision, r *fsmpb.Rejection) {
	for _, name := range suspectedBy(rev, r) {
		x := all.byName[name]
		if x == nil {
			x = &listenerRejection{}
			all.byName[name] = x
		}
		// Envoy's error has a line for each listener.
		_, detail, listed := strings.Cut(r.GetDetail(), name+": ")
		if !listed {
			detail = r.GetDetail()
		}
		detail, _, _ = strings.Cut(detail, "\n")
		x.rejecting++
		if strings.Contains(detail, "cannot bind") {
			x.unbound++
		}
		if r.GetAt() >= x.at {
			x.at, x.detail = r.GetAt(), detail
		}
	}
}

// fault judges a listener whose last successful request was reported at some time, or 0.
func (all RejectedListeners) fault(name string, lastSuccess int64) fault {
	x := all.byName[name]
	if x == nil {
		return fault{}
	}
	who := fmt.Sprintf("%d of %d proxies reject", x.rejecting, all.connected)
	if all.connected == 1 {
		who = "the only proxy rejects"
	}
	f := fault{reason: fmt.Sprintf("%s listener %s: %.200s", who, name, x.detail), origin: FromRejection}
	switch serves := lastSuccess > x.at; {
	case x.unbound == all.connected && !serves:
		f.health = wire.TrafficFailing
	case x.unbound > 0, !serves:
		f.health = wire.TrafficDegraded
	}
	return f
}

// Unbound returns why no proxy has opened a listener's port, or "".
func (all RejectedListeners) Unbound(name string) string {
	if f := all.fault(name, 0); f.health == wire.TrafficFailing {
		return f.reason
	}
	return ""
}

// listenerFault returns the worst fault of a site's listeners.
func (l *Live) listenerFault(site *explain.Site) (worst fault) {
	if len(l.Listeners.byName) == 0 {
		return fault{}
	}
	for _, name := range site.Listeners {
		f := l.Listeners.fault(name, l.Routes.LastReports(site.Statistics).Success)
		if f.health == wire.TrafficFailing {
			return f
		}
		if f.reason != "" && worst.health == "" {
			worst = f
		}
	}
	return worst
}

// redirectFault degrades a site if no proxy has opened a port from which it only redirects.
func (l *Live) redirectFault(site *explain.Site) fault {
	for _, name := range site.OtherListeners {
		if reason := l.Listeners.Unbound(name); reason != "" {
			return fault{health: wire.TrafficDegraded, reason: reason, origin: FromRejection}
		}
	}
	return fault{}
}
