package session

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
)

// A rejected resource must not keep its neighbours from a proxy. Envoy usually stops at the first
// resource of a response that it cannot load, drops the rest, and does not say which one it was. So the
// session bisects the response until the proxy has accepted each resource, or has rejected it alone.
// Only those faults (fault.go) stay parked.

// Each response of a search takes time in proportion to the subscription. After searchBurst of them,
// the search continues with one per searchInterval.
const (
	searchBurst    = 1024
	searchInterval = 100 * time.Millisecond
)

// isolation keeps the rejected resources of one type apart from the others. It exists only from a
// rejection until the recovery.
type isolation struct {
	// faults are the standing rejections, newest first.
	faults []*fault
	// groups are withheld, and sent in this order. The first may be sent once ready is set.
	groups [][]string
	ready  bool
	// suspects were rejected before. When one is due, it is sent alone, after its neighbours.
	suspects []string
	// evicted are the listeners that the next response removes to free their addresses (whole.go).
	// That is tried once per proven content, and evictedFor is the last.
	evicted    []string
	evictedFor *content.Content
	// searching means that the faults may be incomplete, so there is no verdict yet.
	searching bool
	// bisected means that the proxy's errors have not named the resources.
	bisected bool
	// released counts the groups of this search, and releasedAt is the time of the last.
	released   int
	releasedAt time.Time
	// resends counts the faults that were sent again, so that they take turns.
	resends int

	// inherited is a rejection on an earlier stream, until the first ACK or NACK on this one.
	inherited *fsmpb.Rejection
	// reported is the last report, or nil if the next one must not be omitted. reportedSearch means
	// that it was made during a search.
	reported       *fsmpb.ProxyReport_Rejected
	reportedSearch bool
	// rejectedAt is the time of the last NACK, not counting those of faults that were only resent.
	rejectedAt time.Time
	// appliedAt is when the proxy last applied the valid part of a response that it NACKed.
	appliedAt time.Time
	// rest caches the part of the content against that may be sent.
	against, rest *content.Content
}

// isolationOf returns the isolation of a type, or nil.
func (s *Session) isolationOf(t *typeState) *isolation {
	if s.isolations == nil {
		return nil
	}
	return s.isolations[t]
}

// isolate returns the isolation of a type, and creates it if necessary.
func (s *Session) isolate(t *typeState) *isolation {
	if s.isolations == nil {
		s.isolations = map[*typeState]*isolation{}
		s.delivered = map[*typeState]*content.Content{}
	}
	if s.isolations[t] == nil {
		s.isolations[t] = &isolation{}
	}
	return s.isolations[t]
}

func (s *Session) endIsolation(t *typeState) {
	delete(s.isolations, t)
	delete(s.delivered, t)
	if len(s.isolations) == 0 {
		s.isolations, s.delivered = nil, nil
	}
}

func (s *Session) isSearching(t *typeState) bool {
	iso := s.isolationOf(t)
	return iso != nil && iso.searching
}

// isIndependent reports whether a proxy validates each resource of a kind on its own. Scopes and virtual
// hosts can conflict with each other.
func isIndependent(k *content.Kind) bool {
	return k.Known() && !k.OnDemand && k.URL != fsm.TypeScopedRoute
}

// isolateNACK processes a NACK, unless the response can only be parked as a whole.
func (s *Session) isolateNACK(t *typeState, done flight, detail string, now time.Time) (ok bool) {
	f := done.frame
	names, blamed := f.SentNames(), blamedIn(f, detail)
	whole := s.sendsWhole(t)
	if !isIndependent(t.kind) || blamed == nil && (whole || len(names) == 0) {
		return false
	}
	iso := s.isolate(t)
	s.inherit(t, iso, f)
	x := &rejection{version: f.Version, detail: detail, at: now, revision: t.sentRevision, backoff: minResend}
	repeated := len(content.Without(names, iso.rejectedNames())) == 0
	if repeated && t.rejected != nil {
		x.backoff = t.rejected.backoff
	}
	if !repeated || iso.searching {
		iso.rejectedAt = now
	}
	iso.evicted = s.addressHolders(t, done, blamed, detail)
	t.rejectSome(done, x)

	switch {
	case iso.evicted != nil:
		iso.faults = nil
		iso.searching = true
	case whole:
		iso.faults = nil
		iso.addFaults(f, blamed, detail)
		t.acceptOthers(done, blamed)
		if !repeated {
			iso.appliedAt = now
		}
		if !slices.ContainsFunc(blamed, func(name string) bool { return done.before.VersionOf(name) != "" }) {
			s.dropFaultsOfReplacedUses(done) // no older version stays in use
		}
	case blamed != nil:
		iso.addFaults(f, blamed, detail)
		// The proxy has applied the others, but will not claim them on its next stream without an ACK.
		iso.search(content.Without(names, blamed))
	case len(names) == 1, !t.kind.Live && f.NewestVersion() == "": // removals go together, in the last step
		iso.addFaults(f, names, detail)
		s.markCertificate(iso, f)
	default:
		iso.bisect(f, detail)
	}
	s.afterAnswer(t, iso, f.To)
	return true
}

// isolateACK processes an ACK for a type with an isolation.
func (s *Session) isolateACK(t *typeState, iso *isolation, f *content.Frame) {
	s.inherit(t, iso, f)
	if iso.evicted != nil {
		iso.evicted, iso.against = nil, nil
		return // the search ends with the response that restores them
	}
	iso.acquit(f)
	wasSearching := iso.searching
	s.afterAnswer(t, iso, f.To)
	if wasSearching && !iso.searching && isResent(t.kind) {
		// The agent judges by Envoy's statistics, in which the last response of a type counts.
		iso.resend(t.kind)
	}
}

// bisect continues the search in both halves of a rejected response.
func (iso *isolation) bisect(f *content.Frame, detail string) {
	names := f.SentNames()
	if hidesRejection(f.To.Kind) {
		// The proxy may not reject it again, so this NACK stands until a later one explains it.
		iso.faults = slices.Insert(iso.faults, 0, &fault{names: names, of: f.To.Base, detail: detail, due: true})
	}
	iso.bisected = true
	iso.search(names[:len(names)/2])
	iso.search(names[len(names)/2:])
}

// search queues a group of resources.
func (iso *isolation) search(names []string) {
	if len(names) > 0 {
		iso.groups = append(iso.groups, names)
		iso.searching = true
	}
}

// afterAnswer continues or ends the search, and parks and reports the result.
func (s *Session) afterAnswer(t *typeState, iso *isolation, to *content.Content) {
	iso.ready = true
	if len(iso.groups) == 0 && iso.evicted == nil && !to.Partial {
		iso.endSearch()
	}
	s.parkFaults(t, iso, to)
	s.reportFaults(t, iso)
}

func (iso *isolation) endSearch() {
	iso.searching = false
	iso.released = 0
	for _, x := range iso.faults {
		x.due = false
	}
}

// nextIsolated is nextFrame for a type with an isolation.
func (g *gates) nextIsolated(t *typeState, iso *isolation, keepRemoved bool) *content.Frame {
	for {
		paused := iso.ready && len(iso.groups) > 0 && !g.releaseGroup(iso)
		f := g.nextFrame(t, g.view, keepRemoved)
		switch {
		case f != nil && !g.sendsWhole(t) && iso.separateSuspects(f):
		case f != nil || paused || iso.against == nil:
			return f
		case len(iso.groups) > 0:
			iso.ready = true // the last group needed no response
		case iso.searching:
			iso.evicted = nil
			g.afterAnswer(t, iso, iso.against)
			if t.sent == t.acked {
				g.recordAccepted(t, t.sent)
			}
		default:
			mayAskForSuspects := len(iso.suspects) > 0 && g.now.Sub(g.Since) < g.config.StartTime
			if t.rejected == nil && !mayAskForSuspects && iso.inherited == nil {
				g.endIsolation(t)
			}
			return nil
		}
	}
}

// releaseGroup makes the first group due, unless the search must pause.
func (g *gates) releaseGroup(iso *isolation) bool {
	if next := iso.releasedAt.Add(searchInterval); iso.released >= searchBurst && g.now.Before(next) {
		g.wakeBy(next)
		return false
	}
	iso.groups = iso.groups[1:]
	iso.ready = false
	iso.released++
	iso.releasedAt = g.now
	iso.against = nil
	return true
}

// separateSuspects moves the suspects in a response to groups of their own, and reports whether that
// changes the response.
func (iso *isolation) separateSuspects(f *content.Frame) bool {
	if len(iso.suspects) == 0 {
		return false
	}
	names := f.SentNames()
	suspects := content.Without(names, content.Without(names, iso.suspects))
	iso.suspects = content.Without(iso.suspects, suspects)
	if len(suspects) == 0 || len(names) == 1 {
		return false
	}
	iso.groups = slices.AppendSeq(iso.groups, slices.Chunk(suspects, 1))
	iso.ready = false
	iso.against = nil
	return true
}

// suspect adds to the suspects. Those that the proxy's errors name can share a response.
func (iso *isolation) suspect(k *content.Kind, names []string) {
	if !k.SentWhole || iso.bisected {
		iso.suspects = content.SubscriptionTo(slices.Concat(iso.suspects, names)).Names
	}
}

// withoutFaults returns the part of a content that may be sent now.
func (s *Session) withoutFaults(t *typeState, iso *isolation, to *content.Content) *content.Content {
	if iso.against == to {
		return iso.rest
	}
	s.dropFaults(t, func(x *fault) bool { return x.differsFrom(to) })
	iso.prune(t, to)
	withheld := slices.Concat(iso.groups...)
	for _, x := range iso.faults {
		if !x.due {
			withheld = append(withheld, x.names...)
		}
	}
	iso.against = to
	iso.rest = to.Withholding(t.sent, withheld, len(iso.groups) > 0)
	return iso.rest
}

// prune forgets the groups and suspects that the proxy no longer subscribes to, because a client could
// invent any number of names. It may yet subscribe to those that it rejected on an earlier stream.
func (iso *isolation) prune(t *typeState, to *content.Content) {
	isGone := func(name string) bool {
		awaitsRemoval := to.Exhaustive && t.sent.Find(name) != nil
		return to.Find(name) == nil && !awaitsRemoval
	}
	for i, group := range iso.groups {
		if slices.ContainsFunc(group, isGone) {
			// A fault may share the group's array. The second copy frees the spare capacity.
			iso.groups[i] = slices.Clone(slices.DeleteFunc(slices.Clone(group), isGone))
		}
	}
	iso.groups = slices.DeleteFunc(iso.groups, func(group []string) bool { return len(group) == 0 })
	earlier := content.SubscriptionTo(slices.Clone(t.earlierRejection.GetResources()))
	iso.suspects = slices.DeleteFunc(iso.suspects, func(name string) bool { return isGone(name) && !earlier.Has(name) })
}
