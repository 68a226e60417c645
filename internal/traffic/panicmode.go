package traffic

import "time"

// panicMode is what one proxy's requests show about a cluster without healthy hosts. Envoy then uses
// all hosts, so the requests succeed if only the health check is wrong.
type panicMode struct {
	// at is the arrival of the last report with such requests, in nanoseconds since the Unix epoch, or 0.
	at int64
	// succeeded is set if most of that report's requests did.
	succeeded bool
	// active is set if there has been no healthy host since before the latest report. Otherwise, its
	// successes may be from the time before the hosts failed.
	active bool
}

// panicModeAt returns the state after the latest report, which arrived at the given time.
func (x *series) panicModeAt(arrival time.Time) panicMode {
	if !x.hosts.anyUnhealthy() || x.hosts.healthy > 0 {
		return panicMode{}
	}
	next := x.panicMode
	successes := float64(x.successes())
	failures := x.sum(Responses5xx) + x.unanswered()
	if next.active && successes+failures > 0 {
		next.at = arrival.UnixNano()
		next.succeeded = successes > failures
	}
	next.active = true
	return next
}
