package xds

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/internal/yield"
)

// heartbeats wakes streams when their heartbeats are due. Streams with the same content are due at
// the same time, so one timer serves all of them.
type heartbeats struct {
	mu    sync.Mutex
	due   map[int64]map[*stream]struct{} // by time
	dueAt map[*stream]int64
	next  int64         // when run wakes up
	moved chan struct{} // capacity 1
}

func newHeartbeats() *heartbeats {
	return &heartbeats{
		due: map[int64]map[*stream]struct{}{}, dueAt: map[*stream]int64{},
		next: math.MaxInt64, moved: make(chan struct{}, 1),
	}
}

// schedule sets when a stream is woken, in nanoseconds since the Unix epoch; 0 for never.
func (h *heartbeats) schedule(st *stream, at int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if was, ok := h.dueAt[st]; ok {
		delete(h.dueAt, st)
		delete(h.due[was], st)
		if len(h.due[was]) == 0 {
			delete(h.due, was)
		}
	}
	if at == 0 {
		return
	}
	h.dueAt[st] = at
	if h.due[at] == nil {
		h.due[at] = map[*stream]struct{}{}
	}
	h.due[at][st] = struct{}{}
	if at < h.next {
		h.next = at
		select {
		case h.moved <- struct{}{}:
		default:
		}
	}
}

func (h *heartbeats) run(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		streams, wait := h.take(time.Now())
		sendHeartbeats(streams)
		if len(streams) > 0 {
			continue
		}
		timer.Reset(wait)
		select {
		case <-ctx.Done():
			return
		case <-h.moved:
		case <-timer.C:
		}
	}
}

// maxHeartbeatYield is how long a round of heartbeats gives way to other work. Unlike a late push, a
// late heartbeat lets resources expire.
const maxHeartbeatYield = 200 * time.Millisecond

func sendHeartbeats(streams []*stream) {
	var pacer yield.Pacer
	defer pacer.Close()
	began := time.Now()
	for _, st := range streams {
		if time.Since(began) < maxHeartbeatYield {
			pacer.Step()
		}
		st.wakeForHeartbeat()
	}
}

// maxHeartbeatWait bounds how long heartbeats can be late after the clock was set back.
const maxHeartbeatWait = time.Second

// take returns the streams that are due, or how long to wait for the next ones.
func (h *heartbeats) take(now time.Time) ([]*stream, time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []*stream
	h.next = math.MaxInt64
	for at, streams := range h.due {
		if at > now.UnixNano() {
			h.next = min(h.next, at)
			continue
		}
		for st := range streams {
			out = append(out, st)
			delete(h.dueAt, st)
		}
		delete(h.due, at)
	}
	if h.next == math.MaxInt64 {
		return out, time.Hour
	}
	return out, min(time.Duration(h.next-now.UnixNano()), maxHeartbeatWait)
}

// wakeForHeartbeat is called when the stream's heartbeat is due.
func (st *stream) wakeForHeartbeat() {
	st.mu.Lock()
	st.heartbeatAt = 0
	st.mu.Unlock()
	st.pump(false)
}

// scheduleHeartbeat sets when the stream is woken; st.mu is held.
func (st *stream) scheduleHeartbeat(at int64) {
	if at != st.heartbeatAt {
		st.heartbeatAt = at
		st.server.heartbeats.schedule(st, at)
	}
}
