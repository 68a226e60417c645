package journal

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestHeldProxyIsNoEvidence(t *testing.T) {
	t.Parallel()
	st := fsm.New()
	apply := func(c *fsmpb.Command) {
		st, _, _ = st.Apply(st.Index()+1, &fsmpb.Entry{Stamp: 1, Commands: []*fsmpb.Command{c}})
	}
	judge := func(v *fsmpb.RolloutVerdict) {
		v.Tenant, v.Fleet = "t", "edge"
		apply(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{v}}}})
	}
	setRole := func(version uint64, role fsmpb.Experiment_Subject_Role) {
		judge(&fsmpb.RolloutVerdict{Action: fsmpb.RolloutVerdict_EXPERIMENT, Experiment: &fsmpb.Experiment{
			Version: version, Subjects: []*fsmpb.Experiment_Subject{{Proxy: "edge", Role: role}},
		}})
	}
	apply(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.LevelExperiments}}})
	st = withFleet(st, "edge")
	judge(&fsmpb.RolloutVerdict{To: 1, Action: fsmpb.RolloutVerdict_ADVANCE})

	j := New(func() *fsm.State { return st }, prometheus.NewRegistry())
	s, now := Source{Journal: j, Tenant: "t", Fleet: "edge", Proxy: "edge"}, time.Now()
	wantEvidence := func(when string, periods int, proxies uint32) {
		t.Helper()
		span := &trafficpb.Span{First: 1, Last: 1, MaxAgeMs: Retention.Milliseconds(), Names: []string{"0"}}
		e := j.Answer(&trafficpb.Query{Tenant: "t", Fleets: []string{"edge"}, Spans: []*trafficpb.Span{span}}, now)[0]
		if len(e.Periods) != periods || e.Proxies != proxies {
			t.Errorf("%s: %d periods of %d proxies, want %d of %d", when, len(e.Periods), e.Proxies, periods, proxies)
		}
	}
	s.Report(Message{}, now)
	setRole(1, fsmpb.Experiment_Subject_HELD)
	s.Report(report(1), now)
	s.Log([]Count{{Name: "0", Outcome: Unreachable, N: 1}}, now)
	wantEvidence("during the hold", 0, 0)
	if s.ReportedRevision() != 1 || s.CurrentRevision() != 1 {
		t.Error("the stores of statistics and log entries do not learn the held proxy's revision")
	}

	setRole(2, fsmpb.Experiment_Subject_RETRIED)
	s.Report(report(1), now)
	wantEvidence("after a report that began during the hold", 0, 1)
	s.Report(report(1), now)
	wantEvidence("after the hold", 1, 1)
}
