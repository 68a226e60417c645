package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// withGrants returns a machine whose tenant acme has the tokens ci and spare, and the bindings ops and spare.
func withGrants(t *testing.T, level uint32) *machine {
	m := founded(t, level)
	m.ok(putTenant("acme"))
	m.ok(putTenant("other"))
	m.ok(putToken("ci", 0, "acme"))
	m.ok(putToken("spare", 0, "acme"))
	m.ok(putBinding("ops", "eve", fsmpb.Grant_OPERATOR, "acme", ""))
	m.ok(putBinding("spare", "bea", fsmpb.Grant_ADMIN, "acme", "edge"))
	return m
}

// wantGrants checks the names of the tokens, and then of the bindings, of the tenant acme.
func (m *machine) wantGrants(want ...string) {
	m.t.Helper()
	var got []string
	for k := range m.state.Access().Tokens("") {
		if k.Grant.Tenant == "acme" {
			got = append(got, k.Name)
		}
	}
	for b := range m.state.Access().Bindings("") {
		if b.Grant.Tenant == "acme" {
			got = append(got, b.Name)
		}
	}
	if !slices.Equal(got, want) {
		m.t.Errorf("the tenant has the grants %q, want %q", got, want)
	}
	wantCounted(m.t, m.state)
}

func TestRestoredTenantLacksEndedGrants(t *testing.T) {
	type commands = []*fsmpb.Command
	all := []string{"ci", "spare", "ops", "spare"}
	withoutToken := []string{"spare", "ops", "spare"}
	withoutBinding := []string{"ci", "spare", "spare"}
	ops := func(subject string, role fsmpb.Grant_Role, tenant, fleet string) *fsmpb.Command {
		return putBinding("ops", subject, role, tenant, fleet)
	}
	for _, c := range []struct {
		name  string
		after commands
		want  []string
	}{
		{"nothing", nil, all},
		{"a revoked token", commands{revokeToken("ci")}, withoutToken},
		{"a replaced token", commands{putToken("ci", 0, "acme")}, withoutToken},
		{"a token that moved", commands{putToken("ci", 0, "other"), revokeToken("ci")}, withoutToken},
		{"a deleted binding", commands{deleteBinding("ops")}, withoutBinding},
		{"a lower role", commands{ops("eve", fsmpb.Grant_VIEWER, "acme", "")}, withoutBinding},
		{"a smaller scope", commands{ops("eve", fsmpb.Grant_ADMIN, "acme", "edge")}, withoutBinding},
		{"another holder", commands{ops("cy", fsmpb.Grant_OPERATOR, "acme", "")}, withoutBinding},
		{"a higher role", commands{ops("eve", fsmpb.Grant_ADMIN, "acme", "")}, all},
		{"a wider scope", commands{putBinding("spare", "bea", fsmpb.Grant_ADMIN, "acme", "")}, all},
		{"widened and deleted", commands{ops("eve", fsmpb.Grant_ADMIN, "", ""), deleteBinding("ops")}, withoutBinding},
		{"a deleted fleet", commands{putFleet("acme", "edge"), deleteFleet("acme", "edge", false)}, all},
		{
			"the name in another tenant",
			commands{deleteTenant("acme"), putToken("ci", 0, "other"), revokeToken("ci"), putTenant("acme")},
			all,
		},
		{
			"revoked in the tenant's successor",
			commands{deleteTenant("acme"), putTenant("acme"), ops("eve", fsmpb.Grant_OPERATOR, "acme", ""), deleteBinding("ops")},
			withoutBinding,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := withGrants(t, fsm.SupportedLevel)
			sum := m.take(m)
			for _, command := range c.after {
				m.ok(command)
			}
			m.ok(deleteTenant("acme"))
			m.state = m.reread(m.state)
			m.ok(restore(sum, "e2"))
			m.wantGrants(c.want...)
		})
	}
}

func TestSecondRestoreRevivesNoGrant(t *testing.T) {
	m := withGrants(t, fsm.SupportedLevel)
	sum := m.take(m)
	m.ok(deleteTenant("acme"))
	m.ok(restore(sum, "e2"))
	m.ok(revokeToken("ci"))
	m.ok(restore(sum, "e3"))
	m.wantGrants("spare", "ops", "spare")
}

func TestRevocationBeforeTheBackupSparesTheSuccessor(t *testing.T) {
	m := withGrants(t, fsm.SupportedLevel)
	m.ok(putToken("ci", 0, "acme"))
	m.ok(deleteBinding("ops"))
	m.ok(putBinding("ops", "eve", fsmpb.Grant_OPERATOR, "acme", ""))
	sum := m.take(m)
	m.ok(deleteTenant("acme"))
	m.ok(restore(sum, "e2"))
	m.wantGrants("ci", "spare", "ops", "spare")

	m.ok(putToken("ci", 0, "acme"))
	m.ok(restore(sum, "e3"))
	m.wantGrants("spare", "ops", "spare")
}

func TestEndedGrantsBelowTheirLevel(t *testing.T) {
	m := withGrants(t, fsm.LevelRevocations-1)
	stale := revokeToken("ci")
	stale.GetRevokeToken().Hash = []byte("older binaries do not see this field")
	m.ok(stale)
	if n := m.state.Access().EndedGrants(); n != 0 {
		t.Errorf("the state has %d rows that older binaries cannot read", n)
	}
}

func TestRevocationByHashSparesTheSuccessor(t *testing.T) {
	m := withGrants(t, fsm.SupportedLevel)
	c := revokeToken("ci")
	c.GetRevokeToken().Hash = []byte("hash of an earlier token")
	m.refused(fsm.CodeTokenNotFound, c)
	c.GetRevokeToken().Hash = []byte("hash of ci")
	m.ok(c)
	m.wantGrants("spare", "ops", "spare")
}

// revokeMany creates and revokes tokens of a tenant in one log entry.
func (m *machine) revokeMany(tenant string, count int) {
	m.t.Helper()
	entry := &fsmpb.Entry{Stamp: m.state.Stamp()}
	for i := range count {
		name := fmt.Sprint("job-", i)
		entry.Commands = append(entry.Commands, putToken(name, 0, tenant), revokeToken(name))
	}
	var results []*fsmpb.Result
	m.log = append(m.log, entry)
	m.state, results, _ = m.state.Apply(uint64(len(m.log)), entry)
	for _, r := range results {
		if err := fsm.ResultError(r); err != nil {
			m.t.Fatal(err)
		}
	}
}

func TestRestoreOmitsDoubtfulGrants(t *testing.T) {
	m := withGrants(t, fsm.SupportedLevel)
	before := m.take(m)
	m.revokeMany("other", fsm.MaxEndedGrantsPerTenant+1)
	m.ok(deleteTenant("acme"))
	m.ok(restore(before, "e2"))
	m.wantGrants("ci", "spare", "ops", "spare") // another tenant's revocations cast no doubt

	m.ok(revokeToken("ci"))
	m.revokeMany("acme", fsm.MaxEndedGrantsPerTenant)
	after := m.take(m)
	if n := m.state.Access().EndedGrants(); n != 2 {
		t.Errorf("the state has %d rows, want one for each tenant", n)
	}
	m.ok(restore(before, "e3"))
	m.wantGrants()
	m.ok(restore(after, "e4"))
	m.wantGrants("spare", "ops", "spare")
}

func TestEndedGrantsOfAllTenantsHaveALimit(t *testing.T) {
	const perTenant = 500
	m := withGrants(t, fsm.SupportedLevel)
	sum := m.take(m)
	m.ok(revokeToken("ci"))
	for i := range fsm.MaxEndedGrants / perTenant {
		tenant := fmt.Sprint("team-", i)
		m.ok(putTenant(tenant))
		m.revokeMany(tenant, perTenant)
	}
	if n := m.state.Access().EndedGrants(); n != 1 {
		t.Errorf("the state has %d rows, want one for all tenants", n)
	}
	m.ok(deleteTenant("acme"))
	m.ok(restore(sum, "e2"))
	m.wantGrants()
}
