package fsm_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func rewindTime() *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_RewindTime{RewindTime: &fsmpb.RewindTime{}}}
}

const year = int64(365 * 24 * time.Hour)

func TestRewindTime(t *testing.T) {
	m := populated(t)
	if r := m.ok(rewindTime()); !r.Unchanged {
		t.Errorf("a correct time was rewound: %v", r)
	}
	m.now += year
	m.ok(readOnly(true, ""))
	wrong := m.state
	m.now -= year

	m.ok(rewindTime())
	if m.state.Stamp() != m.now || kinds(m.events) != "time_rewound;" {
		t.Fatalf("the log time is %d, want %d; events: %s", m.state.Stamp(), m.now, kinds(m.events))
	}
	if got := m.events[0].GetTimeRewound().GetPreviousTime(); got != wrong.Stamp() {
		t.Errorf("the previous time is %d, want %d", got, wrong.Stamp())
	}
	restored, err := fsm.ReadSnapshot(bytes.NewReader(snapshot(t, m.state)))
	if err != nil {
		t.Fatal(err)
	}
	if restored.MonotonicStamp() < wrong.MonotonicStamp() {
		t.Error("the monotonic stamp has decreased, so agents would ignore drains")
	}
	wantCounted(t, m.state)
}

func TestRewindNeedsItsLevel(t *testing.T) {
	m := founded(t, fsm.LevelTime-1)
	stamp := m.state.Stamp()
	m.now -= year
	m.refused(fsm.CodeInvalid, rewindTime())
	if m.state.Stamp() != stamp {
		t.Error("the log time has changed")
	}
}

func TestRewindRestartsWaits(t *testing.T) {
	m := newRolling(t, 3)
	m.ok(putJoinToken("early", "edge", 1))
	m.now += year
	m.ok(putTenant("new"))
	m.change("2")
	m.advance()
	m.advance()
	m.report(connected("default", "late", 1, "edge"))
	m.now -= year
	m.ok(rewindTime())

	tenant, _ := m.state.Tenant("new")
	proxy, _ := m.state.Proxy("default", "late")
	revision, _ := m.state.Revision("default", "edge", 0)
	rollout := m.rollout()
	for name, at := range map[string]int64{
		"the tenant's history": tenant.FirstAt,
		"the bake time":        m.fleet().Proof.BakingSince,
		"the revision":         revision.Info.At,
		"the rollout":          rollout.StartedAt,
		"the rollout's step":   rollout.Steps[rollout.Step].Since,
		"the proxy's status":   proxy.ChangedAt,
		"the proxy's stream":   proxy.Streams[0].Since,
	} {
		if at != m.now {
			t.Errorf("%s begins %s after the rewind", name, time.Duration(at-m.now))
		}
	}
	wantCounted(t, m.state)
	m.bake()
	m.delivers(2, 2, 4)
	m.ok(joinAgent("early", "a", "m1"))
}

func TestRestoreOfABackupFromTheFuture(t *testing.T) {
	m := newRolling(t, 1)
	m.now += year
	m.change("2")
	backup := m.take(m.machine)
	m.now -= year
	m.ok(rewindTime())
	m.ok(restore(backup, "e2"))
	if started := m.rollout().StartedAt; started > m.now {
		t.Errorf("the restored rollout starts in %s", time.Duration(started-m.now))
	}
	wantCounted(t, m.state)
}

// Two clocks that are behind must not reveal the history of a name's earlier owner.
func TestRewindKeepsOwnersApart(t *testing.T) {
	m := newMachine(t)
	m.ok(putTenant("acme"))
	m.ok(deleteTenant("acme"))
	m.ok(putTenant("acme"))
	created := m.now
	m.now -= year
	m.ok(rewindTime())
	if tenant, _ := m.state.Tenant("acme"); tenant.FirstAt != created {
		t.Errorf("the tenant's history begins %s before its creation", time.Duration(created-tenant.FirstAt))
	}
}

func TestRewindRevivesNoCredential(t *testing.T) {
	m := newMachine(t)
	inAnHour := m.now + int64(time.Hour)
	m.ok(revoke("stolen", inAnHour))
	m.ok(putJoinToken("early", "edge", 5))
	used := redeem("used", "m1", m.now)
	m.ok(used)

	m.now += year
	m.ok(revoke("other", 0)) // used to prune every expired revocation
	usedLater := redeem("later", "m2", m.now)
	m.ok(usedLater)
	m.ok(putJoinToken("late", "edge", 5))
	m.now += int64(30 * time.Minute)
	m.ok(redeem("last", "m3", m.now)) // used to prune every expired invitation
	m.now -= year + int64(30*time.Minute)
	m.ok(rewindTime())

	if !m.state.Access().Revoked("stolen") {
		t.Error("a revoked certificate is valid again")
	}
	m.refused(fsm.CodeTokenExpired, joinAgent("late", "a", "m4"))
	m.refused(fsm.CodeTokenNotFound, joinAgent("early", "a", "m4")) // it was pruned
	for _, invitation := range []*fsmpb.Command{used, usedLater} {
		c := invitation.GetRedeemInvitation()
		m.refused(fsm.CodeTokenExpired, redeem(c.Id, "thief", c.IssuedAt))
	}
	m.ok(redeem("new", "m5", m.now))

	// The wrong date comes for real.
	m.now = usedLater.GetRedeemInvitation().IssuedAt
	m.refused(fsm.CodeTokenUsed, redeem("later", "thief", m.now))
}

func TestExpiredInvitationsArePruned(t *testing.T) {
	const limit = 1000
	for level, redemptions := range map[uint32]int{fsm.LevelTime - 1: 2, fsm.LevelTime: limit + 1} {
		m := founded(t, level)
		for i := range redemptions {
			m.now += int64(time.Hour)
			m.ok(redeem(fmt.Sprint("i", i), fmt.Sprint("m", i), m.now))
		}
		stored := snapshot(t, m.state)
		if bytes.Contains(stored, hashOf("m0")) || !bytes.Contains(stored, hashOf("m1")) {
			t.Errorf("level %d: the earliest invitation should be the only one pruned", level)
		}
	}
}

func TestRevocationReplacesAnExpiredOne(t *testing.T) {
	m := newMachine(t)
	m.ok(revoke("aa", m.now+int64(time.Hour)))
	m.now += year
	m.ok(revoke("aa", 0))
	for row := range m.state.Access().Revocations("") {
		if row.NotAfter != 0 {
			t.Errorf("the revocation can still be pruned: %v", row)
		}
	}
	wantCounted(t, m.state)
}
