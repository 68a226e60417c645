package api_test

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func (r issuer) enrolIn(tenant, fleet, proxy string) {
	r.t.Helper()
	hash := sha256.Sum256([]byte(proxy))
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: &fsmpb.PutJoinToken{
		Tenant: tenant, Fleet: fleet, Name: proxy, Hash: hash[:], TtlMs: 1e9, Uses: 1, Proxy: proxy, CreateFleet: true,
	}}})
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_JoinAgent{
		JoinAgent: &fsmpb.JoinAgent{TokenHash: hash[:], KeyHash: hash[:], Enrolment: proxy},
	}})
	if _, enrolled := r.ledger.state().Access().Agent(tenant, proxy); !enrolled {
		r.t.Fatalf("%s is not enrolled", proxy)
	}
}

// wantRestore checks the access that a dry run and then a restore report.
func (r issuer) wantRestore(backup string, grants []wire.RestoredGrant, agents []wire.LostAgents) {
	r.t.Helper()
	headers := append([]string{"Content-Type", wire.MediaSnapshot}, r.root...)
	for _, query := range []string{"?dry_run=true", ""} {
		restored := decoded[wire.Restored](r.put(snapshotPath+query, backup, headers...), 200)
		if got := *cmp.Or(restored.Grants, &[]wire.RestoredGrant{}); !slices.Equal(got, grants) {
			r.t.Errorf("%q lists the grants\n%+v, want\n%+v", query, got, grants)
		}
		if got := *cmp.Or(restored.LostAgents, &[]wire.LostAgents{}); !slices.Equal(got, agents) {
			r.t.Errorf("%q lists the agents %+v, want %+v", query, got, agents)
		}
	}
}

func TestRestoreListsTheAccessThatEndedWithAFleet(t *testing.T) {
	t.Parallel()
	r := newIssuer(t)
	const edge, other = `"tenant":"default","fleet":"edge"}`, `"tenant":"default","fleet":"other"}`
	r.enrolIn("default", "edge", "a")
	r.enrolIn("default", "edge", "b")
	r.enrolIn("default", "other", "c")
	ci := r.issue("ci", `{"role":"viewer",`+edge).Token
	r.issue("leaked", `{"role":"viewer",`+edge)
	r.issue("reused", `{"role":"viewer",`+edge)
	r.issue("elsewhere", `{"role":"viewer",`+other)
	r.put(bindingPath+"web", `{"group":"web","role":"viewer",`+edge, r.root...).is(201)
	r.put(bindingPath+"widened", `{"group":"all","role":"viewer",`+edge, r.root...).is(201)
	backup := string(r.get(snapshotPath, r.root...).raw)

	// Revocations and removals in a fleet that stays are no news.
	r.delete(tokenPath+"elsewhere", r.root...).is(200)
	r.delete("/api/v1/tenants/default/agents/c", r.root...).is(200)
	r.delete(tokenPath+"leaked", r.root...).is(200)
	r.wantRestore(backup, nil, nil)

	r.put(bindingPath+"widened", `{"group":"all","role":"viewer","tenant":"default"}`, r.root...).is(200)
	r.delete("/api/v1/tenants/default/fleets/edge?force=true", r.root...).is(200)
	r.issue("reused", `{"role":"viewer"}`)
	omitted := func(kind, name, holder, reason string) wire.RestoredGrant {
		return wire.RestoredGrant{
			Kind: kind, Name: name, Holder: holder, Role: "viewer", Tenant: "default", Fleet: "edge", Omitted: reason,
		}
	}
	grants := []wire.RestoredGrant{
		omitted("token", "ci", "", wire.OmittedFleetDeleted),
		omitted("token", "leaked", "", wire.OmittedRevoked),
		omitted("token", "reused", "", wire.OmittedNameTaken),
		omitted("binding", "web", "web", wire.OmittedFleetDeleted),
	}
	r.wantRestore(backup, grants, []wire.LostAgents{{Tenant: "default", Fleet: "edge", Count: 2}})
	if r.accepts(ci) {
		t.Error("the omitted token is valid")
	}

	// A second restore lists what is still missing, and nothing once that has been cured.
	r.enrolIn("default", "edge", "a")
	r.wantRestore(backup, grants, []wire.LostAgents{{Tenant: "default", Fleet: "edge", Count: 1}})
	r.enrolIn("default", "edge", "b")
	r.issue("ci", `{"role":"viewer",`+edge)
	r.put(bindingPath+"web", `{"group":"web","role":"viewer",`+edge, r.root...).is(201)
	r.wantRestore(backup, nil, nil)
}

func TestRestoreCountsTheAgentsOfARecreatedFleet(t *testing.T) {
	t.Parallel()
	r := newIssuer(t)
	r.enrolIn("default", "edge", "a")
	backup := string(r.get(snapshotPath, r.root...).raw)
	r.delete("/api/v1/tenants/default/fleets/edge?force=true", r.root...).is(200)
	r.enrolIn("default", "edge", "stays")
	r.wantRestore(backup, nil, []wire.LostAgents{{Tenant: "default", Fleet: "edge", Count: 1}})
}

func TestRestoreCountsTheAgentsOfATenant(t *testing.T) {
	t.Parallel()
	r := newIssuer(t)
	const tenant = "/api/v1/tenants/acme"
	r.put(tenant, "{}", r.root...).is(201)
	r.enrolIn("acme", "edge", "a")
	r.issue("ci", `{"role":"viewer","tenant":"acme","fleet":"edge"}`)
	backup := string(r.get(snapshotPath, r.root...).raw)
	r.delete(tenant+"/fleets/edge?force=true", r.root...).is(200)
	r.delete(tenant, r.root...).is(200)

	// The restore also removes the agents of the name's next owner.
	r.put(tenant, "{}", r.root...).is(201)
	r.enrolIn("acme", "edge", "a")
	r.enrolIn("acme", "edge", "b")
	r.wantRestore(backup,
		[]wire.RestoredGrant{{Kind: "token", Name: "ci", Role: "viewer", Tenant: "acme", Fleet: "edge"}},
		[]wire.LostAgents{{Tenant: "acme", Fleet: "edge", Count: 2}})
}
