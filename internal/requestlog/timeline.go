package requestlog

import (
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// timeline returns the counts up to a slot, newest first, or nil for slot 0.
func (c *count) timeline(slot int64) []uint32 {
	if slot < slots {
		return nil
	}
	out := make([]uint32, slots)
	for n := max(slot, c.newest) - slots + 1; n <= min(slot, c.newest); n++ {
		out[slot-n] = c.slots[n%slots]
	}
	return out
}

// Trend is what the log adds to a [traffic.Trend].
type Trend struct {
	// Timeline has the errors that the route statistics lack.
	traffic.Timeline
	// Refused counts the window's 4xx responses that the configuration asks for.
	Refused float64
	// Rejected counts the other 4xx responses in the newest two slots.
	Rejected float64
	// Interrupted counts the window's uploads that a body limit ended on their way to a backend, and
	// JustInterrupted those in the newest two slots.
	Interrupted, JustInterrupted float64
	// Recent is the most frequent error in the newest two slots.
	Recent Outcome
}

// Unreachable reports whether the proxy could not use a backend, which no request's content can cause.
func (o *Outcome) Unreachable() bool {
	return o.Cause == wire.CauseConnectFailed || o.Cause == wire.CauseNoHealthyBackend || o.Cause == wire.CauseBackendCertificate
}

// Trend sums those routes of a site that have one of the distinct names, or all if there are none.
func (s *Summary) Trend(site string, names ...string) (out Trend) {
	scale, recent := 1., map[[2]string]float64{}
	if s.Reporting > 0 {
		scale = float64(s.Connected) / float64(s.Reporting)
	}
	var counts []*trafficpb.RequestCount
	if len(names) == 0 {
		counts = s.bySite[site]
	}
	for _, name := range names {
		counts = append(counts, s.routes[countKey{site: site, route: name}]...)
	}
	for _, c := range counts {
		e, key := effect(c.Effect), [2]string{c.Cause, c.Reason}
		if e.has(isIntended | isClientError) {
			out.Refused += scale * c.Count
		} else if e.has(isClientError) && len(c.Timeline) >= 2 {
			out.Rejected += scale * float64(c.Timeline[0]+c.Timeline[1])
		}
		if e.has(isInterrupted) && len(c.Timeline) >= 2 {
			out.Interrupted += scale * c.Count
			out.JustInterrupted += scale * float64(c.Timeline[0]+c.Timeline[1])
		}
		for i := 0; e.has(isError) && i < min(len(c.Timeline), len(out.Timeline)); i++ {
			n := scale * float64(c.Timeline[i])
			if e.has(addsRequest) {
				out.Timeline[i].Errors += n
			} else if e.has(addsFailure) {
				out.Timeline[i].Masked += n
			}
			if i < 2 {
				recent[key] += n
				out.Recent.keepMoreFrequent(Outcome{c.Cause, c.Reason, recent[key]})
			}
		}
	}
	return out
}

// LastJWTFailures returns when some routes of a site last lacked the keys for a JWT, and when they last
// found one invalid, in nanoseconds since the Unix epoch.
func (s *Summary) LastJWTFailures(site string, names []string) (noKeys, invalid int64) {
	for _, name := range names {
		for _, c := range s.routes[countKey{site: site, route: name}] {
			switch c.Reason {
			case ReasonNoKeys:
				noKeys = max(noKeys, c.LastAt)
			case reasonInvalidJWT:
				invalid = max(invalid, c.LastAt)
			}
		}
	}
	return noKeys, invalid
}
