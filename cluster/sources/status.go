package sources

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxNotes is the number of notes in a service's status. The rest are counted.
const maxNotes = 3

// noteOf returns the text that a result adds to its service's status.
func noteOf(a registry.Answer) string {
	notes := slices.Clone(a.Notes[:min(len(a.Notes), maxNotes)])
	if more := len(a.Notes) - len(notes); more > 0 {
		notes = append(notes, fmt.Sprintf("and %d more", more))
	}
	if len(a.Endpoints) == 0 && (a.Unavailable || len(a.Excluded) > 0) {
		notes = append(notes, "instances that are out of service or lost the tag are excluded")
	}
	return strings.Join(notes, "; ")
}

// newStatus returns the source's status, and remembers which services need another look.
func (f *follower) newStatus(
	old *fsmpb.SourceStatus, services map[string]*fsmpb.SourceServiceStatus, failure string, complete bool, now time.Time,
) *fsmpb.SourceStatus {
	status := statusOf(old, services, failure, complete, now)
	if complete && status.State == fsmpb.SourceStatus_FOLLOWING {
		status.Detail = cmp.Or(f.lateness(), status.Detail)
	}
	f.status = status.Services
	f.doubts.Store(slices.ContainsFunc(status.Services, func(s *fsmpb.SourceServiceStatus) bool {
		return s.GetState() != fsmpb.SourceServiceStatus_FOLLOWING
	}))
	return status
}

// statusOf returns the status of a source with that of its services. Its time is that at which its state began.
func statusOf(old *fsmpb.SourceStatus, services map[string]*fsmpb.SourceServiceStatus, failure string, complete bool, now time.Time) *fsmpb.SourceStatus {
	out := &fsmpb.SourceStatus{State: fsmpb.SourceStatus_FOLLOWING, Since: now.UnixNano()}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		s := services[name]
		out.Services = append(out.Services, s)
		switch {
		case s.State == fsmpb.SourceServiceStatus_HELD:
			out.State, out.Detail = fsmpb.SourceStatus_HELD, ""
		case s.State == fsmpb.SourceServiceStatus_FAILING && out.State == fsmpb.SourceStatus_FOLLOWING:
			out.State, out.Detail = fsmpb.SourceStatus_FAILING, name+": "+s.Detail // the first one stands for all
		case s.State == fsmpb.SourceServiceStatus_FOLLOWING && out.State == fsmpb.SourceStatus_FOLLOWING && out.Detail == "":
			out.Detail = name + ": " + s.Detail
		}
	}
	switch {
	case failure != "":
		out.State, out.Detail = fsmpb.SourceStatus_FAILING, failure
	case !complete && old != nil: // a new leader asks anew
		out.State, out.Detail = old.State, old.Detail
	case !complete:
		out.State = fsmpb.SourceStatus_STARTING
	}
	if old != nil && old.State == out.State {
		out.Since = old.Since
	}
	return out
}

// lateness says why changes come late, and for how many services; it is empty if none does.
func (f *follower) lateness() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, why := 0, ""
	for _, a := range f.answers {
		if a.Late != "" {
			n, why = n+1, a.Late
		}
	}
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%s (%d of %d services)", why, n, len(f.answers))
}
