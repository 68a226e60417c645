package archive_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// request applies a command as if ann had sent it to the API.
func (l *log) request(c *fsmpb.Command) {
	l.t.Helper()
	c.By, c.Origin = "ann", &fsmpb.Origin{Address: "192.0.2.1", RequestId: "r"}
	l.advance(time.Second)
	l.do(c)
}

// wantAudit checks the descriptions of a query's entries, oldest first. It reads them one by one.
func (w *writer) wantAudit(q wire.AuditQuery, describe func(wire.AuditEntry) string, want ...string) {
	w.t.Helper()
	var got []string
	for q.Limit = 1; ; {
		page, err := w.Audit(w.t.Context(), q)
		if err != nil {
			w.t.Fatal(err)
		}
		for _, e := range page.Items {
			got = slices.Insert(got, 0, strings.Join(strings.Fields(describe(e)), " "))
		}
		if q.Cursor = page.Next; q.Cursor == "" {
			break
		}
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("%+v has the entries\n%q, want\n%q", q, got, want)
	}
}

func (d db) awaitRows(table string, n int) {
	d.t.Helper()
	testkit.Until(d.t, fmt.Sprintf("%s has %d rows", table, n), func() bool {
		return d.text("SELECT count(*) FROM "+table) == fmt.Sprint(n)
	})
}

func TestAuditShowsGrantsToTheirAdmins(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: "shop"}}})
	putToken := func(name, tenant string) {
		l.request(&fsmpb.Command{Op: &fsmpb.Command_PutToken{PutToken: &fsmpb.PutToken{
			Name: name, Hash: []byte("h"), Grant: &fsmpb.Grant{Role: fsmpb.Grant_ADMIN, Tenant: tenant},
		}}})
	}
	l.request(&fsmpb.Command{Op: &fsmpb.Command_PutBinding{PutBinding: &fsmpb.PutBinding{
		Name: "b", Group: "web", Grant: &fsmpb.Grant{Role: fsmpb.Grant_OPERATOR, Tenant: "shop", Fleet: "edge"},
	}}})
	putToken("root", "")
	putToken("ci", "shop")
	putToken("ci", "default")
	l.request(&fsmpb.Command{Op: &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: "ci"}}})
	l.request(&fsmpb.Command{Op: &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: "b"}}})
	w := l.start(dsn, 1)
	l.drained()

	describe := func(e wire.AuditEntry) string {
		text := e.What + " " + e.Detail
		for i, g := range []*wire.AuditGrant{e.Grant, e.PreviousGrant} {
			if g != nil {
				text += fmt.Sprintf(" %c%s %s %s %s", "+-"[i], g.Role, g.Tenant, g.Fleet, g.Group)
			}
		}
		return text
	}
	const bound, unbound = "binding_put b +operator shop edge web", "binding_deleted b -operator shop edge web"
	const revoked = "token_revoked ci -admin default"
	w.wantAudit(wire.AuditQuery{}, describe,
		bound, "token_put root +admin", "token_put ci +admin shop", "token_put ci +admin default -admin shop", revoked, unbound)
	w.wantAudit(wire.AuditQuery{Tenant: "shop"}, describe, bound, "token_put ci +admin shop", "token_put ci -admin shop", unbound)
	w.wantAudit(wire.AuditQuery{Tenant: "default"}, describe, "token_put ci +admin default", revoked)
	w.wantAudit(wire.AuditQuery{Tenant: "shop", Fleet: "edge"}, describe, bound, unbound)
	w.wantAudit(wire.AuditQuery{Fleet: "edge"}, describe, bound, unbound)
	w.wantAudit(wire.AuditQuery{Tenant: "shop", By: "bob"}, describe)
	w.wantAudit(wire.AuditQuery{Tenant: "shop", Outcome: wire.OutcomeRefused}, describe)

	history, err := w.History(t.Context(), "shop", wire.HistoryQuery{})
	if err != nil || len(history.Items) != 1 {
		t.Errorf("viewers should see only the tenant's creation: %+v, %v", history, err)
	}
}

func TestAuditShowsApprovals(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	strategy := fsm.Preset("now")
	strategy.Preset, strategy.Steps = "", append([]*fsmpb.StrategyStep{{Proxies: 1, Approval: true}}, strategy.Steps...)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
		Tenant: "default", Name: "edge", Settings: &fsmpb.FleetSettings{Strategy: strategy},
	}}})
	l.change("edge", []*fsmpb.Resource{cluster("web", "1")})
	l.do(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{
		Verdicts: []*fsmpb.RolloutVerdict{{Tenant: "default", Fleet: "edge", To: 1, Action: fsmpb.RolloutVerdict_ADVANCE}},
	}}})
	l.request(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: "edge", Upsert: []*fsmpb.Resource{cluster("web", "2")}, Strategy: fsm.Preset("now"),
	}}})
	w := l.start(dsn, 1)
	l.drained()
	describe := func(e wire.AuditEntry) string { return e.What + " " + e.Detail + " " + e.Approval }
	w.wantAudit(wire.AuditQuery{}, describe, "revision_created revision 2 skipped")
}

func describeCaller(e wire.AuditEntry) string {
	return strings.Join([]string{e.What, e.Tenant, e.By, e.Address, e.Credential}, " ")
}

func TestAuditHidesOutsidersFromATenant(t *testing.T) {
	t.Parallel()
	denial := wire.AuditEntry{
		At: time.Now(), What: "putFleet", Tenant: "default", By: "eve", Address: "192.0.2.9", Credential: "c7", Outsider: true,
	}
	begin := func(l *log) (*writer, db) {
		dsn := local.TestDatabase(t)
		w, d := l.start(dsn, 1), open(t, dsn)
		l.drained()
		w.Refused(denial)
		d.awaitRows("refusals", 1)
		return w, d
	}
	const whole = "putFleet default eve 192.0.2.9 c7"
	w, _ := begin(raised(t, "c", "e", time.Now().Add(-time.Hour)))
	w.wantAudit(wire.AuditQuery{By: "eve"}, describeCaller, whole)
	w.wantAudit(wire.AuditQuery{Tenant: "default", By: "eve", ShowOutsiders: true}, describeCaller, whole)
	w.wantAudit(wire.AuditQuery{Tenant: "default"}, describeCaller, "putFleet default")
	w.wantAudit(wire.AuditQuery{Tenant: "default", By: "eve"}, describeCaller)

	// Older nodes show a tenant all of its rows.
	_, d := begin(newLog(t, "c", "e"))
	d.want("1", "SELECT count(*) FROM refusals WHERE tenant = '' AND by = 'eve' AND detail LIKE '%default%'")
}

func TestAuditFilterFindsClaimedNames(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	w, d := l.start(dsn, 1), open(t, dsn)
	l.drained()
	for i, by := range []string{"token:ci", "token:ci" + wire.Unverified, "token:cd" + wire.Unverified} {
		w.Refused(wire.AuditEntry{At: time.Unix(0, l.State().Stamp()).Add(time.Duration(i) * time.Second), By: by})
	}
	d.awaitRows("refusals", 3)
	w.wantAudit(wire.AuditQuery{By: "token:ci"}, describeCaller, "token:ci", "token:ci (unverified)")
}

// failInserts makes the inserts into a table fail with an SQLSTATE, and returns a function that waits
// for such a failure. A sequence counts them, because it is not rolled back.
func (d db) failInserts(table, sqlstate string) (await func()) {
	d.t.Helper()
	d.run(fmt.Sprintf(`CREATE SEQUENCE %[1]s_failures;
		CREATE FUNCTION fail_%[1]s() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			PERFORM nextval('%[1]s_failures');
			RAISE EXCEPTION 'failure' USING ERRCODE = '%[2]s';
		END $$;
		CREATE TRIGGER fail BEFORE INSERT ON %[1]s EXECUTE FUNCTION fail_%[1]s()`, table, sqlstate))
	return func() {
		testkit.Until(d.t, "an insert has failed", func() bool {
			return d.text("SELECT is_called::text FROM "+table+"_failures") == "true"
		})
	}
}

const cannotConnectNow = "57P03"

func TestDenialsOutlastAnOutage(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	w, d := l.start(dsn, 1), open(t, dsn)
	l.drained()
	awaitFailure := d.failInserts("refusals", cannotConnectNow)
	w.Refused(wire.AuditEntry{At: time.Now(), By: "during", RequestID: "r1"})
	awaitFailure()
	d.run("DROP TRIGGER fail ON refusals")
	w.Refused(wire.AuditEntry{At: time.Now(), By: "after", RequestID: "r2"})
	testkit.Until(t, "the later denial is stored", func() bool {
		return d.text("SELECT count(*) FROM refusals WHERE by = 'after'") == "1"
	})
	d.want("1", "SELECT count(*) FROM refusals WHERE by = 'during'")
}

// waitingAuditEntries is the limit of each queue.
const waitingAuditEntries = 10_000

func TestDenialsCannotDisplaceAnAction(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	registry := prometheus.NewRegistry()
	w := l.start(dsn, 1, func(_ *archive.Config, deps *archive.Deps, _ *archive.Archive) { deps.Registry = registry })
	d := open(t, dsn)
	l.drained()
	d.failInserts("refusals", cannotConnectNow)
	awaitFailure := d.failInserts("admin_actions", cannotConnectNow)
	for range waitingAuditEntries + 5 {
		w.Refused(wire.AuditEntry{At: time.Now(), What: "putFleet"})
	}
	w.RecordAction(wire.AuditEntry{At: time.Now(), What: "getSnapshot", By: "root", Address: "192.0.2.1", Credential: "c7"})
	awaitFailure()
	d.run("DROP TRIGGER fail ON admin_actions")
	d.awaitRows("admin_actions", 1)

	const action = "getSnapshot root 192.0.2.1 c7"
	w.wantAudit(wire.AuditQuery{}, describeCaller, action)
	w.wantAudit(wire.AuditQuery{By: "root", Outcome: wire.OutcomeApplied}, describeCaller, action)
	w.wantAudit(wire.AuditQuery{Outcome: wire.OutcomeRefused}, describeCaller)
	w.wantAudit(wire.AuditQuery{Tenant: "default"}, describeCaller)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	dropped := map[string]float64{}
	for _, family := range families {
		dropped[family.GetName()] = family.GetMetric()[0].GetCounter().GetValue()
	}
	if dropped["ecp_archive_refusals_dropped_total"] != 5 || dropped["ecp_archive_actions_dropped_total"] != 0 {
		t.Errorf("the counters are %v", dropped)
	}
}

func TestRejectedAuditEntriesDoNotBlockLaterOnes(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	w, d := l.start(dsn, 1), open(t, dsn)
	l.drained()
	const checkViolation = "23514"
	awaitFailure := d.failInserts("refusals", checkViolation)
	w.Refused(wire.AuditEntry{At: time.Now(), By: "rejected"})
	awaitFailure()
	d.run("DROP TRIGGER fail ON refusals")
	w.Refused(wire.AuditEntry{At: time.Now(), By: "later", Detail: strings.Repeat("x", 1<<20)})
	d.awaitRows("refusals", 1)
	d.want("later 1024", "SELECT by || ' ' || length(detail) FROM refusals")
}

// The row that the test inserts stands for a commit whose response was lost.
func TestRetriedAuditEntriesAreStoredOnce(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	w, d := l.start(dsn, 1), open(t, dsn)
	l.drained()
	awaitFailure := d.failInserts("admin_actions", cannotConnectNow)
	at := time.Now()
	w.RecordAction(wire.AuditEntry{At: at, RequestID: "r1"})
	awaitFailure()
	d.run("SET session_replication_role = replica") // the trigger ignores this session
	d.run("INSERT INTO admin_actions VALUES ('c', $1, 'node-1', '', '', '', '', '', 'r1', '', '')", at)
	testkit.Until(t, "the node has found its batch", func() bool { return w.WaitingActions() == 0 })
	d.want("1", "SELECT count(*) FROM admin_actions")
}

func TestStoppingNodeStoresItsActions(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	w := l.start(dsn, 1, func(_ *archive.Config, _ *archive.Deps, a *archive.Archive) {
		if a != nil {
			a.SetFlushTimeout(testkit.Patience)
		}
	})
	l.drained()
	w.RecordAction(wire.AuditEntry{At: time.Now(), What: "removeNode"})
	w.stop()
	open(t, dsn).want("removeNode", "SELECT what FROM admin_actions")
}

// A follower is upgraded before the leader, which migrates the schema.
func TestAuditWorksBeforeTheMigration(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), newLog(t, "c", "e")
	w, d := l.start(dsn, 1), open(t, dsn)
	l.drained()
	d.run("ALTER TABLE admin_actions RENAME TO later; ALTER TABLE refusals DROP COLUMN outsider")
	w.RecordAction(wire.AuditEntry{At: time.Now(), What: "drainNode"})
	w.Refused(wire.AuditEntry{At: time.Now(), What: "putFleet", Tenant: "default", By: "eve", Outsider: true})
	d.awaitRows("refusals", 1)
	w.wantAudit(wire.AuditQuery{}, describeCaller, "putFleet eve")
	d.run("ALTER TABLE later RENAME TO admin_actions")
	d.awaitRows("admin_actions", 1)
}
