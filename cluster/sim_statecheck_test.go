package cluster

import (
	"context"
	"time"

	"github.com/org/envoy-control-plane/cluster/internal/statecheck"
)

// watchStates checks that the nodes' checkpoints raise no false alarm, whatever the faults. It reads
// them directly, because more probes would change the behaviour under test.
func (s *simulation) watchStates(ctx context.Context) {
	for pause(ctx, time.Second) {
		s.compareStates()
	}
}

// compareStates reports whether all nodes agree at the moment.
func (s *simulation) compareStates() (agree bool) {
	var members []statecheck.Member
	for _, h := range s.hosts {
		m := statecheck.Member{ID: h.id}
		if x := s.net.at(h.id); x != nil && !x.crashed() {
			m.Checks = true
			m.Checkpoints = x.node.stateCheck.hasher.Checkpoints()
		}
		members = append(members, m)
	}
	now := time.Now()
	agree = true
	for id, status := range statecheck.NewTracker(shortCheckPeriod).Observe(now, members) {
		if status.Difference != nil {
			s.checks.broken("the checkpoints of %s raise an alarm: %+v", id, status.Difference)
		}
		agree = agree && status.AgreedAt.Equal(now)
	}
	return agree
}

// awaitAgreement checks that the comparison works again after all faults.
func (s *simulation) awaitAgreement() {
	if len(s.hosts) == 1 {
		return // it has nothing to agree with
	}
	for began := time.Now(); !s.compareStates(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > simPatience {
			s.checks.broken("the nodes find no common checkpoint")
			return
		}
	}
}
