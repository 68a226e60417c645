package history

import (
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// This file applies [rest.Node.ArchiveEnd] to the periods of queries, in which a zero end means now.

// limitEntries returns the end of the period for a list of entries.
func (s *Service) limitEntries(c *rest.Call, until time.Time) time.Time {
	end, isCutOff := s.node.ArchiveEnd(c)
	if isCutOff && (until.IsZero() || until.After(end)) {
		return end
	}
	return until
}

// limitReport shortens the period of a report to the intervals that have ended. Unlike a list, a report
// cannot have an empty period, and its cursor may carry the period of the first page.
func (s *Service) limitReport(c *rest.Call, kind string, q *wire.ReportQuery) error {
	end, isCutOff := s.node.ArchiveEnd(c)
	if !isCutOff {
		return nil
	}
	end = end.Truncate(intervalOf(kind, q))
	if q.Cursor != "" || !q.Since.Before(end) {
		return problem.New(wire.CodeUnavailable, "this node is cut off, and shows only a report's first page, up to %s; "+
			"use another node, or ask for an earlier period", end.Format(time.RFC3339))
	}
	if q.Until.IsZero() || q.Until.After(end) {
		q.Until = end
	}
	return nil
}

// intervalOf returns the length of the intervals that a report sums up, or 0 if it lists entries.
func intervalOf(kind string, q *wire.ReportQuery) time.Duration {
	switch {
	case kind == "proxies" || kind == "availability" || kind == "metrics" && q.Interval == "day":
		return 24 * time.Hour
	case kind != "metrics":
		return 0
	case q.Interval == "hour":
		return time.Hour
	}
	return time.Minute
}
