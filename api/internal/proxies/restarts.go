package proxies

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// restartsJSON returns a proxy's recent restarts, newest first.
func restartsJSON(row *fsmpb.Proxy) (out []wire.ProxyRestart) {
	for _, r := range slices.Backward(row.GetRecentRestarts()) {
		uptime := max(0, time.Duration(r.GetUptime())).Round(time.Second)
		out = append(out, wire.ProxyRestart{
			At: rest.Time(r.GetAt()), Revision: r.GetRevision(), UptimeSeconds: int64(uptime.Seconds()),
			Crashed: r.GetCrashed(),
		})
	}
	return out
}

// keepsRestarting reports whether a proxy is in a restart loop, or is set aside because of one.
func keepsRestarting(st *fsm.State, row *fsmpb.Proxy) bool {
	f, _ := st.Fleet(row.GetTenant(), row.GetFleet())
	return rolloutstate.IsSetAside(f, row.GetId()) || fleetstate.IsLooping(f, row, time.Now())
}

// restartRoleJSON returns the role that the leader has given to a restarting proxy, or nil.
func restartRoleJSON(st *fsm.State, row *fsmpb.Proxy) *wire.RestartRole {
	f, _ := st.Fleet(row.GetTenant(), row.GetFleet())
	s := rolloutstate.SubjectOf(f.GetExperiment(), row.GetId())
	if s == nil {
		return nil
	}
	return &wire.RestartRole{
		Name: strings.ToLower(s.GetRole().String()), Detail: describeRole(f, s), Since: rest.Time(s.GetSince()),
	}
}

func describeRole(f *fsmpb.Fleet, s *fsmpb.Experiment_Subject) string {
	switch s.GetRole() {
	case fsmpb.Experiment_Subject_HELD:
		return fmt.Sprintf("it is held on revision %d to find out whether a later change causes its restarts", rolloutstate.Baseline(f))
	case fsmpb.Experiment_Subject_RETRIED:
		return "it is trying the recent changes again, which are rolled back if it keeps restarting"
	case fsmpb.Experiment_Subject_RELEASED:
		return "it is no longer held back, because an operator has written a possible fix or promoted the rollout"
	case fsmpb.Experiment_Subject_CLEARED:
		return "it has stayed up with the recent changes, so they did not cause its restarts"
	case fsmpb.Experiment_Subject_EXCUSED:
		return "it also restarts without the recent changes, so rollouts ignore its restarts"
	case fsmpb.Experiment_Subject_UNEXPLAINED:
		suspects := fmt.Sprintf("revisions %d to %d", s.GetFirstAccused(), s.GetLastAccused())
		if s.GetFirstAccused() == s.GetLastAccused() {
			suspects = fmt.Sprint("revision ", s.GetFirstAccused())
		}
		return "it could not be tested without " + suspects + ", because of a delivered protection or the test's deadline"
	}
	return "it has restarted repeatedly"
}

// isSuspected reports whether a revision may cause restarts that no hold could explain.
func isSuspected(f *fsmpb.Fleet, revision uint64) bool {
	return slices.ContainsFunc(f.GetExperiment().GetSubjects(), func(s *fsmpb.Experiment_Subject) bool {
		isAccused := s.GetFirstAccused() <= revision && revision <= s.GetLastAccused()
		return s.GetRole() == fsmpb.Experiment_Subject_UNEXPLAINED && isAccused
	})
}
