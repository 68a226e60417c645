package sitelist

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// A failed request proves little, because strangers can cause one at will. So it only makes its rule a
// suspect, and probes decide. Nothing that rolls back reads their results.

const (
	// batchInterval is the shortest time between two batches of a fleet's probes.
	batchInterval = 15 * time.Second
	// recheckInterval is the time between the probes of a rule that is down.
	recheckInterval = 30 * time.Second
	// confirmations is the number of probes that must agree.
	confirmations = 2
	// minUnanswered is the number of requests without a response from which a probe's timeout is a failure.
	minUnanswered = 3
	// writeHeadStart is how long probes wait for the delivery of a revision.
	writeHeadStart = 10 * time.Second
)

const unverifiable = "its last request failed, and no proxy could probe the backend"

type suspect struct {
	*trafficpb.Suspect

	routes []*wire.SiteRule
	// unreachable is set if a proxy could not use the backend, so that any response shows a repair.
	unreachable bool
}

func isDown(s *trafficpb.Suspect) bool { return s.Failures >= confirmations }

func isUnverifiable(s *trafficpb.Suspect) bool {
	return s.Inconclusive >= confirmations && s.ServerError
}

// mayBeSlow reports whether a slow page and an impatient visitor explain a suspect. Further probes would
// only time out too, so they wait for more failed requests.
func mayBeSlow(s *trafficpb.Suspect) bool {
	visitorsFail := s.ServerError || s.Unanswered >= minUnanswered
	return s.Slow && !visitorsFail && !isDown(s)
}

func describeSlow(s *trafficpb.Suspect) string { return "a visitor got no response, and " + s.Cause }

// updateSuspects returns the suspects of a site after its latest requests.
func (l *Live) updateSuspects(site *explain.Site, before []*suspect) (after []*suspect) {
	last := l.Routes.LastReports(site.Statistics)
	hasFailures := l.isRecent(max(last.Error, last.Unanswered)) || l.Log.Sites[site.Host] != nil
	if site.Maintenance || !hasFailures && len(before) == 0 {
		return nil
	}
	known := make(map[string]*suspect, len(before))
	for _, s := range before {
		known[s.Rule] = s
	}
	for _, r := range rulesOf(site) {
		if s := l.updateSuspect(site, r, known[r.key]); s != nil {
			after = append(after, s)
		}
	}
	return after
}

// updateSuspect takes and returns nil for a rule that is no suspect.
func (l *Live) updateSuspect(site *explain.Site, r *rule, s *suspect) *suspect {
	t := l.trend(site, r.statistics, r.names...)
	if t.Latest.Successes > 0 {
		return nil
	}
	last := l.Routes.LastReports(r.statistics)
	// The statistics miss the requests before a proxy's first report, and the errors of filters. Without
	// statistics, successes are invisible, so the application's own errors mean nothing.
	counted := l.Routes.Reporting > 0 && len(r.statistics) > 0
	if t.log.Recent.Count > 0 && (counted || t.log.Recent.Unreachable()) {
		last.Error = max(last.Error, l.slotStart(1).UnixNano())
	}
	if s == nil || last.Success > cmp.Or(s.Since, s.FailedAt) {
		s = &suspect{Suspect: &trafficpb.Suspect{Site: site.Host, Rule: r.key}}
	}
	// Within one report, the order is unknown, so the failure may have been last.
	if failed := max(last.Error, last.Unanswered); failed >= last.Success && failed > s.FailedAt {
		s.Since = cmp.Or(s.Since, l.Now.UnixNano())
		s.ServerError = s.ServerError || last.Error >= last.Success && last.Error > s.FailedAt
		if last.Unanswered > s.FailedAt {
			// The window misses earlier requests, and a report may have several.
			inWindow := l.Routes.Responses(r.statistics).Unanswered - t.log.Interrupted
			s.Unanswered = uint32(max(float64(s.Unanswered+1), math.Round(inWindow)))
		}
		s.FailedAt = failed
	}
	lasting := isDown(s.Suspect) || mayBeSlow(s.Suspect)
	if !lasting && !l.isRecent(s.FailedAt) {
		return nil
	}
	s.routes = r.routes
	s.unreachable = s.unreachable || t.log.Recent.Unreachable()
	return s
}

func (l *Live) isRecent(at int64) bool { return l.Now.UnixNano()-at < int64(traffic.MaxWindow) }

// dueAt returns the earliest time of the next probe.
func (s *suspect) dueAt() int64 {
	if isDown(s.Suspect) {
		return s.ProbedAt + int64(recheckInterval)
	}
	return s.ProbedAt + int64(batchInterval)
}

// turn orders the suspects if a batch cannot take them all. Those that need one more failure come first.
func (s *suspect) turn() int64 {
	if s.Failures == confirmations-1 && s.Inconclusive == 0 {
		return 0
	}
	return max(s.dueAt(), s.Since)
}

// acquit ends the suspicion until another request fails.
func (s *suspect) acquit() {
	s.Suspect = &trafficpb.Suspect{Site: s.Site, Rule: s.Rule, FailedAt: s.ProbedAt, ProbedAt: s.ProbedAt}
	s.unreachable = false
}

// NextBatch returns the rules to probe now, most urgent first. Call it after Update. If there are any, no
// others follow until Record has their results.
func (j *Judge) NextBatch(l *Live) (targets []preflight.Target) {
	if len(j.suspects) == 0 || j.batch != nil || l.Now.Sub(j.probedAt) < batchInterval {
		return nil
	}
	if l.RollingOut {
		// The wait is limited, so that a long rollout or a series of writes cannot hide an outage.
		j.yieldingSince = cmp.Or(j.yieldingSince, l.Now)
		if l.Now.Sub(j.yieldingSince) < writeHeadStart {
			return nil
		}
	}
	for _, suspects := range j.suspects {
		for _, s := range suspects {
			undecided := s.Since != 0 && !mayBeSlow(s.Suspect)
			if undecided && s.dueAt() <= l.Now.UnixNano() {
				j.batch = append(j.batch, s)
			}
		}
	}
	slices.SortFunc(j.batch, func(a, b *suspect) int { return cmp.Compare(a.turn(), b.turn()) })
	for _, s := range j.batch {
		targets = append(targets, preflight.Target{Site: s.Site, Routes: s.routes})
	}
	if len(targets) > 0 {
		j.probedAt = l.Now
	}
	return targets
}

// Record takes in the results of the leading targets of the last batch. The others remain due.
func (j *Judge) Record(results []preflight.TargetResult) {
	for i, result := range results {
		s := j.batch[i]
		s.ProbedAt = j.probedAt.UnixNano()
		s.Slow = result.TimedOut
		j.RecordBackends(EncodeProbed(result.Backends, j.probedAt))
		switch c := result.Condition; {
		case mayBeSlow(s.Suspect):
			s.Cause = result.Detail
		case c == preflight.Inconclusive:
			s.Inconclusive++
		case c == preflight.Unresponsive, c == preflight.Erring && s.ServerError:
			s.Failures++
			s.Inconclusive = 0
			s.Cause = result.Detail
			j.alarms.noteProbe(s.Site, s.Rule, false)
		case c == preflight.Responding:
			// Otherwise, the probe has never shown the errors that visitors get.
			if s.Failures > 0 || s.unreachable {
				j.noteRepair(s)
			}
			s.acquit()
		case !isDown(s.Suspect):
			s.acquit()
		}
	}
	j.batch = nil
}
