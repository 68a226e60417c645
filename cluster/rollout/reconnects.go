package rollout

import (
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Each evaluation of a rollout visits all of the fleet's proxies, on every node. When thousands reconnect,
// only the first connectionBurst in each connectionWindow wake the driver. The others are evaluated
// together when the window ends.
const (
	connectionBurst  = 20
	connectionWindow = time.Second
)

// isConnection reports whether an event only says that a proxy has connected, or has moved to another
// stream. The end of a proxy's last stream may be a crash, so its evaluation is never postponed.
func isConnection(st *fsm.State, e *fsmpb.Event) bool {
	if ended := e.GetProxyDisconnected(); ended != nil {
		p, _ := st.Proxy(e.Tenant, ended.GetProxy())
		return len(p.GetStreams()) > 0
	}
	return e.GetProxyConnected() != nil
}

// postpone counts a connection, and reports whether its evaluation waits for the end of the window.
func (d *Driver) postpone(f *fsmpb.Fleet) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.fleets[fleet{f.Tenant, f.Name}]
	if w == nil {
		return false
	}
	if w.connections == 0 {
		time.AfterFunc(connectionWindow, func() { d.endWindow(f, w) })
	}
	w.connections++
	return w.connections > connectionBurst
}

// endWindow evaluates the postponed connections. It has no effect after the leadership has ended.
func (d *Driver) endWindow(f *fsmpb.Fleet, w *watch) {
	d.mu.Lock()
	postponed := w.connections > connectionBurst
	w.connections = 0
	d.mu.Unlock()
	if postponed {
		d.wake(f)
	}
}
