package archive_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// newLogWithOperators returns a cluster in which the named users are operators.
func newLogWithOperators(t *testing.T, names ...string) *log {
	l := newLog(t, "c", "e")
	l.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
	for _, name := range names {
		l.bind(name, fsmpb.Grant_OPERATOR, "")
	}
	return l
}

func (l *log) bind(name string, role fsmpb.Grant_Role, tenant string) {
	l.t.Helper()
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutBinding{PutBinding: &fsmpb.PutBinding{
		Name: name, Subject: name, Grant: &fsmpb.Grant{Role: role, Tenant: tenant},
	}}})
}

func (l *log) unbind(name string) {
	l.t.Helper()
	l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: name}}})
}

func (l *log) enrolEphemeral(proxy string) {
	l.t.Helper()
	hash := sha256.Sum256(nil)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: &fsmpb.PutJoinToken{
		Tenant: "default", Fleet: "edge", Name: "m1", Hash: hash[:], TtlMs: 1e9, Uses: 1, Proxy: proxy, Ephemeral: true, CreateFleet: true,
	}}})
	l.do(&fsmpb.Command{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{TokenHash: hash[:], KeyHash: hash[:], Enrolment: "m1"}}})
}

// restoredAs returns a new cluster that starts with a backup of the present state.
func (l *log) restoredAs(clusterID string) *log {
	st := l.State()
	return l.branch(&fsmpb.Identity{
		ClusterId: clusterID, Epoch: "first",
		ParentClusterId: st.Identity().ClusterId, ParentEpoch: st.Identity().Epoch, ParentSeq: st.Seq(),
	})
}

// archiveAll runs a writer until it has claimed the cursor and stored all events.
func (l *log) archiveAll(dsn string, options ...option) {
	l.t.Helper()
	l.putFleet("default", "edge", "ann")
	w := l.start(dsn, 1, options...)
	l.drained()
	w.stop()
}

func (l *log) wantBindings(want string) {
	l.t.Helper()
	var all []string
	for b := range l.State().Access().Bindings("") {
		all = append(all, strings.TrimSpace(fmt.Sprint(b.Name, " ", b.Grant.Role, " ", b.Grant.Tenant)))
	}
	if got := strings.Join(all, ", "); got != want {
		l.t.Errorf("bindings:\n got %s\nwant %s", got, want)
	}
}

// The side that reaches the database second starts the new epoch.
func TestCloneOnlyTakesAccessAway(t *testing.T) {
	t.Parallel()
	for name, cloneForks := range short.Cases(map[string]bool{"the clone forks": true, "production forks": false}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dsn := local.TestDatabase(t)
			production := newLogWithOperators(t, "deleted", "demoted", "narrowed", "promoted")
			restored := production.restoredAs("c2")
			production.bind("early", fsmpb.Grant_ADMIN, "")
			production.archiveAll(dsn)
			clone := production.branch(production.State().Identity())
			forked := production
			if cloneForks {
				production.archiveAll(dsn)
				forked = clone
			}
			clone.advance(time.Minute)
			clone.bind("tester", fsmpb.Grant_ADMIN, "")
			clone.unbind("deleted")
			clone.bind("demoted", fsmpb.Grant_VIEWER, "")
			clone.bind("narrowed", fsmpb.Grant_ADMIN, "default")
			clone.bind("promoted", fsmpb.Grant_ADMIN, "")
			clone.archiveAll(dsn)
			production.advance(2 * time.Minute)
			production.bind("late", fsmpb.Grant_ADMIN, "")
			production.archiveAll(dsn)

			var logged bytes.Buffer
			restored.archiveAll(dsn, func(_ *archive.Config, deps *archive.Deps, _ *archive.Archive) {
				deps.Log = slog.New(slog.NewTextHandler(&logged, nil))
			})
			restored.wantBindings("demoted VIEWER, early ADMIN, late ADMIN, narrowed OPERATOR default, promoted OPERATOR")
			if text := logged.String(); strings.Count(text, "skipped a grant") != 3 || !strings.Contains(text, "binding=tester") {
				t.Fatalf("the log:\n%s", text)
			}
			w := forked.start(dsn, 1)
			testkit.Until(t, "the status names both causes", func() bool {
				return strings.Contains(w.Status().Reason, "or a clone uses this database")
			})
		})
	}
}

func TestDescendantsRevokeExceptTrials(t *testing.T) {
	t.Parallel()
	dsn := local.TestDatabase(t)
	l := newLogWithOperators(t, "child", "grandchild", "older", "returned", "trial")
	older := l.restoredAs("older")
	l.archiveAll(dsn)
	restored := l.restoredAs("restored")
	child := l.restoredAs("child")
	trial := &log{t: t, st: l.State().RecoveredAs("t", "t"), stamp: l.stamp.Add(time.Minute)}
	l.unbind("returned")
	l.st = l.st.Recovered("e2")
	l.bind("returned", fsmpb.Grant_ADMIN, "")
	l.archiveAll(dsn)

	older.unbind("older")
	older.archiveAll(dsn)
	trial.bind("trial", fsmpb.Grant_VIEWER, "")
	trial.archiveAll(dsn)
	trial.st = trial.st.Recovered("t2")
	trial.unbind("trial")
	trial.archiveAll(dsn)
	child.bind("child", fsmpb.Grant_VIEWER, "")
	child.bind("tester", fsmpb.Grant_ADMIN, "")
	child.archiveAll(dsn)
	grandchild := child.restoredAs("grandchild")
	grandchild.unbind("grandchild")
	grandchild.archiveAll(dsn)

	restored.archiveAll(dsn)
	restored.wantBindings("child VIEWER, older OPERATOR, returned ADMIN, trial OPERATOR")
}

func TestAgentsThatExpireOnACopyStay(t *testing.T) {
	t.Parallel()
	dsn := local.TestDatabase(t)
	l := newLogWithOperators(t)
	l.enrolEphemeral("p1")
	restored := l.restoredAs("restored")
	staging := l.restoredAs("staging")
	staging.do(&fsmpb.Command{Op: &fsmpb.Command_ForgetProxies{ForgetProxies: &fsmpb.ForgetProxies{ChangedBefore: 1 << 62, Limit: 1}}})
	staging.archiveAll(dsn)
	open(t, dsn).want("expired", "SELECT data->>'cause' FROM fleet_events WHERE kind = 'agent_removed'")
	restored.archiveAll(dsn)
	if _, enrolled := restored.State().Access().Agent("default", "p1"); !enrolled {
		t.Error("the agent was removed")
	}
}

func TestFailedReplayLeavesNoAccess(t *testing.T) {
	t.Parallel()
	dsn := local.TestDatabase(t)
	l := newLogWithOperators(t, "deleted", "moved")
	restored := l.restoredAs("c2")
	l.unbind("deleted")
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: "newer"}}})
	l.bind("moved", fsmpb.Grant_VIEWER, "newer")
	l.archiveAll(dsn)

	restored.refuse = func(c *fsmpb.Command) error {
		if c.GetDeleteBinding() == nil {
			return nil
		}
		restored.refuse = nil
		return fsm.Refusal(fsm.CodeNoLeader, "an election is in progress")
	}
	restored.archiveAll(dsn)
	restored.wantBindings("")
}

func TestQuarantinedRevocationsAreReplayed(t *testing.T) {
	t.Parallel()
	for name, c := range short.Cases(map[string]struct{ params, cleanup string }{
		"emptied quarantine": {"", "DELETE FROM archive_quarantine"},
		"earlier release": {"&" + execMode, `DELETE FROM fleet_events WHERE kind = 'binding_deleted';
			UPDATE fleet_events SET data = data #- '{quarantined,data_base64}'`},
	}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dsn := database{encoding: "LATIN1", params: "client_encoding=UTF8" + c.params}.create(t)
			l := newLogWithOperators(t, "deleted", "stays")
			l.enrolEphemeral("p1")
			restored := l.restoredAs("c2")
			l.do(&fsmpb.Command{By: "日本", Op: &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: "deleted"}}})
			l.do(&fsmpb.Command{Op: &fsmpb.Command_RevokeCertificate{RevokeCertificate: &fsmpb.RevokeCertificate{Fingerprint: "f", Message: "日本"}}})
			l.do(&fsmpb.Command{Op: &fsmpb.Command_RemoveAgent{RemoveAgent: &fsmpb.RemoveAgent{Tenant: "default", Id: "p1", Message: "日本"}}})
			l.archiveAll(dsn)
			d := open(t, dsn)
			d.want("3", "SELECT count(*) FROM archive_quarantine")
			d.run(c.cleanup)

			restored.archiveAll(dsn)
			restored.wantBindings("stays OPERATOR")
			access := restored.State().Access()
			if _, enrolled := access.Agent("default", "p1"); enrolled || !access.Revoked("f") {
				t.Errorf("agent enrolled: %v, certificate revoked: %v", enrolled, access.Revoked("f"))
			}
		})
	}
}
