package gossip

import (
	"bytes"
	"errors"
	"log/slog"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

var (
	errOtherCluster = errors.New("the member belongs to another cluster")
	errStranger     = errors.New("the member is not a control plane node")
)

// delegate has the callbacks of memberlist.
type delegate Gossip

// NotifyAlive implements memberlist.AliveDelegate.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	m, ok := memberOf(n)
	if !ok {
		return errStranger
	}
	own := d.cfg.Meta()
	if m.Meta.ClusterId != "" && own.ClusterId != "" && m.Meta.ClusterId != own.ClusterId {
		return errOtherCluster
	}
	return nil
}

// NotifyJoin implements memberlist.EventDelegate.
func (d *delegate) NotifyJoin(n *memberlist.Node) {
	m, ok := memberOf(n)
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.alive[n.Name]; !known && m.Meta.GetAddressGuessed() {
		select {
		case d.joined <- struct{}{}:
		default:
		}
	}
	if ok {
		d.alive[n.Name] = m
	} else {
		delete(d.alive, n.Name)
	}
}

// NotifyUpdate implements memberlist.EventDelegate.
func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.NotifyJoin(n) }

// NotifyLeave implements memberlist.EventDelegate.
func (d *delegate) NotifyLeave(n *memberlist.Node) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.alive, n.Name)
}

// NodeMeta implements memberlist.Delegate.
func (d *delegate) NodeMeta(limit int) []byte {
	meta := (*Gossip)(d).encodeMeta()
	if len(meta) > limit {
		return nil
	}
	return meta
}

// NotifyMsg implements memberlist.Delegate. There are no messages.
func (d *delegate) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (d *delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (d *delegate) MergeRemoteState([]byte, bool) {}

// notDecrypted finds memberlist's lines about messages without the right key. memberlist logs a
// refused join only at the level debug, although the joining node usually has the wrong settings.
var notDecrypted = regexp.MustCompile(`(\[ERR\]|failed to join).*(no installed keys|[Dd]ecrypt|encryption is (not )?configured)`)

// warnEvery is the time between two warnings about such messages.
const warnEvery = 10 * time.Second

// logWriter writes memberlist's log at the level debug. What an operator must know is a warning.
type logWriter struct {
	log  *slog.Logger
	last atomic.Int64 // warning, in Unix nanoseconds
}

// Write implements io.Writer.
func (w *logWriter) Write(p []byte) (int, error) {
	line := string(bytes.TrimSpace(p))
	now, last := time.Now().UnixNano(), w.last.Load()
	if notDecrypted.MatchString(line) && now-last > int64(warnEvery) && w.last.CompareAndSwap(last, now) {
		w.log.Warn("gossip: cannot decrypt a received message; check that all nodes have the same key in --gossip-key-file", "line", line)
	} else {
		w.log.Debug("gossip", "line", line)
	}
	return len(p), nil
}
