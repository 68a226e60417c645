package cluster

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// maxReadingAge is how long the reading of a silent server's clock counts. A new leader can thus
// consult the clock of the leader that it replaces.
const maxReadingAge = time.Minute

// clockReading is a wall clock's value at an instant of this node's monotonic clock. Because the
// monotonic clock never jumps, a reading also reveals a later jump of this node's own wall clock.
type clockReading struct {
	wall  int64 // nanoseconds since the Unix epoch
	taken time.Time
}

// offset returns how far the clock that was read is ahead of now.
func (r clockReading) offset(now time.Time) time.Duration {
	return time.Duration(r.wall-now.UnixNano()) + time.Since(r.taken)
}

// clockReadings holds the latest reading of every other server's clock.
type clockReadings struct {
	mu       sync.Mutex
	byServer map[string]clockReading
}

func (c *clockReadings) record(serverID string, wall int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byServer == nil {
		c.byServer = map[string]clockReading{}
	}
	c.byServer[serverID] = clockReading{wall: wall, taken: time.Now()}
}

// recent returns the other servers' clocks relative to now, ordered by server id.
func (c *clockReadings) recent(now time.Time) []serverClock {
	c.mu.Lock()
	defer c.mu.Unlock()
	var clocks []serverClock
	for id, reading := range c.byServer {
		if time.Since(reading.taken) > maxReadingAge {
			delete(c.byServer, id)
			continue
		}
		clocks = append(clocks, serverClock{serverID: id, offset: reading.offset(now)})
	}
	slices.SortFunc(clocks, func(a, b serverClock) int { return cmp.Compare(a.serverID, b.serverID) })
	return clocks
}

// serverClock is how far a server's clock is ahead of this node's.
type serverClock struct {
	serverID string
	offset   time.Duration
}

// agrees reports whether two clocks differ by at most tolerance.
func (c serverClock) agrees(other serverClock, tolerance time.Duration) bool {
	return (c.offset - other.offset).Abs() <= tolerance
}

// bestSupported returns the clocks that agree with the most others, in their given order. disputed
// is true if those clocks do not agree among themselves, as with two clocks that differ: then nothing
// tells which one is wrong.
func bestSupported(clocks []serverClock, tolerance time.Duration) (best []serverClock, disputed bool) {
	most := 0
	for _, clock := range clocks {
		switch support := len(agreeingWith(clock, clocks, tolerance)); {
		case support > most:
			most = support
			best = []serverClock{clock}
		case support == most:
			best = append(best, clock)
		}
	}
	disputed = len(agreeingWith(best[0], best, tolerance)) < len(best)
	return best, disputed
}

// agreeingWith returns the clocks that are within tolerance of the given one.
func agreeingWith(clock serverClock, clocks []serverClock, tolerance time.Duration) []serverClock {
	var agreeing []serverClock
	for _, other := range clocks {
		if clock.agrees(other, tolerance) {
			agreeing = append(agreeing, other)
		}
	}
	return agreeing
}

// timeEvidence is what a leader knows about the time.
type timeEvidence struct {
	// clocks begins with the leader's own clock, whose offset is 0.
	clocks []serverClock
	// logAhead is how far the log time is ahead of the leader's clock. It is normally negative.
	logAhead time.Duration
	// steady is true if the leader has stamped an entry before, and its clock has not jumped since.
	steady bool
	// canRewind is true if the feature level allows a rewind.
	canRewind bool
	tolerance time.Duration
}

// timeAction is what a leader must do before it may stamp entries.
type timeAction int

const (
	// timeOK: nothing.
	timeOK timeAction = iota
	// timeHandOver: another node's clock is more credible, so that node should lead.
	timeHandOver
	// timeRewind: the log time is in the future, and at least two clocks confirm that.
	timeRewind
	// timeAskOperator: the leader's clock is behind the log time, and cannot rewind it automatically.
	timeAskOperator
)

// timeVerdict is the result of judging a timeEvidence.
type timeVerdict struct {
	action timeAction
	// reference is the most credible clock.
	reference serverClock
	logAhead  time.Duration
}

// judge decides whether the leader's clock may stamp entries.
func (e timeEvidence) judge() timeVerdict {
	own := e.clocks[0]
	best, disputed := bestSupported(e.clocks, e.tolerance)
	verdict := timeVerdict{reference: best[0], logAhead: e.logAhead}
	if disputed {
		verdict.reference = e.settleDispute(best)
	}
	confirmed := !disputed && len(e.clocks) > 1
	switch {
	case !own.agrees(verdict.reference, e.tolerance):
		verdict.action = timeHandOver
	case e.logAhead <= e.tolerance:
		verdict.action = timeOK
	case confirmed && e.canRewind:
		verdict.action = timeRewind
	default:
		verdict.action = timeAskOperator
	}
	return verdict
}

// settleDispute chooses among clocks that have equal support. A clock that is behind the log time
// cannot stamp entries. Of the others, a steady leader's clock wins, and otherwise the earliest: if
// that one is wrong, the log time only lags, which ends as soon as the clock is corrected.
func (e timeEvidence) settleDispute(candidates []serverClock) serverClock {
	own := e.clocks[0]
	usable := slices.DeleteFunc(slices.Clone(candidates), func(c serverClock) bool {
		return e.logAhead-c.offset > e.tolerance
	})
	switch {
	case len(usable) == 0:
		return candidates[0]
	case e.steady && usable[0] == own:
		return own
	}
	return slices.MinFunc(usable, func(a, b serverClock) int { return cmp.Compare(a.offset, b.offset) })
}
