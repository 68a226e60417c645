package sources

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// An empty result proves nothing: Consul also reports no instances without read permission, or
// after losing its disk. Fewer or different endpoints apply immediately, unless most of the source
// disappears at once. Explicit exclusions always apply and are not losses; see retain.go.

const (
	// A source that loses more than half of its endpoints within lossWindow is not believed, if these are minLost or more, of two
	// services or more.
	lossWindow = time.Minute
	minLost    = 10
	// reusedAfter is how long the last endpoints stay where others soon get their addresses.
	reusedAfter = 10 * time.Minute
	forever     = time.Duration(-1)
)

// keepLast returns how long a service keeps its last endpoints.
func keepLast(spec *fsmpb.SourceSpec, service *fsmpb.SourceService) time.Duration {
	text := service.GetKeepLast()
	if text == "" {
		text = spec.GetKeepLast()
	}
	switch d, err := time.ParseDuration(text); {
	case text == "none":
		return 0
	case err == nil:
		return d
	case text == "" && (spec.GetKind() == "kubernetes" || spec.GetKind() == "nomad"):
		return reusedAfter
	}
	return forever
}

// claim summarizes a source's result for one service.
type claim struct {
	service string
	// had is the number of stored endpoints from this source, not counting the excluded ones, which are
	// removed in any case. has is the number that the source reports now.
	had, excluded, has int
	// others means that the service also has endpoints from elsewhere.
	others bool
	keep   time.Duration
	// before is the service's stored status, or nil.
	before *fsmpb.SourceServiceStatus
	// failed is why the source has no result for the service.
	failed string
	// note is added to the status.
	note string
}

func (c claim) lost() int { return max(0, c.had-c.has) }

func (c claim) held() bool { return c.before.GetState() == fsmpb.SourceServiceStatus_HELD }

// retainedSince returns when the service began to retain endpoints, or now if it has not.
func (c claim) retainedSince(now time.Time) time.Time {
	if c.held() || c.before.GetState() == fsmpb.SourceServiceStatus_EMPTY {
		return time.Unix(0, c.before.GetSince())
	}
	return now
}

// verdict says what to do with a claim.
type verdict struct {
	claim claim
	// believed: the service gets the endpoints that the source names. Otherwise it keeps its own, and gets those that come.
	believed bool
	// surely: somebody has said that it is true, or the service has kept its endpoints long enough.
	surely bool
	// status is nil if there is nothing to say about the service.
	status *fsmpb.SourceServiceStatus
}

// judge decides what to believe. It has no clock, and keeps only how many endpoints there were lately.
type judge struct {
	before []had                // in the order of time
	shrunk map[string]time.Time // the services that have lost some, and when
	// reported is the number of endpoints in each service's last result.
	reported map[string]int
}

// had is how many endpoints services had from the source until a time.
type had struct {
	until time.Time
	n     int
}

// decide returns a verdict for each claim, in order. The claims must include every service that
// retains endpoints. total is the number of stored endpoints from the source. Losses that were held
// before the time released are accepted.
//
// Neither time nor unrelated changes end a hold, only a release, keep_last or a recovery: the source
// gains endpoints, and every held service has at least half of its endpoints again.
func (j *judge) decide(now time.Time, total int, released time.Time, claims []claim) []verdict {
	verdicts := make([]verdict, len(claims))
	left, excluded, shrunk := total, 0, map[string]bool{}
	var fewer []int // claims whose fate depends on the source as a whole
	gained, collapsed := false, false
	for i, c := range claims {
		v, undecided := decideAlone(now, released, c)
		if verdicts[i] = v; undecided {
			fewer = append(fewer, i)
		}
		excluded += c.excluded
		gained = gained || c.has > j.reported[c.service]
		collapsed = collapsed || c.held() && !v.believed && 2*c.has < c.had
		switch {
		case c.failed != "" || v.surely:
		case c.lost() == 0:
			left += c.has - c.had
		case now.Sub(c.retainedSince(now)) < lossWindow:
			left -= c.lost()
			shrunk[c.service] = true
		}
	}
	suspicious := j.isSuspicious(now, total, left, excluded, shrunk)
	for _, i := range fewer {
		c := claims[i]
		if verdicts[i].believed = !suspicious && (!c.held() || gained && !collapsed); !verdicts[i].believed {
			verdicts[i].status = heldStatus(c, now)
		}
	}
	for i, v := range verdicts {
		if v.status == nil && v.claim.note != "" {
			verdicts[i].status = status(v.claim, fsmpb.SourceServiceStatus_FOLLOWING, "", now)
		}
	}
	return verdicts
}

// decideAlone returns the verdict for a claim, unless that depends on the other services.
func decideAlone(now, released time.Time, c claim) (v verdict, undecided bool) {
	v.claim = c
	switch since := c.retainedSince(now); {
	case c.failed != "" && c.held() && c.had > 0: // the state remembers the hold
		v.status = status(c, fsmpb.SourceServiceStatus_HELD, c.failed, now)
	case c.failed != "":
		v.status = status(c, fsmpb.SourceServiceStatus_FAILING, c.failed, now)
	case c.lost() == 0:
		v.believed = true
	case since.Before(released), c.keep != forever && now.Sub(since) >= c.keep:
		v.believed, v.surely = true, true
	case c.has > 0:
		return v, true
	case c.others: // otherwise a reserve would never take over
		v.believed = true
	case c.held():
		v.status = heldStatus(c, now)
	default:
		v.status = status(c, fsmpb.SourceServiceStatus_EMPTY, fmt.Sprintf("the source has none left; the last %d stay", c.had), now)
	}
	if v.believed && c.has == 0 && !c.others {
		v.status = status(c, fsmpb.SourceServiceStatus_EMPTY, "the source has none", now)
	}
	return v, false
}

func heldStatus(c claim, now time.Time) *fsmpb.SourceServiceStatus {
	detail := fmt.Sprintf("the source has %d of %d left, and has lost more than half of all its endpoints", c.has, c.had)
	return status(c, fsmpb.SourceServiceStatus_HELD, detail, now)
}

// isSuspicious reports whether a source with left endpoints has lost too many within lossWindow.
// Both total and left include the excluded ones.
func (j *judge) isSuspicious(now time.Time, total, left, excluded int, shrunk map[string]bool) bool {
	most := total
	for _, h := range j.before {
		if now.Sub(h.until) < lossWindow {
			most = max(most, h.n)
		}
	}
	for service, at := range j.shrunk {
		if now.Sub(at) < lossWindow {
			shrunk[service] = true
		}
	}
	return most-left >= minLost && 2*(left-excluded) < most-excluded && len(shrunk) > 1
}

// applied records that verdicts have taken effect. total is the number of endpoints before that.
func (j *judge) applied(now time.Time, total int, verdicts []verdict) {
	if j.reported == nil {
		j.reported, j.shrunk = map[string]int{}, map[string]time.Time{}
	}
	j.before = slices.DeleteFunc(append(j.before, had{now, total}), func(h had) bool { return now.Sub(h.until) >= lossWindow })
	excluded, reset := 0, false
	for _, v := range verdicts {
		excluded, reset = excluded+v.claim.excluded, reset || v.surely
		if v.claim.failed == "" {
			j.reported[v.claim.service] = v.claim.has
		}
		if v.believed && v.claim.lost() > 0 {
			j.shrunk[v.claim.service] = now
		}
	}
	for i := range j.before {
		j.before[i].n -= excluded
	}
	if reset { // later losses are compared with what is left now
		j.before = nil
		clear(j.shrunk)
	}
	maps.DeleteFunc(j.shrunk, func(_ string, at time.Time) bool { return now.Sub(at) >= lossWindow })
}

// status returns what to say about a service. The time is that at which its state began.
func status(c claim, state fsmpb.SourceServiceStatus_State, detail string, now time.Time) *fsmpb.SourceServiceStatus {
	since := now.UnixNano()
	if c.before.GetState() == state {
		since = c.before.GetSince()
	}
	if detail != "" && c.note != "" {
		detail += "; "
	}
	detail += c.note
	return &fsmpb.SourceServiceStatus{Name: c.service, State: state, Detail: detail, Since: since}
}

// nextLook returns when a service that keeps endpoints may lose them; zero: never by itself.
func nextLook(spec *fsmpb.SourceSpec, all []*fsmpb.SourceServiceStatus, stored map[string][]registry.Endpoint) (next time.Time) {
	for _, s := range all {
		keep := keepLast(spec, fsm.Follows(spec, s.GetName()))
		if keep == forever || len(stored[s.GetName()]) == 0 || s.GetState() != fsmpb.SourceServiceStatus_EMPTY && s.GetState() != fsmpb.SourceServiceStatus_HELD {
			continue
		}
		if at := time.Unix(0, s.GetSince()).Add(keep); next.IsZero() || at.Before(next) {
			next = at
		}
	}
	return next
}
