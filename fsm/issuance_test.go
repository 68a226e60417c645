package fsm_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func restrictedSecret(content string, fleets ...string) *fsmpb.Command {
	c := putSecret("shop", content)
	c.GetPutSecret().Fleets = fleets
	return c
}

// shopFor puts the certificate "shop". Without fleets, it keeps the restriction.
func shopFor(fleets ...string) *fsmpb.Command {
	c := putCertificate("default", "shop", "ca", "shop.example")
	c.GetPutCertificate().Spec.Fleets, c.GetPutCertificate().KeepFleets = fleets, len(fleets) == 0
	return c
}

// issuance is how the leader stores a certificate that it has ordered in the current state.
func issuance(m *machine) *fsmpb.Command {
	row, _ := m.state.Certificate("default", "shop")
	issuer, _ := m.state.Issuer("default", "ca")
	secret, _ := m.state.Secret("default", "shop")
	c := recordCertificate("default", "shop", row.GetIndex(), &fsmpb.CertificateProgress{Next: 5})
	r := c.GetRecordCertificate()
	r.IssuerIndex, r.SecretVersion = issuer.GetIndex(), secret.GetVersion()
	r.Secret = putSecret("shop", "issued"+secret.GetVersion()).GetPutSecret()
	return c
}

func TestIssuanceKeepsRestriction(t *testing.T) {
	m := newMachine(t)
	m.ok(putIssuer("default", "ca", "d"))
	expect := func(when, want string) {
		t.Helper()
		for range 2 {
			if x, _ := m.state.Secret("default", "shop"); strings.Join(x.GetFleets(), ",") != want {
				t.Errorf("%s: the secret is for %v, want %q", when, x.GetFleets(), want)
			}
			if m.ok(issuance(m)).Unchanged {
				t.Errorf("%s: the certificate was not stored", when)
			}
		}
	}
	m.ok(restrictedSecret("own", "a"))
	m.ok(shopFor())
	expect("fleets omitted", "a")
	m.ok(shopFor("a", "b"))
	expect("fleets given", "a,b")
	m.ok(restrictedSecret("own", "b"))
	expect("secret restricted later", "b")
	if m.ok(shopFor("a", "b")).Unchanged {
		t.Error("changing the secret's fleets is reported as no change")
	}
	m.ok(restrictedSecret("own", "c"))
	m.ok(deleteSecret("shop"))
	m.ok(issuance(m))
	expect("secret deleted", "c")
	m.ok(putCertificate("default", "shop", "ca", "shop.example"))
	expect("restriction lifted", "")
	wantCounted(t, m.state)
}

// TestIssuanceBeforeFinalize: the new fields have no effect, as on older nodes. A restriction that
// is still waiting for the next issuance survives the upgrade.
func TestIssuanceBeforeFinalize(t *testing.T) {
	m := founded(t, fsm.LevelPreconditions-1)
	m.ok(putIssuer("default", "ca", "d"))
	m.ok(putSecret("shop", "own"))
	before, _ := m.state.Secret("default", "shop")
	m.ok(shopFor("a"))
	late := issuance(m)
	m.ok(putIssuer("default", "ca", "other"))
	if m.ok(late).Unchanged {
		t.Error("the issuer's index was checked")
	}
	m.ok(putIssuer("default", "ca", "d"))
	row, _ := m.state.Certificate("default", "shop")
	if now, _ := m.state.Secret("default", "shop"); now != before || row.Progress.GetNext() != 5 {
		t.Errorf("the secret is %v, and the certificate %v", now, row)
	}
	m.ok(raiseLevel(fsm.LevelPreconditions))
	m.ok(issuance(m))
	if now, _ := m.state.Secret("default", "shop"); strings.Join(now.Fleets, ",") != "a" {
		t.Errorf("the secret is for %v", now.Fleets)
	}
}

func TestStaleIssuance(t *testing.T) {
	for name, decision := range map[string]*fsmpb.Command{
		"certificate deleted": deleteCertificate("default", "shop"),
		"names changed":       putCertificate("default", "shop", "ca", "www.example"),
		"issuer changed":      putIssuer("default", "ca", "other"),
		"secret replaced":     putSecret("shop", "own"),
		"secret deleted":      deleteSecret("shop"),
	} {
		m, _ := withCertificate(t)
		m.ok(putSecret("shop", "placeholder"))
		late := issuance(m)
		m.ok(decision)
		if r := m.ok(late); !r.Unchanged || len(m.events) != 0 {
			t.Errorf("%s: %v, events %s", name, r, kinds(m.events))
		}
	}
}

func TestIssuanceNeedsNoRoom(t *testing.T) {
	m, _ := withCertificate(t)
	m.ok(setBudget(1))
	m.ok(archive(&fsmpb.ArchiveSettings{Enabled: true, MaxOutboxBytes: 1}))
	if m.ok(issuance(m)); kinds(m.events) != "secret_put;certificate_issued;" {
		t.Errorf("events %s", kinds(m.events))
	}
}

func TestChangedIssuerReschedules(t *testing.T) {
	corrected := putIssuer("default", "ca", "https://ca.example")
	corrected.GetPutIssuer().Spec.Email = "ops@example.com"
	valid := &fsmpb.CertificateProgress{Next: 5, Version: "v", AuthorityId: "a.b"}
	failing := &fsmpb.CertificateProgress{Next: 5, Order: "o", Failures: 6}
	for name, c := range map[string]struct {
		change       *fsmpb.Command
		before, want *fsmpb.CertificateProgress
	}{
		"other CA":           {putIssuer("default", "ca", "other"), valid, nil},
		"corrected, valid":   {corrected, valid, valid},
		"corrected, failing": {corrected, failing, &fsmpb.CertificateProgress{Order: "o", Failures: 6}},
		"other issuer":       {putIssuer("default", "spare", "other"), failing, failing},
	} {
		m, index := withCertificate(t)
		m.ok(putIssuer("default", "spare", "d"))
		m.ok(recordCertificate("default", "shop", index, c.before))
		m.ok(c.change)
		if row, _ := m.state.Certificate("default", "shop"); !proto.Equal(row.Progress, c.want) {
			t.Errorf("%s: %v, want %v", name, row.Progress, c.want)
		}
		wantCounted(t, m.state)
	}
}
