package archive_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestAudit: writes with where they came from, and refusals, in one order and page by page. The next owner of a
// tenant's name does not see them.
func TestAudit(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	from := func(c *fsmpb.Command, address string) *fsmpb.Command {
		c.By, c.Origin = "ann", &fsmpb.Origin{Address: address, RequestId: "r", Credential: "token:ci"}
		return c
	}
	tenant := &fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: "shop"}}}
	l.do(from(tenant, "192.0.2.1"))
	w, d := l.start(dsn, 1), open(t, dsn)
	l.drained() // the tables exist now
	for n := range 3 {
		l.advance(time.Minute)
		l.do(from(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "shop", Name: fmt.Sprint("f", n)}}}, "192.0.2.2"))
		w.Refused(wire.AuditEntry{
			At: time.Unix(0, l.State().Stamp()).Add(time.Second), What: "putFleet", Tenant: "shop", By: "eve", Address: "192.0.2.9",
			RequestID: fmt.Sprint("r", n), Detail: "no \x00 right",
		})
	}
	l.putFleet("shop", "unasked", "xds") // no request has caused it
	testkit.Until(t, "everything is stored", func() bool {
		return d.text(`SELECT (SELECT count(*) FROM refusals) + (SELECT count(*) FROM fleet_events WHERE address <> '')`) == "7"
	})
	read := func(q wire.AuditQuery) (said string) {
		t.Helper()
		for {
			page, err := w.Audit(t.Context(), q)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range page.Items {
				said += fmt.Sprintf("%s %s %s %s;", e.Outcome, e.What, e.Fleet, e.Address)
			}
			if q.Cursor = page.Next; q.Cursor == "" {
				return said
			}
		}
	}
	const refused = "refused putFleet  192.0.2.9;"
	all := refused + "applied fleet_put f2 192.0.2.2;" + refused + "applied fleet_put f1 192.0.2.2;" + refused + "applied fleet_put f0 192.0.2.2;" +
		"applied tenant_put  192.0.2.1;"
	for name, c := range map[string]struct {
		q    wire.AuditQuery
		want string
	}{
		"all": {wire.AuditQuery{}, all}, "one by one": {wire.AuditQuery{Limit: 1}, all}, "of the tenant": {wire.AuditQuery{Tenant: "shop", Limit: 2}, all},
		"of another": {wire.AuditQuery{Tenant: "default"}, ""}, "refused": {wire.AuditQuery{Outcome: "refused"}, refused + refused + refused},
		"of a fleet": {wire.AuditQuery{Fleet: "f1"}, "applied fleet_put f1 192.0.2.2;"}, "by eve": {wire.AuditQuery{By: "eve", Outcome: "applied"}, ""},
	} {
		if got := read(c.q); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, c.want)
		}
	}
	for _, fleet := range []string{"f0", "f1", "f2", "unasked"} {
		l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteFleet{DeleteFleet: &fsmpb.DeleteFleet{Tenant: "shop", Name: fleet}}})
	}
	l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteTenant{DeleteTenant: &fsmpb.DeleteTenant{Name: "shop"}}})
	l.advance(time.Minute)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: "shop"}}})
	if got := read(wire.AuditQuery{Tenant: "shop"}); got != "" {
		t.Errorf("the next owner reads %s", got)
	}
	if _, err := w.Audit(t.Context(), wire.AuditQuery{Cursor: "x"}); err == nil {
		t.Error("any cursor is taken")
	}
}

// A cluster that began with a backup has the audit of the one before it, until it began.
func TestAuditOverClusters(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Hour))
	write := func(l *log, fleet string) {
		l.do(&fsmpb.Command{By: "ann", Origin: &fsmpb.Origin{Address: "192.0.2.1", RequestId: "r"}, Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: fleet}}})
	}
	write(l, "old")
	l.start(dsn, 1)
	l.drained()
	child := l.branch(&fsmpb.Identity{ClusterId: "c2", Epoch: "e2", ParentClusterId: "c", ParentEpoch: "e", ParentSeq: l.State().Seq()})
	write(l, "after-the-backup")
	l.drained()
	write(child, "new")
	w := child.start(dsn, 1)
	child.drained()
	page, err := w.Audit(t.Context(), wire.AuditQuery{})
	if err != nil {
		t.Fatal(err)
	}
	said := map[string]bool{}
	for _, e := range page.Items {
		said[e.Fleet] = true
	}
	if len(page.Items) != 3 || !said["old"] || !said["after-the-backup"] || !said["new"] {
		t.Errorf("%+v", page.Items)
	}
}
