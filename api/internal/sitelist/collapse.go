package sitelist

import (
	"cmp"
	"time"

	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// In a collapse, a rule's successes turn into errors. A scanner adds errors but removes no successes,
// and the end of a peak removes successes but adds no errors, so both changes must be of a similar size.

const (
	// minEarlierSuccesses is the number of successes from which their rate is known. More make it
	// more exact, up to ampleSuccesses.
	minEarlierSuccesses, ampleSuccesses = 30 - half, 90 - half
	// Traffic that has lasted less than steadyTime looks quieter than it is, because it fills its few
	// slots only in part.
	steadyTime = 3 * traffic.MinWindow
	// Below quietRate successes per second, even such traffic is quiet.
	quietRate = .45
	// A collapse is suspected, confirmed and over at these shares of the earlier rate of successes.
	suspectedShare, collapsedShare, recoveredShare = 2. / 3, 1. / 3, 1. / 2
	// The new errors must number between these multiples of the missing successes.
	minErrorRatio, maxErrorRatio = .5, 4
	// confirmationTime follows the ten seconds that a suspicion takes, so that a restart is no collapse.
	confirmationTime = 20 * time.Second
)

// course has a rule's requests over time.
type course struct {
	counted, logged traffic.Timeline
	// The statistics end at reported, and the log at now.
	reported, now time.Time
}

// between returns the successes and errors in a period.
func (c *course) between(from, to time.Time) (successes, errors float64) {
	sum := c.counted.Between(from, to, c.reported, c.now)
	sum.Add(c.logged.Between(from, to, c.now, c.now))
	return sum.Net()
}

func (c *course) last(d time.Duration) (successes, errors float64) {
	return c.between(c.reported.Add(-d), c.reported)
}

// currentRates returns the successes and errors per second.
func (c *course) currentRates(x *trafficpb.Incident) (successes, errors float64) {
	period := traffic.MinWindow
	if x.Steady || x.SuccessRate < quietRate {
		// A pause of the visitors can be chance, unless it should have had about thirty successes.
		period = max(period, time.Duration(minEarlierSuccesses/x.SuccessRate*float64(time.Second)))
	}
	successes, errors = c.last(period)
	return successes / period.Seconds(), errors / period.Seconds()
}

// hasFallenTo reports whether errors have replaced all but a share of the earlier successes.
func (c *course) hasFallenTo(share float64, x *trafficpb.Incident) bool {
	if x.SuccessRate == 0 {
		return false
	}
	successes, errors := c.currentRates(x)
	missing := x.SuccessRate - successes
	added := errors - x.ErrorRate
	similar := added >= minErrorRatio*missing && added <= maxErrorRatio*missing
	return successes < share*x.SuccessRate && similar
}

// ratesBefore returns the rates and the successes in the shortest period with ample successes, or zeros.
// A longer one could include a past peak. Slots are weighted by their successes, because the first and
// the last may lie mostly outside of the time in which the rule worked.
func (c *course) ratesBefore(end time.Time) (successRate, errorRate, total float64) {
	for range len(c.counted) {
		start := end.Add(-traffic.MinWindow)
		successes, errors := c.between(start, end)
		weight := successes / traffic.MinWindow.Seconds()
		successRate += weight * successes
		errorRate += weight * errors
		total += successes
		if total >= ampleSuccesses {
			break
		}
		end = start
	}
	if total < minEarlierSuccesses {
		return 0, 0, 0
	}
	return successRate / total, errorRate / total, total
}

// setBaseline keeps the rates before a time in x. For steady traffic, it allows for random arrivals.
func (c *course) setBaseline(x *trafficpb.Incident, end time.Time) {
	var successes float64
	x.SuccessRate, x.ErrorRate, successes = c.ratesBefore(end)
	x.Steady = successes > x.SuccessRate*steadyTime.Seconds()
	if x.Steady { // the weights favour lucky slots, which on average adds one success to each slot
		x.SuccessRate -= 1 / traffic.MinWindow.Seconds()
	}
}

// suspect looks for earlier rates from which the current ones have fallen, and keeps them in x.
func (c *course) suspect(x *trafficpb.Incident) bool {
	// The newest complete slot comes last, because the errors may have begun in it.
	for _, skipped := range []time.Duration{traffic.MinWindow, 2 * traffic.MinWindow, 0} {
		c.setBaseline(x, c.reported.Truncate(traffic.MinWindow).Add(-skipped))
		if c.hasFallenTo(suspectedShare, x) {
			x.Since = c.now.UnixNano()
			return true
		}
	}
	return false
}

func (l *Live) hasCollapsed(x *trafficpb.Incident, site *explain.Site, r *rule) bool {
	if len(r.statistics) == 0 {
		return false
	}
	if l.Routes.Reporting == 0 {
		return x.SuccessRate > 0
	}
	counted := l.Routes.Trend(r.statistics)
	logged := l.Log.Trend(site.Host, r.names...)
	c := &course{counted: counted.Timeline, logged: logged.Timeline, reported: l.Now.Add(-l.Routes.Lag), now: l.Now}
	if l.Log.Reporting < l.Log.Connected { // an estimate must not cancel real successes
		for i := range c.logged {
			c.logged[i].Masked = 0
		}
	}
	erring := counted.Latest.Errors > 0 || logged.Timeline[0] != (traffic.Outcomes{})
	switch {
	case isConfirmed(x):
		return !l.hasRecovered(x, c, erring)
	case !c.hasFallenTo(suspectedShare, x):
		return c.suspect(x)
	case erring && l.age(x.Since) >= confirmationTime && c.hasFallenTo(collapsedShare, x):
		reason := l.qualifyRefusal(site, logged.Recent.Reason, logged.Recent)
		x.Cause = "requests that used to succeed now fail: " + cmp.Or(reason, "5xx responses")
	}
	return true
}

func (l *Live) hasRecovered(x *trafficpb.Incident, c *course, erring bool) bool {
	if rate, _ := c.currentRates(x); rate >= recoveredShare*x.SuccessRate {
		return true
	}
	successes, errors := c.last(traffic.MinWindow)
	if erring && !l.isOngoing(x.RepairedAt) { // the probe does not show the visitors' errors
		x.RepairedAt = 0
	}
	repaired := x.RepairedAt != 0 && !erring
	if successes < errors+half && !repaired {
		x.RecoveringSince = 0
		return false
	}
	x.RecoveringSince = cmp.Or(x.RecoveringSince, l.Now.UnixNano())
	return l.age(x.RecoveringSince) >= recoveryTime
}
