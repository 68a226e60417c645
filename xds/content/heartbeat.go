package content

import "time"

// MinHeartbeat is the shortest time between heartbeats. Resources with a time to live below twice
// this value expire in between.
const MinHeartbeat = 50 * time.Millisecond

// HeartbeatEvery is the time between heartbeats: half of the shortest time to live. Resources that
// live longer are only in every second, third, ... heartbeat.
func (c *Content) HeartbeatEvery() int64 { return int64(max(c.TTL/2, MinHeartbeat)) }

// HeartbeatKey decides the bytes of a heartbeat, together with the content.
type HeartbeatKey struct {
	Protocol Protocol
	Sub      *Subscription
	// Heartbeats are due at multiples of HeartbeatEvery since the Unix epoch, and numbered accordingly.
	// So all streams with a content are due at the same time, and share the bytes. One heartbeat stands
	// for all numbers above `after`, up to `through`.
	After, Through int64
	Bodies         bool
}

// Heartbeat returns the heartbeat of a content. Its body is nil if no resource is due.
func (e *Encoder) Heartbeat(c *Content, key HeartbeatKey) *Frame {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f, ok := c.heartbeats[key]; ok {
		return f
	}
	f := &Frame{
		Protocol: key.Protocol, To: c, Heartbeat: true, ttl: true,
		diff: diff{changed: c.heartbeatOf(key)},
		// Without a body, a virtual host would count as deleted. In the state of the world, Envoy drops
		// resources without a body, and would take clusters and listeners for deleted.
		NoBodies: key.Protocol == Delta && !key.Bodies && !c.Kind.OnDemand,
	}
	switch {
	case len(f.diff.changed) == 0:
	case key.Protocol == Delta:
		f.Body = e.encodeDelta(f)
		e.Encoded()
	case c.Kind.SentWhole:
		f.Body = e.encodeWhole(c, true)
	default:
		f.Body = e.encodeState(c, f.diff.changed, nil, true)
		e.Encoded()
	}
	f.finish()
	if !c.unshared() {
		if c.heartbeats == nil || len(c.heartbeats) >= maxHeartbeats {
			c.heartbeats = map[HeartbeatKey]*Frame{}
		}
		c.heartbeats[key] = f
	}
	return f
}

// maxHeartbeats bounds the heartbeats that a content caches.
const maxHeartbeats = 8

// heartbeatOf returns the items that a heartbeat renews.
func (c *Content) heartbeatOf(key HeartbeatKey) []*Item {
	var out []*Item
	for _, i := range c.items {
		renewed := i.ttl > 0 && !i.probe
		if !renewed || !i.Accepted() || !key.Sub.Wildcard && !c.Kind.OnDemand && !key.Sub.Has(i.Name) {
			continue
		}
		if n := max(int64(i.ttl/c.TTL), 1); key.Through/n > key.After/n {
			out = append(out, i)
		}
	}
	return out
}
