package archive_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// bootstrappedAs returns a new cluster that starts with a backup of the present state. Unlike
// restoredAs, it applies the real command, so the cluster has the events of its restore.
func (l *log) bootstrappedAs(clusterID string) *log {
	l.t.Helper()
	backup := l.State()
	initialize := &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{
		Identity:     &fsmpb.Identity{ClusterId: clusterID, Epoch: "first"},
		FeatureLevel: backup.FeatureLevel(), SeedSha256: make([]byte, 32),
	}}
	stamp := l.stamp.Add(time.Minute)
	entry := &fsmpb.Entry{Stamp: stamp.UnixNano(), Commands: []*fsmpb.Command{{Op: initialize}}}
	st, results, _ := fsm.New().ApplyWith(1, entry, func([]byte) *fsm.State { return backup })
	if err := fsm.ResultError(results[0]); err != nil {
		l.t.Fatal(err)
	}
	return &log{t: l.t, st: st, stamp: stamp}
}

func (l *log) issue(name, hash string) {
	l.t.Helper()
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutToken{PutToken: &fsmpb.PutToken{
		Name: name, Hash: []byte(hash), Grant: &fsmpb.Grant{Role: fsmpb.Grant_ADMIN},
	}}})
}

func (l *log) revoke(name string) {
	l.t.Helper()
	l.do(&fsmpb.Command{Op: &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: name}}})
}

func (l *log) putTenant(name string) {
	l.t.Helper()
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: name}}})
}

func (l *log) deleteTenant(name string) {
	l.t.Helper()
	l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteTenant{DeleteTenant: &fsmpb.DeleteTenant{Name: name}}})
}

func (l *log) wantTokens(want string) {
	l.t.Helper()
	var all []string
	for token := range l.State().Access().Tokens("") {
		all = append(all, fmt.Sprintf("%s %s", token.Name, token.Hash))
	}
	if got := strings.Join(all, ", "); got != want {
		l.t.Errorf("tokens:\n got %s\nwant %s", got, want)
	}
}

// interceptor runs a function before each of the writer's proposals. Its error fails the proposal.
type interceptor struct {
	archive.Cluster
	before func(*fsmpb.Command) error
}

func (i interceptor) Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	if err := i.before(c); err != nil {
		return nil, err
	}
	return i.Cluster.Propose(ctx, c)
}

func beforeProposals(f func(*fsmpb.Command) error) option {
	return func(_ *archive.Config, deps *archive.Deps, _ *archive.Archive) {
		deps.Cluster = interceptor{deps.Cluster, f}
	}
}

// lateRestore returns a restored cluster whose users have changed some of the grants that the old
// cluster changed after the backup. The old cluster's events are in the database.
func lateRestore(t *testing.T) (restored *log, dsn string) {
	dsn = local.TestDatabase(t)
	old := newLogWithOperators(t, "deleted", "demoted", "gone", "rebound")
	old.issue("gone", "old")
	old.issue("reissued", "old")
	old.enrolEphemeral("p1")
	restored = old.bootstrappedAs("c2")

	old.bind("deleted", fsmpb.Grant_ADMIN, "")
	old.bind("demoted", fsmpb.Grant_VIEWER, "")
	old.bind("brief", fsmpb.Grant_ADMIN, "")
	old.bind("added", fsmpb.Grant_VIEWER, "")
	old.unbind("brief")
	old.unbind("gone")
	old.unbind("rebound")
	old.revoke("gone")
	old.revoke("reissued")
	old.do(&fsmpb.Command{Op: &fsmpb.Command_RevokeCertificate{
		RevokeCertificate: &fsmpb.RevokeCertificate{Fingerprint: "reissued", Token: true},
	}})
	old.do(&fsmpb.Command{Op: &fsmpb.Command_RemoveAgent{RemoveAgent: &fsmpb.RemoveAgent{Tenant: "default", Id: "p1"}}})
	old.archiveAll(dsn)

	restored.unbind("deleted")
	restored.issue("reissued", "new")
	// A user may have the name that the replay uses.
	restored.do(&fsmpb.Command{
		By: "archive", Origin: &fsmpb.Origin{Address: "192.0.2.1", RequestId: "r"},
		Op: &fsmpb.Command_PutBinding{PutBinding: &fsmpb.PutBinding{
			Name: "rebound", Subject: "rebound", Grant: &fsmpb.Grant{Role: fsmpb.Grant_ADMIN},
		}},
	})
	return restored, dsn
}

// wantLateReplay checks the result of the replay in a cluster from lateRestore.
func (l *log) wantLateReplay() {
	l.t.Helper()
	l.wantBindings("added VIEWER, demoted VIEWER, rebound ADMIN")
	l.wantTokens("reissued new")
	access := l.State().Access()
	if _, enrolled := access.Agent("default", "p1"); enrolled || !access.TokenRevoked("reissued") {
		l.t.Errorf("agent enrolled: %t, signed token revoked: %t", enrolled, access.TokenRevoked("reissued"))
	}
}

func TestLateReplayKeepsTheDecisionsOfUsers(t *testing.T) {
	t.Parallel()
	restored, dsn := lateRestore(t)
	restored.archiveAll(dsn)
	restored.wantLateReplay()
}

// Each leader applies one change, and is then deposed.
func TestInterruptedReplayIsFinishedByTheNextLeader(t *testing.T) {
	t.Parallel()
	restored, dsn := lateRestore(t)
	restored.do(&fsmpb.Command{Op: &fsmpb.Command_ConfigureArchive{
		ConfigureArchive: &fsmpb.ConfigureArchive{Settings: &fsmpb.ArchiveSettings{Enabled: true}},
	}})
	const changes = 6
	for term := uint64(1); term < changes; term++ {
		seq := restored.State().Seq()
		w := restored.start(dsn, term, beforeProposals(func(*fsmpb.Command) error {
			if restored.State().Seq() > seq {
				return fsm.Refusal(fsm.CodeNoLeader, "an election is in progress")
			}
			return nil
		}))
		testkit.Until(t, "the replay has failed", func() bool { return w.Status().State == wire.ArchiveDown })
		w.stop()
		if _, exists := restored.State().Access().Binding("brief"); exists {
			t.Fatal("the interrupted replay has left a binding that the old cluster had deleted")
		}
	}
	restored.start(dsn, changes)
	restored.drained()
	restored.wantLateReplay()
	open(t, dsn).want(fmt.Sprint(changes), "SELECT count(*) FROM fleet_events WHERE address <> '' AND request_id = ''")
}

// The user's change commits after the replay has decided, and before its own command.
func TestReplayYieldsToConcurrentChanges(t *testing.T) {
	t.Parallel()
	restored, dsn := lateRestore(t)
	races := map[string]func(){
		"put demoted": func() { restored.unbind("demoted") },
		"delete gone": func() { restored.bind("gone", fsmpb.Grant_VIEWER, "default") },
		"revoke gone": func() { restored.issue("gone", "new") },
	}
	restored.archiveAll(dsn, beforeProposals(func(c *fsmpb.Command) error {
		for _, key := range []string{
			"put " + c.GetPutBinding().GetName(), "delete " + c.GetDeleteBinding().GetName(), "revoke " + c.GetRevokeToken().GetName(),
		} {
			if race := races[key]; race != nil {
				delete(races, key)
				race()
			}
		}
		return nil
	}))
	restored.wantBindings("added VIEWER, gone VIEWER default, rebound ADMIN")
	restored.wantTokens("gone new, reissued new")
}

func TestLateReplayGrantsNothingToTheNextOwnerOfAName(t *testing.T) {
	t.Parallel()
	dsn := local.TestDatabase(t)
	old := newLogWithOperators(t, "narrowed")
	old.putTenant("recreated")
	old.putFleet("default", "deleted", "ann")
	restored := old.bootstrappedAs("c2")
	old.putTenant("newer")
	old.bind("newer", fsmpb.Grant_ADMIN, "newer")
	old.bind("recreated", fsmpb.Grant_ADMIN, "recreated")
	old.grant("ann", "fleet", "default", "deleted")
	old.grant("ann", "narrowed", "default", "deleted")
	old.grant("ann", "neighbor", "default", "edge")
	old.archiveAll(dsn)

	restored.putTenant("newer")
	restored.deleteTenant("recreated")
	restored.putTenant("recreated")
	restored.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteFleet{DeleteFleet: &fsmpb.DeleteFleet{Tenant: "default", Name: "deleted"}}})
	restored.archiveAll(dsn)
	restored.wantBindings("neighbor VIEWER default")
}

func TestReplayOutlastsANewEpochOrCluster(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]func(*log) *log{
		"restore in place": func(l *log) *log {
			l.restore(l.State(), "second")
			return l
		},
		"recovery": func(l *log) *log {
			l.st = l.st.Recovered("second")
			return l
		},
		"another new cluster": func(l *log) *log { return l.bootstrappedAs("c3") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			restored, dsn := lateRestore(t)
			restored = next(restored)
			restored.archiveAll(dsn)
			restored.wantLateReplay()

			// A later epoch does not repeat a finished replay, which would now find this event.
			open(t, dsn).run(`UPDATE fleet_events SET data = '{"name": "added"}' WHERE cluster = 'c' AND kind = 'binding_deleted'`)
			restored.restore(restored.State(), "third")
			restored.archiveAll(dsn)
			restored.wantLateReplay()
		})
	}
}

// A tenant that returns brings the backup's grants back, although users have used their names.
func TestReplayEndsGrantsThatASecondRestoreBroughtBack(t *testing.T) {
	t.Parallel()
	dsn := local.TestDatabase(t)
	old := newLogWithOperators(t)
	old.putTenant("shop")
	old.grant("ann", "leaked", "shop", "")
	backup, restored := old.State(), old.bootstrappedAs("c2")
	old.revoke("leaked")
	old.unbind("leaked")
	old.archiveAll(dsn)

	restored.deleteTenant("shop")
	restored.grant("kim", "leaked", "", "")
	restored.revoke("leaked")
	restored.unbind("leaked")
	restored.restore(backup, "second")
	restored.wantTokens("leaked ann")
	restored.archiveAll(dsn)
	restored.wantTokens("")
	restored.wantBindings("")
}

// dropEvents overflows the outbox, so that the events since the restore are lost.
func (l *log) dropEvents() {
	l.t.Helper()
	for _, limit := range []uint64{1, 1 << 20} {
		l.do(&fsmpb.Command{Op: &fsmpb.Command_ConfigureArchive{ConfigureArchive: &fsmpb.ConfigureArchive{
			Settings: &fsmpb.ArchiveSettings{Enabled: true, Overflow: fsmpb.ArchiveSettings_GAP, MaxOutboxBytes: limit},
		}}})
	}
}

func TestReplayGrantsNothingIfEventsWereLost(t *testing.T) {
	t.Parallel()
	restored, dsn := lateRestore(t)
	restored.issue("other", "new")
	restored.bind("gone", fsmpb.Grant_VIEWER, "")
	restored.dropEvents()
	restored.archiveAll(dsn)
	restored.wantBindings("demoted VIEWER, gone VIEWER, rebound ADMIN")
	restored.wantTokens("other new, reissued new")
}

// The token looks newer than its revocation, because the clock was ahead when it was issued.
func TestReplayDistrustsDatesAfterARewind(t *testing.T) {
	t.Parallel()
	dsn := local.TestDatabase(t)
	old := newLogWithOperators(t)
	old.advance(time.Hour)
	old.issue("leaked", "old")
	restored := old.bootstrappedAs("c2")
	old.advance(-time.Hour)
	old.do(&fsmpb.Command{Op: &fsmpb.Command_RewindTime{RewindTime: &fsmpb.RewindTime{}}})
	old.revoke("leaked")
	old.archiveAll(dsn)

	restored.dropEvents()
	restored.archiveAll(dsn)
	restored.wantTokens("")
}

func (w *writer) wantReplayedRevocations(want uint64) {
	w.t.Helper()
	inventory, err := w.Inventory(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	if got := inventory.ReplayedRevocations; got != want {
		w.t.Errorf("the inventory has %d replayed revocations, want %d", got, want)
	}
}

func TestReplayIsAuditedAndCountedForADay(t *testing.T) {
	t.Parallel()
	restored, dsn := lateRestore(t)
	restored.archiveAll(dsn)
	w := restored.start(dsn, 2)
	restored.putFleet("default", "edge", "ann")
	restored.drained()
	describe := func(e wire.AuditEntry) string { return e.What + " " + e.Detail }
	w.wantAudit(wire.AuditQuery{By: "archive"}, describe,
		"binding_put rebound", // by the user of that name
		"token_revoked gone", "token_revoked reissued", "agent_removed p1",
		"binding_put added", "binding_put demoted", "binding_deleted gone")
	w.wantReplayedRevocations(5)
	open(t, dsn).run("UPDATE archive_epochs SET created_at = created_at - interval '25 hours'")
	w.wantReplayedRevocations(0)
}

func TestReplayThatOnlyGrantsCountsNoRevocation(t *testing.T) {
	t.Parallel()
	dsn := local.TestDatabase(t)
	old := newLogWithOperators(t, "promoted", "returned")
	restored := old.bootstrappedAs("c2")
	old.bind("promoted", fsmpb.Grant_ADMIN, "")
	old.unbind("returned")
	old.bind("returned", fsmpb.Grant_OPERATOR, "")
	old.issue("later", "old")
	old.revoke("later")
	old.archiveAll(dsn)
	w := restored.start(dsn, 1)
	restored.drained()
	restored.wantBindings("promoted ADMIN, returned OPERATOR")
	w.wantReplayedRevocations(0)
}

// After a long outage, the outbox is full, so the state accepts only what takes access away.
func TestReplayFailsClosedWithAFullOutbox(t *testing.T) {
	t.Parallel()
	restored, dsn := lateRestore(t)
	w := restored.start(dsn, 1, with(func(c *archive.Config) { c.MaxOutboxBytes = 1 }))
	restored.drained()
	restored.wantBindings("rebound ADMIN")
	restored.wantTokens("reissued new")
	w.wantReplayedRevocations(5)
}
