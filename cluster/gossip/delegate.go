package gossip

import (
	"errors"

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
