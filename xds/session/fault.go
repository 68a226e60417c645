package session

import (
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/xds/content"
)

// fault is a standing rejection of one resource. It ends when the resource changes, or when the proxy
// validates and accepts it.
//
// Envoy rejects a secret or an extension only once (hidesRejection), except for certificates, which are
// encoded so that it validates them again. If that one NACK was for several resources, the fault has all
// the candidates, and ends when any of them changes.
type fault struct {
	// names is sorted, and of has the rejected versions.
	names  []string
	of     *content.Content
	detail string
	// due means that the resources are being sent again. The fault stands meanwhile.
	due bool
	// certificate means that the resource is a secret whose ACK can be trusted if it is sent again.
	certificate bool
}

// hasAny reports whether the fault has one of the sorted names.
func (x *fault) hasAny(names []string) bool {
	return slices.ContainsFunc(x.names, func(name string) bool {
		_, found := slices.BinarySearch(names, name)
		return found
	})
}

// differsFrom reports whether a content has another version of one of the resources.
func (x *fault) differsFrom(c *content.Content) bool {
	return x.of != c && slices.ContainsFunc(x.names, func(name string) bool {
		was, now := x.of.Find(name), c.Find(name)
		if was == nil || now == nil {
			return was != now
		}
		return !now.SameAs(was)
	})
}

// rejectedNames returns the sorted names of all faults.
func (iso *isolation) rejectedNames() []string {
	var names []string
	for _, x := range iso.faults {
		names = append(names, x.names...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// maxCulprits limits the names in a proxy's status.
const maxCulprits = 8

// culprits returns the resources that were most recently found to be invalid on their own. iso may be nil.
func (iso *isolation) culprits() (names []string) {
	if iso == nil {
		return nil
	}
	for _, x := range slices.Backward(iso.faults) {
		if len(x.names) == 1 && len(names) < maxCulprits {
			names = append(names, x.names[0])
		}
	}
	return names
}

// addFaults records that the proxy rejects each of these resources of a response. The names are sorted.
func (iso *isolation) addFaults(f *content.Frame, names []string, detail string) {
	explained := func(x *fault) bool { return len(x.names) > 1 && x.detail == detail && x.hasAny(names) }
	iso.faults = slices.DeleteFunc(iso.faults, explained)
	known := map[string]bool{}
	for i, x := range iso.faults {
		if len(x.names) == 1 && x.hasAny(names) {
			iso.faults[i] = &fault{names: x.names, of: f.To.Base, detail: detail}
			known[x.names[0]] = true
		}
	}
	var added []*fault
	for _, name := range slices.Backward(names) {
		if !known[name] {
			added = append(added, &fault{names: []string{name}, of: f.To.Base, detail: detail})
		}
	}
	iso.faults = slices.Insert(iso.faults, 0, added...)
}

// acquit removes the resources from all faults that the ACK of a response proves to be valid.
func (iso *isolation) acquit(f *content.Frame) {
	valid := f.SentNames()
	if hidesRejection(f.To.Kind) {
		valid = f.Revalidated()
	}
	for _, x := range iso.faults {
		x.names = content.Without(x.names, valid)
	}
	iso.faults = slices.DeleteFunc(iso.faults, func(x *fault) bool { return len(x.names) == 0 })
}

// dropFaults gives some rejected resources of a type with an isolation a new attempt. The type has no
// verdict until the proxy responds.
func (s *Session) dropFaults(t *typeState, drops func(*fault) bool) {
	iso := s.isolationOf(t)
	first := slices.IndexFunc(iso.faults, drops)
	if first < 0 {
		return
	}
	of := iso.faults[first].of
	var names []string
	iso.faults = slices.DeleteFunc(iso.faults, func(x *fault) bool {
		// One error describes all rejected clusters or listeners, so the others need a new one.
		if !t.kind.SentWhole && !drops(x) {
			return false
		}
		names = append(names, x.names...)
		return true
	})
	if !t.kind.SentWhole && len(names) <= maxResentFaults { // a rollback or a large repair takes one response
		iso.suspect(t.kind, names)
	}
	iso.searching = true
	iso.reported = nil
	s.parkFaults(t, iso, of)
}

// dropFaultsOfReplacedUses gives secrets and extensions a new attempt once the proxy has accepted another
// way to use them. The previous use may have caused the rejection.
func (s *Session) dropFaultsOfReplacedUses(done flight) {
	for t, iso := range s.isolations {
		// A later rejection may be about the new use, because Envoy delays its ACK while a cluster warms.
		if hidesRejection(t.kind) && t.isParked() && !iso.rejectedAt.After(done.since) {
			needed := content.SubscriptionTo(done.frame.Needs()[t.kind.URL])
			replaced := func(name string) bool {
				return needed.Has(name) && done.frame.ReplacesUse(done.before, t.kind, name)
			}
			s.dropFaults(t, func(x *fault) bool { return slices.ContainsFunc(x.names, replaced) })
		}
	}
}

// inherit takes over the secrets or extensions that the proxy rejected on an earlier stream, because it
// will ACK them without using them. A proxy that claims no versions has restarted, and validates them.
func (s *Session) inherit(t *typeState, iso *isolation, f *content.Frame) {
	r := iso.inherited
	iso.inherited = nil
	if r == nil || !hidesRejection(t.kind) || !s.resumed {
		return
	}
	of := f.To.Base
	isRejectedVersion := func(name string) bool { return of.VersionOf(name) == r.Version }
	if of.Digest() != r.Version && !slices.ContainsFunc(t.sub.Names, isRejectedVersion) {
		return
	}
	names := slices.DeleteFunc(slices.Clone(r.Resources), func(name string) bool {
		version := of.VersionOf(name)
		return version == "" || content.VersionIndex(version) > content.VersionIndex(r.Version)
	})
	if len(names) == 0 {
		return
	}
	perFault := len(names)
	if xdscluster.NamesRejected(r.Detail) {
		perFault = 1
	}
	for some := range slices.Chunk(names, perFault) {
		iso.faults = append(iso.faults, &fault{names: some, of: of, detail: xdscluster.WithoutNames(r.Detail), due: true})
	}
	iso.searching = true
	t.park(f, &rejection{version: r.Version, detail: r.Detail, at: time.Unix(0, r.At), revision: t.sentRevision})
}

// parkFaults parks the faults and the resources that are still being searched, with their versions in a
// content. It must be called whenever they change.
func (s *Session) parkFaults(t *typeState, iso *isolation, of *content.Content) {
	iso.against = nil
	names := iso.rejectedNames()
	if iso.searching {
		delete(s.delivered, t)
		names = slices.Concat(names, iso.evicted, slices.Concat(iso.groups...))
	}
	if len(names) == 0 || t.rejected == nil {
		t.unpark()
		return
	}
	held := (&content.Frame{Protocol: s.Protocol, To: of}).Holding(names)
	x := *t.rejected
	if !iso.searching {
		x.detail = iso.describe(t.kind)
		if s.Protocol == content.Delta {
			x.version = held.Version
		}
	}
	t.park(held, &x)
}

// maxDetails is the number of different errors in the text of a rejection.
const maxDetails = 3

// describe returns the proxy's errors, and the names that they lack.
func (iso *isolation) describe(k *content.Kind) string {
	var details []string
	size := 0
	for _, x := range iso.faults {
		fits := len(details) < maxDetails && size+len(x.detail) <= MaxRejectText
		if details == nil || fits && !slices.Contains(details, x.detail) {
			details = append(details, x.detail)
			size += len(x.detail)
		}
	}
	var names string
	switch {
	case slices.ContainsFunc(iso.faults, func(x *fault) bool { return len(x.names) > 1 }):
		names = xdscluster.NameCandidates(iso.rejectedNames())
	case iso.bisected || !k.SentWhole:
		names = xdscluster.NameRejected(k.Name(), iso.rejectedNames())
	}
	text := strings.Join(details, "; ")
	return cutText(cutText(text, MaxRejectText-len(names))+names, MaxRejectText)
}

// cutText limits the size of a text in bytes.
func cutText(text string, limit int) string {
	return strings.ToValidUTF8(text[:max(0, min(len(text), limit))], "")
}

// reportFaults reports the result of a search, unless it is known. It also reports the start: if the
// stream breaks, the next one must not trust the proxy's versions.
func (s *Session) reportFaults(t *typeState, iso *isolation) {
	if !t.isParked() {
		return
	}
	r := &fsmpb.ProxyReport_Rejected{
		TypeUrl: t.kind.URL, Version: t.rejected.version, Detail: t.rejected.detail,
		Revision: t.rejected.revision, Resources: t.parked.SentNames(),
	}
	switch {
	case s.Protocol == content.Delta && s.sendsWhole(t):
		r.Resources = t.sent.NamesBeside(&content.Subscription{}) // the proxy will claim none of them
	case t.kind.SentWhole:
		r.Resources = t.parked.Unsure(t.sent)
	case hidesRejection(t.kind):
		r.Version = t.parked.NewestVersion() // unlike a digest, it outlasts changes of the neighbours
	}
	if iso.hasReported(t.kind, r) {
		return
	}
	iso.reported = &fsmpb.ProxyReport_Rejected{Detail: r.Detail, Resources: r.Resources}
	iso.reportedSearch = iso.searching
	s.learn(Rejected{Kind: t.kind, Known: t.earlierRejection != nil, ProxyReport_Rejected: r})
}

// hasReported reports whether the last report makes r unnecessary.
func (iso *isolation) hasReported(k *content.Kind, r *fsmpb.ProxyReport_Rejected) bool {
	last := iso.reported
	switch {
	case last == nil || iso.searching != iso.reportedSearch:
		return false
	case iso.searching:
		// A change during the search can add clusters or listeners that the proxy applies but never claims.
		// Its next stream can remove them only if it knows their names.
		return !k.SentWhole || len(content.Without(r.Resources, last.Resources)) == 0
	}
	return last.Detail == r.Detail && slices.Equal(last.Resources, r.Resources)
}

// mustRevalidate reports whether the next response may repeat a certificate that the proxy has rejected.
func (s *Session) mustRevalidate(t *typeState) bool {
	iso := s.isolationOf(t)
	if iso == nil || !t.kind.IsSecret() {
		return false
	}
	resends := slices.ContainsFunc(iso.faults, func(x *fault) bool { return x.due })
	resumes := s.resumed && !t.answeredOnce
	return iso.searching || resends || resumes
}
