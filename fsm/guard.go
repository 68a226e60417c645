package fsm

import (
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Guards reject a change that looks like a mistake, unless it is forced.
//
// Generated clusters and route configurations come and go with ordinary edits: routes move to one
// backend, or a wildcard listener replaces several others. The guards therefore watch the route
// documents instead. Generated listeners count like raw ones, since each is a port.

// Limits of a change that does not look like a mistake.
const (
	growthResources = 100
	growthBytes     = 1 << 20
	shrinkFrom      = 4
)

// suspicious applies all guards.
func (r *revisionBuilder) suspicious(next *Revision) *Error {
	if err := r.wouldEmpty(next); err != nil {
		return err
	}
	if r.base != nil && r.t.level >= LevelRollout {
		if err := r.wouldGrow(next); err != nil {
			return err
		}
		if err := r.wouldShrink(next); err != nil {
			return err
		}
	}
	return r.t.rejectedBefore(r.fleet, r.t.servedChanges(next.Info.Changed))
}

// wouldEmpty rejects a revision that removes a fleet's last listener or cluster.
func (r *revisionBuilder) wouldEmpty(next *Revision) *Error {
	emptied := func(had, has int) bool { return had > 0 && has == 0 }
	for _, url := range [...]string{TypeListener, TypeCluster} {
		if r.loses(next, url, emptied) {
			return Refusal(CodeWouldEmpty, "fleet %q would be left without any %s", r.fleet.Name, ShortType(url))
		}
	}
	return nil
}

// wouldGrow rejects a revision that gives proxies much more configuration than the previous one.
func (r *revisionBuilder) wouldGrow(next *Revision) *Error {
	hadCount, had := r.t.servedSize(r.base)
	if hadCount == 0 && r.t.hasDocuments(next) {
		return nil // as for a first revision, there is nothing to compare with
	}
	count, size := r.t.servedSize(next)
	if count >= hadCount+growthResources && r.t.level >= LevelDiscoveredManagers {
		hadCount -= countManagers(r.base)
		count -= countManagers(next)
	}
	if count >= hadCount+growthResources && 2*count > 3*hadCount || size >= had+growthBytes && 2*size > 3*had {
		return Refusal(CodeWouldGrow, "fleet %q would grow from %d resources (%d bytes) to %d (%d bytes)",
			r.fleet.Name, hadCount, had, count, size)
	}
	return nil
}

// AddsLittle reports whether an upsert is too small for would_grow, whatever the size of the revision, which
// may be nil. It is much cheaper than a simulation.
func (r *Revision) AddsLittle(upsert []*fsmpb.Resource) bool {
	added := 0
	for _, res := range upsert {
		stored, _ := r.Resource(res.GetTypeUrl(), res.GetName())
		added += len(res.GetName()) + max(len(res.GetBody())-len(stored.GetBody()), 0)
	}
	return len(upsert) < growthResources && added < growthBytes
}

// countManagers returns the number of discovered managers, which are only parts of their listeners.
func countManagers(r *Revision) (count uint64) {
	for res := range r.Resources(TypeExtension) {
		if strings.HasPrefix(res.Name, GeneratedPrefix) && strings.Contains(res.Name, "/manager@") {
			count++
		}
	}
	return count
}

// wouldShrink rejects a revision that removes most of a fleet's route documents, listeners, clusters
// or route configurations.
func (r *revisionBuilder) wouldShrink(next *Revision) *Error {
	if !removes(next.Info.Changed) {
		return nil
	}
	halved := func(had, has int) bool { return had >= shrinkFrom && 2*has < had }
	refusal := func(had, has int, what string) *Error {
		return Refusal(CodeWouldShrink, "fleet %q would have %d of its %d %ss", r.fleet.Name, has, had, what)
	}
	if had, has := r.t.routeDocuments(r.base), r.t.routeDocuments(next); halved(had, has) {
		return refusal(had, has, "route document")
	}
	for _, url := range [...]string{TypeListener, TypeCluster, TypeRoute} {
		if r.loses(next, url, halved) {
			return refusal(r.base.Len(url), next.Len(url), ShortType(url))
		}
	}
	return nil
}

// loses reports whether a revision removes too many resources of a type. As long as route documents
// remain, the loss of generated clusters or route configurations alone is never too much.
func (r *revisionBuilder) loses(next *Revision, url string, tooMany func(had, has int) bool) bool {
	if !tooMany(r.base.Len(url), next.Len(url)) {
		return false
	}
	return url == TypeListener || r.t.routeDocuments(next) == 0 || tooMany(r.t.rawLen(r.base, url), r.t.rawLen(next, url))
}
