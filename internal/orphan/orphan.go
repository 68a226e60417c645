// Package orphan identifies proxies that have lost their control plane node and have not reached
// another one. They may still serve an old configuration, so a fleet's status waits for them. So does
// stability, while a node is down.
package orphan

import (
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Reasons for the end of a stream, as stored in a proxy's record.
const (
	NodeBehind   = "this control plane node is behind the cluster; reconnect to another node"
	NodeDraining = "draining"
	NodeLost     = "node lost" // written by package fsm
)

const (
	// Wait is how long an orphan counts as pending.
	Wait = time.Minute
	// NodeGrace is how long a node must be unreachable before the leader marks its streams as closed.
	NodeGrace = 15 * time.Second
)

// PendingUntil returns when the wait for an orphan ends, or the zero time for any other proxy.
func PendingUntil(p *fsmpb.Proxy) time.Time {
	switch left := time.Unix(0, p.GetChangedAt()); p.GetLeft() {
	case NodeLost:
		return left.Add(Wait - NodeGrace)
	case NodeBehind, NodeDraining:
		return left.Add(Wait)
	}
	return time.Time{}
}

// Downtime is the time between a node's previous process and its present one.
type Downtime struct {
	// From is the previous process's last sign of life, or long ago if there is none.
	From time.Time
	To   time.Time
}

// PendingUntil is like the function of that name, but starts the wait again for a proxy that lost its node
// as the downtime began. That proxy may have had no other node to connect to.
func (d Downtime) PendingUntil(p *fsmpb.Proxy) time.Time {
	until := PendingUntil(p)
	leftWithNode := time.Unix(0, p.GetChangedAt()).Sub(d.From).Abs() < Wait
	if again := d.To.Add(Wait); !until.IsZero() && leftWithNode && again.After(until) {
		return again
	}
	return until
}
