package fsm_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func putBinding(name, subject string, role fsmpb.Grant_Role, tenant, fleet string) *fsmpb.Command {
	return &fsmpb.Command{By: "ann", Op: &fsmpb.Command_PutBinding{PutBinding: &fsmpb.PutBinding{
		Name: name, Subject: subject, Grant: &fsmpb.Grant{Role: role, Tenant: tenant, Fleet: fleet},
	}}}
}

func deleteBinding(name string) *fsmpb.Command {
	return &fsmpb.Command{By: "ann", Op: &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: name}}}
}

func putToken(name string, expires int64, tenant string) *fsmpb.Command {
	return &fsmpb.Command{By: "ann", Op: &fsmpb.Command_PutToken{PutToken: &fsmpb.PutToken{
		Name: name, Hash: []byte("hash of " + name), ExpiresAt: expires, Grant: &fsmpb.Grant{Role: fsmpb.Grant_VIEWER, Tenant: tenant},
	}}}
}

func revokeToken(name string) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: name}}}
}

func revoke(fingerprint string, notAfter int64) *fsmpb.Command {
	return &fsmpb.Command{By: "ann", Op: &fsmpb.Command_RevokeCertificate{RevokeCertificate: &fsmpb.RevokeCertificate{
		Fingerprint: fingerprint, NotAfter: notAfter,
	}}}
}

func TestBindings(t *testing.T) {
	m := newMachine(t)
	before := m.state.Access()
	if r := m.ok(putBinding("b", "cy", fsmpb.Grant_OPERATOR, "default", "edge")); !r.Created {
		t.Errorf("got %v", r)
	}
	if m.state.Access() == before {
		t.Error("whoever compares pointers misses the change")
	}
	if r := m.ok(putBinding("b", "cy", fsmpb.Grant_OPERATOR, "default", "edge")); !r.Unchanged {
		t.Errorf("got %v", r)
	}
	if got := m.state.Access().GrantsOf("cy", []string{"", "ops"}); len(got) != 1 || got[0].Fleet != "edge" {
		t.Errorf("grants: %v", got)
	}
	if got := m.state.Access().GrantsOf("", []string{""}); len(got) != 0 {
		t.Errorf("nobody has %v", got)
	}
	m.refused(fsm.CodeInvalid, putBinding("", "cy", fsmpb.Grant_VIEWER, "", ""))
	m.refused(fsm.CodeInvalid, putBinding("x", "", fsmpb.Grant_VIEWER, "", ""))
	m.refused(fsm.CodeInvalid, putBinding("x", "cy", fsmpb.Grant_NONE, "", ""))
	m.refused(fsm.CodeInvalid, putBinding("x", "cy", 9, "", ""))
	m.refused(fsm.CodeInvalid, putBinding("x", "cy", fsmpb.Grant_VIEWER, "", "edge"))
	m.refused(fsm.CodeTenantNotFound, putBinding("x", "cy", fsmpb.Grant_VIEWER, "none", ""))
	m.refused(fsm.CodeBindingNotFound, deleteBinding("x"))
	m.ok(deleteBinding("b"))
	if got := m.state.Access().GrantsOf("cy", nil); len(got) != 0 {
		t.Errorf("grants: %v", got)
	}
	old := founded(t, fsm.LevelIdentity-1)
	old.refused(fsm.CodeInvalid, putBinding("b", "cy", fsmpb.Grant_ADMIN, "", ""))
}

func putEmailBinding(name, email, tenant string) *fsmpb.Command {
	c := putBinding(name, "", fsmpb.Grant_ADMIN, tenant, "")
	c.GetPutBinding().Email = email
	return c
}

func TestEmailBindings(t *testing.T) {
	const email = "kim@example.com"
	m := newMachine(t)
	m.ok(putTenant("acme"))
	m.ok(putEmailBinding("kim", "other@example.com", "acme"))
	if r := m.ok(putEmailBinding("kim", email, "acme")); r.Unchanged {
		t.Error("another address is no change")
	}
	if r := m.ok(putEmailBinding("kim", email, "acme")); !r.Unchanged {
		t.Errorf("got %v", r)
	}
	both := putEmailBinding("both", email, "")
	both.GetPutBinding().Group = "ops"
	m.refused(fsm.CodeInvalid, both)
	m.ok(putBinding("subject", "sub@example.com", fsmpb.Grant_ADMIN, "", ""))

	sum := m.take(m)
	m.ok(deleteTenant("acme"))
	m.ok(restore(sum, "e2"))
	wantCounted(t, m.state)
	access := m.state.Access()
	for address, want := range map[string]int{email: 1, "KIM@Example.COM": 1, "\u212aim@example.com": 0, "sub@example.com": 0, "": 0} {
		if got := access.GrantsOfEmail(address); len(got) != want {
			t.Errorf("%+q has %v", address, got)
		}
	}
	// This is also all that a binary without the email field sees.
	if got := append(access.GrantsOf(email, []string{email}), access.GrantsOf("", []string{""})...); len(got) > 0 {
		t.Errorf("a subject or group has %v", got)
	}
}

// TestEmailBindingsBelowTheirLevel: the result is that of a binary that does not know the field.
func TestEmailBindingsBelowTheirLevel(t *testing.T) {
	c := putEmailBinding("kim", "kim@example.com", "")
	if got := fsm.RequiredLevel(c); got != fsm.LevelOperations {
		t.Errorf("the required level is %d", got)
	}
	old := founded(t, fsm.LevelOperations-1)
	old.refused(fsm.CodeInvalid, c)
	c.GetPutBinding().Subject = "kim"
	old.ok(c)
	if b, _ := old.state.Access().Binding("kim"); b.GetEmail() != "" {
		t.Errorf("stored %v", b)
	}
}

// TestRightsEndWithTheirOwner: the next fleet or tenant of the name does not inherit them.
func TestRightsEndWithTheirOwner(t *testing.T) {
	m := newMachine(t)
	m.ok(putTenant("acme"))
	m.ok(putFleet("acme", "edge"))
	m.ok(putBinding("fleet", "cy", fsmpb.Grant_ADMIN, "acme", "edge"))
	m.ok(putBinding("tenant", "cy", fsmpb.Grant_ADMIN, "acme", ""))
	m.ok(putBinding("all", "cy", fsmpb.Grant_VIEWER, "", ""))
	m.ok(putToken("ci", 0, "acme"))
	m.ok(deleteFleet("acme", "edge", false))
	if got := m.state.Access().GrantsOf("cy", nil); len(got) != 2 {
		t.Errorf("after the fleet: %v", got)
	}
	m.ok(deleteTenant("acme"))
	if got := m.state.Access().GrantsOf("cy", nil); len(got) != 1 || got[0].Tenant != "" {
		t.Errorf("after the tenant: %v", got)
	}
	if _, ok := m.state.Access().Token("ci"); ok {
		t.Error("the tenant's token is left")
	}
}

// TestARestoreUndoesNoRevocation, but brings the rights of a tenant back that it brings back.
func TestARestoreUndoesNoRevocation(t *testing.T) {
	m := newMachine(t)
	m.ok(putTenant("acme"))
	m.ok(putBinding("cy", "cy", fsmpb.Grant_ADMIN, "acme", ""))
	m.ok(putBinding("eve", "eve", fsmpb.Grant_ADMIN, "", ""))
	m.ok(putToken("leaked", 0, ""))
	sum := m.take(m)
	m.ok(deleteBinding("eve"))
	m.ok(revokeToken("leaked"))
	m.ok(revoke("aa", 0))
	m.ok(deleteTenant("acme"))
	m.ok(putTenant("new"))
	m.ok(putBinding("new", "bea", fsmpb.Grant_ADMIN, "new", ""))
	m.ok(restore(sum, "e2"))
	access := m.state.Access()
	if len(access.GrantsOf("eve", nil)) != 0 || len(access.GrantsOf("bea", nil)) != 0 || !access.Revoked("aa") {
		t.Error("the restore has given rights back")
	}
	if _, ok := access.Token("leaked"); ok {
		t.Error("the revoked token is back")
	}
	if len(access.GrantsOf("cy", nil)) != 1 {
		t.Error("the tenant came back without its administrator")
	}
	wantCounted(t, m.state)
}

func TestWhatHasExpiredIsForgotten(t *testing.T) {
	m := founded(t, fsm.LevelTime-1) // see TestRewindRevivesNoCredential for later levels
	soon := m.now + 5e6
	m.ok(putToken("short", soon, ""))
	m.ok(revoke("aa", soon))
	m.ok(revoke("bb", 0))
	m.now = soon
	m.refused(fsm.CodeInvalid, revoke("cc", soon))
	m.ok(revoke("dd", soon+1e9))
	m.ok(putToken("long", 0, ""))
	access := m.state.Access()
	if _, ok := access.Token("short"); ok || access.Revoked("aa") || !access.Revoked("bb") || !access.Revoked("dd") {
		t.Error("the wrong ones are left")
	}
	if r := m.ok(revoke("bb", 0)); !r.Unchanged {
		t.Errorf("got %v", r)
	}
	m.refused(fsm.CodeTokenNotFound, revokeToken("short"))
	restored, err := fsm.ReadSnapshot(bytes.NewReader(snapshot(t, m.state)))
	if err != nil || !restored.Access().Revoked("dd") || !bytes.Equal(snapshot(t, restored), snapshot(t, m.state)) {
		t.Errorf("the snapshot lacks some: %v", err)
	}
}

// TestSecretsOfFleets: operators of one fleet do not touch what others use, nor learn of it.
func TestSecretsOfFleets(t *testing.T) {
	m := newMachine(t)
	m.ok(putFleet("default", "edge"))
	of := func(name, content string, within []string, fleets ...string) *fsmpb.Command {
		c := putSecret(name, content)
		c.GetPutSecret().Fleets, c.GetPutSecret().Within = fleets, within
		return c
	}
	edge := []string{"edge"}
	m.ok(of("tls", "1", edge, "edge"))
	m.ok(of("tls", "2", edge, "edge"))
	m.ok(of("mesh", "1", nil, "mesh"))
	m.ok(of("shared", "1", nil))
	for _, name := range []string{"mesh", "shared"} {
		m.refused(fsm.CodeSecretTaken, of(name, "2", edge, "edge"))
		gone := deleteSecret(name)
		gone.GetDeleteSecret().Within = edge
		m.refused(fsm.CodeSecretNotFound, gone)
	}
	needs := func(secret string) string {
		c := change("edge", resource(fsm.TypeListener, "l", secret))
		c.GetChangeFleet().Upsert[0].References = []*fsmpb.Reference{{Kind: fsmpb.Reference_SECRET, Name: secret, Path: "p", Ours: true}}
		var said []string
		for _, w := range m.ok(c).Warnings {
			said = append(said, strings.ReplaceAll(w.Detail, secret, "?"))
		}
		return strings.Join(said, "\n")
	}
	if said := needs("shared") + needs("tls"); said != "" {
		t.Errorf("warned of %s", said)
	}
	if foreign, absent := needs("mesh"), needs("none"); foreign == "" || foreign != absent {
		t.Errorf("%q tells that there is such a secret, %q that there is none", foreign, absent)
	}
}

func TestOriginOfEvents(t *testing.T) {
	for level, want := range map[uint32]string{fsm.LevelIdentity: "192.0.2.1", fsm.LevelIdentity - 1: ""} {
		m := founded(t, level)
		c := putFleet("default", "edge")
		c.Origin = &fsmpb.Origin{Address: "192.0.2.1"}
		m.ok(c)
		if got := m.events[0].Origin.GetAddress(); got != want {
			t.Errorf("level %d: the event came from %q", level, got)
		}
	}
}

func TestGrantOfAnotherTenant(t *testing.T) {
	t.Parallel()
	token := func(tenant string) *fsmpb.Command {
		c := putToken("ci", 0, tenant)
		c.GetPutToken().SameTenant = true
		return c
	}
	binding := func(tenant string) *fsmpb.Command {
		c := putBinding("ci", "cy", fsmpb.Grant_VIEWER, tenant, "")
		c.GetPutBinding().SameTenant = true
		return c
	}
	for _, put := range []func(string) *fsmpb.Command{token, binding} {
		for _, move := range [][2]string{{"acme", "default"}, {"acme", ""}, {"", "acme"}} {
			m := founded(t, fsm.LevelSafeDefaults)
			m.ok(putTenant("acme"))
			m.ok(put(move[0]))
			m.refused(fsm.CodeNameTaken, put(move[1]))
			m.ok(put(move[0]))

			older := founded(t, fsm.LevelSafeDefaults-1)
			older.ok(putTenant("acme"))
			older.ok(put(move[0]))
			older.ok(put(move[1]))
		}
	}

	m := founded(t, fsm.LevelSafeDefaults)
	m.ok(putTenant("acme"))
	m.ok(putToken("ci", 1, "acme")) // expired long ago
	m.ok(token("default"))
}
