package archive_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// grant creates or replaces a token and a binding with the same name.
func (l *log) grant(by, name, tenant, fleet string) {
	l.t.Helper()
	grant := &fsmpb.Grant{Role: fsmpb.Grant_VIEWER, Tenant: tenant, Fleet: fleet}
	l.do(&fsmpb.Command{By: by, Op: &fsmpb.Command_PutToken{PutToken: &fsmpb.PutToken{Name: name, Hash: []byte(by), Grant: grant}}})
	l.do(&fsmpb.Command{By: by, Op: &fsmpb.Command_PutBinding{PutBinding: &fsmpb.PutBinding{Name: name, Subject: name, Grant: grant}}})
}

func TestImplicitRevocationsAreReplayed(t *testing.T) {
	t.Parallel()
	for name, c := range short.Cases(map[string]struct{ by, quarantined, cleanup string }{
		"stored":             {"bob", "0", ""},
		"quarantined":        {"日本", "5", ""},
		"emptied quarantine": {"日本", "5", "DELETE FROM archive_quarantine"},
	}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dsn := database{encoding: "LATIN1", params: "client_encoding=UTF8"}.create(t)
			l := newLogWithOperators(t)
			l.do(&fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: "shop"}}})
			l.putFleet("default", "old", "ann")
			l.grant("ann", "cluster", "", "")
			l.grant("ann", "replaced", "", "")
			l.grant("ann", "tenant", "default", "")
			l.grant("ann", "neighbor", "default", "edge")
			l.grant("ann", "deleted-fleet", "default", "old")
			l.grant("ann", "deleted-tenant", "shop", "edge")
			restored := l.restoredAs("c2")

			l.grant(c.by, "replaced", "", "")
			l.grant("ann", "brief", "shop", "")
			l.do(&fsmpb.Command{By: c.by, Op: &fsmpb.Command_DeleteFleet{DeleteFleet: &fsmpb.DeleteFleet{Tenant: "default", Name: "old"}}})
			l.do(&fsmpb.Command{By: c.by, Op: &fsmpb.Command_DeleteTenant{DeleteTenant: &fsmpb.DeleteTenant{Name: "shop"}}})
			l.grant(c.by, "later", "default", "old")
			l.archiveAll(dsn)
			d := open(t, dsn)
			d.want(c.quarantined, "SELECT count(*) FROM archive_quarantine")
			if c.cleanup != "" {
				d.run(c.cleanup)
			}

			restored.grant("kim", "fresh", "shop", "")
			restored.grant("kim", "later", "default", "old")
			restored.archiveAll(dsn)
			restored.wantBindings("cluster VIEWER, fresh VIEWER shop, later VIEWER default, " +
				"neighbor VIEWER default, replaced VIEWER, tenant VIEWER default")
			var tokens []string
			for token := range restored.State().Access().Tokens("") {
				tokens = append(tokens, token.Name)
			}
			if got, want := strings.Join(tokens, " "), "cluster fresh later neighbor tenant"; got != want {
				t.Errorf("tokens: got %q, want %q", got, want)
			}
			if _, exists := restored.State().Fleet("default", "old"); !exists {
				t.Error("the restored fleet was deleted")
			}
		})
	}
}
