package rolloutstate

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// FindSubject returns the position of a proxy among sorted subjects, or where it would be inserted.
func FindSubject(subjects []*fsmpb.Experiment_Subject, id string) (i int, found bool) {
	compare := func(s *fsmpb.Experiment_Subject, id string) int { return strings.Compare(s.Proxy, id) }
	return slices.BinarySearchFunc(subjects, id, compare)
}

// SubjectOf returns a proxy's entry in an experiment, or nil.
func SubjectOf(e *fsmpb.Experiment, id string) *fsmpb.Experiment_Subject {
	if i, found := FindSubject(e.GetSubjects(), id); found {
		return e.Subjects[i]
	}
	return nil
}

// IsSetAside reports whether a proxy is no canary, because it keeps restarting.
func IsSetAside(f *fsmpb.Fleet, id string) bool {
	s := SubjectOf(f.GetExperiment(), id)
	return s != nil && s.Role != fsmpb.Experiment_Subject_CLEARED
}

// IsSick reports whether a subject, which may be nil, has kept restarting with the baseline. Its restarts
// are then no evidence against a revision.
func IsSick(s *fsmpb.Experiment_Subject) bool {
	role := s.GetRole()
	return role == fsmpb.Experiment_Subject_EXCUSED || role == fsmpb.Experiment_Subject_UNEXPLAINED
}

// IsHeld reports whether a subject, which may be nil, gets the baseline instead of its assigned revision.
// A released proxy waits for the write that has released it, because the older revisions may crash it.
func IsHeld(s *fsmpb.Experiment_Subject, assigned uint64) bool {
	if s.GetRole() == fsmpb.Experiment_Subject_RELEASED {
		return assigned < s.ReleasedBy
	}
	return s.GetRole() == fsmpb.Experiment_Subject_HELD
}

// MayBeHeld reports whether a subject, which may be nil, has a role in which it can get the baseline.
func MayBeHeld(s *fsmpb.Experiment_Subject) bool {
	return s.GetRole() == fsmpb.Experiment_Subject_HELD || s.GetRole() == fsmpb.Experiment_Subject_RELEASED
}

// HoldsProxies reports whether any proxy of a fleet may be held.
func HoldsProxies(f *fsmpb.Fleet) bool {
	return slices.ContainsFunc(f.GetExperiment().GetSubjects(), MayBeHeld)
}

// StartedAt returns the log time of a proxy's last known start.
func StartedAt(p *fsmpb.Proxy) int64 {
	if n := len(p.GetRecentRestarts()); n > 0 {
		return p.RecentRestarts[n-1].At
	}
	return p.GetFirstSeen()
}

// ConnectedAt returns the log time at which a proxy's newest stream began, or 0 if it has none.
func ConnectedAt(p *fsmpb.Proxy) (at int64) {
	for _, s := range p.GetStreams() {
		at = max(at, s.Since)
	}
	return at
}
