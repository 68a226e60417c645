package fsm_test

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func putAccount(tenant, thumbprint, replaces string) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_PutAccount{PutAccount: &fsmpb.PutAccount{
		Tenant: tenant, Sealed: []byte("sealed " + thumbprint), KeyId: "k1", Thumbprint: thumbprint, Replaces: replaces,
	}}}
}

func putIssuer(tenant, name, directory string) *fsmpb.Command {
	return &fsmpb.Command{By: "ann", Op: &fsmpb.Command_PutIssuer{PutIssuer: &fsmpb.PutIssuer{
		Tenant: tenant, Name: name, Spec: &fsmpb.IssuerSpec{Directory: directory},
	}}}
}

func deleteIssuer(tenant, name string) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_DeleteIssuer{DeleteIssuer: &fsmpb.DeleteIssuer{Tenant: tenant, Name: name}}}
}

func putCertificate(tenant, name, issuer string, names ...string) *fsmpb.Command {
	return &fsmpb.Command{By: "ann", Op: &fsmpb.Command_PutCertificate{PutCertificate: &fsmpb.PutCertificate{
		Tenant: tenant, Name: name, Spec: &fsmpb.CertificateSpec{Names: names, Issuer: issuer},
	}}}
}

func deleteCertificate(tenant, name string) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_DeleteCertificate{DeleteCertificate: &fsmpb.DeleteCertificate{Tenant: tenant, Name: name}}}
}

func recordCertificate(tenant, name string, index uint64, progress *fsmpb.CertificateProgress) *fsmpb.Command {
	return &fsmpb.Command{By: fsm.ByCertificates, Op: &fsmpb.Command_RecordCertificate{RecordCertificate: &fsmpb.RecordCertificate{
		Tenant: tenant, Name: name, Index: index, Progress: progress,
	}}}
}

// withCertificate returns a machine with the certificate "shop" of the issuer "ca".
func withCertificate(t testing.TB) (m *machine, index uint64) {
	m = newMachine(t)
	m.ok(putIssuer("default", "ca", "https://ca.example"))
	return m, m.ok(putCertificate("default", "shop", "ca", "shop.example")).Index
}

// later returns a field that no message of this binary has.
func later(content string) []byte {
	return append([]byte{0xfa, 0x3f, byte(len(content))}, content...) // number 1023
}

// Of two nodes that make a key at the same time, one is refused.
func TestAccounts(t *testing.T) {
	m := newMachine(t)
	m.refused(fsm.CodeTenantNotFound, putAccount("none", "t1", ""))
	for _, broken := range []func(*fsmpb.PutAccount){
		func(c *fsmpb.PutAccount) { c.Thumbprint = "" }, func(c *fsmpb.PutAccount) { c.Sealed = nil }, func(c *fsmpb.PutAccount) { c.KeyId = "" },
	} {
		c := putAccount("default", "t1", "")
		broken(c.GetPutAccount())
		m.refused(fsm.CodeInvalid, c)
	}
	m.refused(fsm.CodeRevisionConflict, putAccount("default", "t1", "t0"))
	if r := m.ok(putAccount("default", "t1", "")); !r.Created || kinds(m.events) != "account_put;" {
		t.Errorf("%v, %s", r, kinds(m.events))
	}
	if r := m.ok(putAccount("default", "t1", "")); !r.Unchanged {
		t.Errorf("again: %v", r)
	}
	m.refused(fsm.CodeRevisionConflict, putAccount("default", "t2", ""))
	m.refused(fsm.CodeRevisionConflict, putAccount("default", "t2", "t0"))
	resealed := putAccount("default", "t1", "t1")
	resealed.GetPutAccount().KeyId = "k2"
	if r := m.ok(resealed); r.Unchanged || r.Created {
		t.Errorf("under another key: %v", r)
	}
	m.ok(putAccount("default", "t2", "t1"))
	row, _ := m.state.Account("default")
	want := &fsmpb.Account{Tenant: "default", Sealed: []byte("sealed t2"), KeyId: "k1", Thumbprint: "t2", Index: m.state.Index(), At: m.state.Stamp()}
	if !proto.Equal(row, want) {
		t.Errorf("the row is %v, want %v", row, want)
	}
}

func TestIssuers(t *testing.T) {
	m := newMachine(t)
	m.refused(fsm.CodeTenantNotFound, putIssuer("none", "ca", "d"))
	m.refused(fsm.CodeInvalid, putIssuer("default", "", "d"))
	if r := m.ok(putIssuer("default", "ca", "d")); !r.Created || kinds(m.events) != "issuer_put;" {
		t.Errorf("%v, %s", r, kinds(m.events))
	}
	if r := m.ok(putIssuer("default", "ca", "d")); !r.Unchanged {
		t.Errorf("again: %v", r)
	}
	m.ok(putCertificate("default", "shop", "ca", "shop.example"))
	m.refused(fsm.CodeInUse, deleteIssuer("default", "ca"))
	m.ok(deleteCertificate("default", "shop"))
	m.refused(fsm.CodeTenantNotFound, deleteIssuer("none", "ca"))
	m.refused(fsm.CodeIssuerNotFound, deleteIssuer("default", "none"))
	m.ok(deleteIssuer("default", "ca"))
	if _, ok := m.state.Issuer("default", "ca"); ok || kinds(m.events) != "issuer_deleted;" {
		t.Errorf("still there: %t, %s", ok, kinds(m.events))
	}
}

// TestFieldsOfLaterVersions: a node keeps fields that only newer ones know, and sees that they differ.
func TestFieldsOfLaterVersions(t *testing.T) {
	m, _ := withCertificate(t)
	issuer, certificate := putIssuer("default", "ca", "https://ca.example"), putCertificate("default", "shop", "ca", "shop.example")
	for _, content := range []string{"a", "b"} {
		issuer.GetPutIssuer().Spec.ProtoReflect().SetUnknown(later(content))
		certificate.GetPutCertificate().Spec.ProtoReflect().SetUnknown(later(content))
		for _, c := range []*fsmpb.Command{issuer, certificate} {
			if r := m.ok(proto.CloneOf(c)); r.Unchanged {
				t.Errorf("%s makes no difference: %v", content, c)
			}
			if r := m.ok(proto.CloneOf(c)); !r.Unchanged {
				t.Errorf("%s differs from itself: %v", content, c)
			}
		}
	}
	progress := &fsmpb.CertificateProgress{Order: "o1"}
	progress.ProtoReflect().SetUnknown(later("p"))
	m.ok(recordCertificate("default", "shop", m.state.Index()-1, progress))
	certificate.GetPutCertificate().Renew = true
	m.ok(certificate)
	st := m.reread(m.state)
	i, _ := st.Issuer("default", "ca")
	c, _ := st.Certificate("default", "shop")
	for got, want := range map[proto.Message]string{i.Spec: "b", c.Spec: "b", c.Progress: "p"} {
		if !bytes.Equal(got.ProtoReflect().GetUnknown(), later(want)) {
			t.Errorf("%v has lost %q", got, want)
		}
	}
	wantCounted(t, m.state)
}

func TestCertificates(t *testing.T) {
	m := newMachine(t)
	m.refused(fsm.CodeTenantNotFound, putCertificate("none", "shop", "ca", "shop.example"))
	m.refused(fsm.CodeIssuerNotFound, putCertificate("default", "shop", "ca", "shop.example"))
	m.refused(fsm.CodeIssuerNotFound, &fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: &fsmpb.PutCertificate{Tenant: "default", Name: "shop"}}})
	m.ok(putIssuer("default", "ca", "d"))
	m.refused(fsm.CodeInvalid, putCertificate("default", "", "ca", "shop.example"))
	if r := m.ok(putCertificate("default", "shop", "ca", "shop.example")); !r.Created || kinds(m.events) != "certificate_put;" {
		t.Errorf("%v, %s", r, kinds(m.events))
	}
	if r := m.ok(putCertificate("default", "shop", "ca", "shop.example")); !r.Unchanged {
		t.Errorf("again: %v", r)
	}
	m.ok(putSecret("shop", "x"))
	m.refused(fsm.CodeTenantNotFound, deleteCertificate("none", "shop"))
	m.refused(fsm.CodeCertificateNotFound, deleteCertificate("default", "none"))
	m.ok(deleteCertificate("default", "shop"))
	if _, ok := m.state.Certificate("default", "shop"); ok || kinds(m.events) != "certificate_deleted;" {
		t.Errorf("still there: %t, %s", ok, kinds(m.events))
	}
	if _, ok := m.state.Secret("default", "shop"); !ok {
		t.Error("the secret is gone too")
	}
}

// TestWhatEndsAnOrder: a certificate that must be another one is ordered at once. Other changes leave the order alone.
func TestWhatEndsAnOrder(t *testing.T) {
	progress := &fsmpb.CertificateProgress{
		Sealed: []byte("key"), KeyId: "k1", Order: "o1", Next: 5, Failures: 2, Detail: "no route", Version: "v1", AuthorityId: "a.b",
	}
	without := &fsmpb.CertificateProgress{Failures: 2, Detail: "no route", Version: "v1", AuthorityId: "a.b"}
	for what, tc := range map[string]struct {
		change func(c *fsmpb.PutCertificate)
		want   *fsmpb.CertificateProgress
	}{
		"renew":   {func(c *fsmpb.PutCertificate) { c.Renew = true }, without},
		"names":   {func(c *fsmpb.PutCertificate) { c.Spec.Names = []string{"shop.example", "www.example"} }, without},
		"issuer":  {func(c *fsmpb.PutCertificate) { c.Spec.Issuer = "other" }, without},
		"profile": {func(c *fsmpb.PutCertificate) { c.Spec.Profile = "shortlived" }, without},
		"fleets":  {func(c *fsmpb.PutCertificate) { c.Spec.Fleets = []string{"edge"} }, progress},
	} {
		m, index := withCertificate(t)
		m.ok(putIssuer("default", "other", "d"))
		m.ok(recordCertificate("default", "shop", index, progress))
		c := putCertificate("default", "shop", "ca", "shop.example")
		tc.change(c.GetPutCertificate())
		m.ok(c)
		if row, _ := m.state.Certificate("default", "shop"); !proto.Equal(row.Progress, tc.want) || row.Index != m.state.Index() {
			t.Errorf("%s: %v, want %v", what, row, tc.want)
		}
	}
}

func TestRecordCertificate(t *testing.T) {
	m, index := withCertificate(t)
	before, _ := m.state.Certificate("default", "shop")
	for _, step := range []struct{ detail, events string }{
		{"", ""}, {"no route", "certificate_failed;"}, {"no route", ""}, {"refused", "certificate_failed;"}, {"", ""}, {"refused", "certificate_failed;"},
	} {
		want := proto.CloneOf(before)
		want.Progress = &fsmpb.CertificateProgress{Order: "o1", Detail: step.detail}
		r := m.ok(recordCertificate("default", "shop", index, want.Progress))
		if row, _ := m.state.Certificate("default", "shop"); r.Unchanged || !proto.Equal(row, want) || kinds(m.events) != step.events {
			t.Errorf("%q: %v, %v, events %s", step.detail, r, row, kinds(m.events))
		}
	}
	m.ok(deleteCertificate("default", "shop"))
	again := m.ok(putCertificate("default", "shop", "ca", "shop.example")).Index
	for _, late := range []*fsmpb.Command{
		recordCertificate("default", "shop", index, &fsmpb.CertificateProgress{Detail: "late"}),
		recordCertificate("default", "none", again, &fsmpb.CertificateProgress{Detail: "late"}),
		recordCertificate("none", "shop", again, &fsmpb.CertificateProgress{Detail: "late"}),
	} {
		if r := m.ok(late); !r.Unchanged || len(m.events) != 0 {
			t.Errorf("%v: %v, %s", late, r, kinds(m.events))
		}
	}
}

// renewal is how the leader stores a certificate.
func renewal(content string) *fsmpb.Command {
	c := putSecret("shop", content)
	c.By = fsm.ByCertificates
	return c
}

// TestRenewalsNeedNoRoom: no certificate expires because the archive is away, or because its tenant is at a bound.
func TestRenewalsNeedNoRoom(t *testing.T) {
	user := renewal("by a user of this name")
	user.Origin = &fsmpb.Origin{Address: "192.0.2.1"}
	long := strings.Repeat("x", 5000)

	m, index := withCertificate(t)
	m.ok(putAccount("default", "t1", ""))
	m.ok(putIssuer("default", "spare", "d"))
	m.ok(putSecret("shop", "first"))
	m.ok(archive(&fsmpb.ArchiveSettings{Enabled: true, MaxOutboxBytes: 1}))
	for _, c := range []*fsmpb.Command{
		putAccount("default", "t2", "t1"), putIssuer("default", "ca", "x"), putIssuer("default", "new", "x"),
		putCertificate("default", "shop", "ca", "x"), deleteCertificate("default", "shop"), deleteIssuer("default", "spare"),
	} {
		m.refused(fsm.CodeOutboxFull, c)
	}
	m.ok(recordCertificate("default", "shop", index, &fsmpb.CertificateProgress{Detail: "no route"}))
	m.ok(renewal("second"))

	m, index = withCertificate(t)
	m.ok(putSecret("shop", "first"))
	m.ok(setBudget(1))
	m.refused(fsm.CodeQuotaExceeded, putSecret("shop", long))
	m.refused(fsm.CodeQuotaExceeded, putIssuer("default", "new", "d"))
	m.refused(fsm.CodeQuotaExceeded, putCertificate("default", "new", "ca", "x"))
	m.refused(fsm.CodeQuotaExceeded, putAccount("default", "t1", ""))
	m.ok(recordCertificate("default", "shop", index, &fsmpb.CertificateProgress{Detail: long}))
	m.ok(renewal(long))
	wantCounted(t, m.state)

	m = founded(t, fsm.LevelSafeDefaults-1)
	m.fillOutbox()
	m.refused(fsm.CodeOutboxFull, user)
	m.ok(renewal("by the leader"))

	m = founded(t, fsm.LevelCertificates-1)
	m.ok(archive(&fsmpb.ArchiveSettings{Enabled: true, MaxOutboxBytes: 1}))
	m.refused(fsm.CodeOutboxFull, renewal("as older nodes do"))
}

func TestCertificatesOfADeletedTenant(t *testing.T) {
	m := newMachine(t)
	m.ok(putTenant("acme"))
	m.ok(putAccount("acme", "t1", ""))
	m.ok(putIssuer("acme", "ca", "d"))
	m.ok(putCertificate("acme", "shop", "ca", "shop.example"))
	for _, c := range []*fsmpb.Command{deleteCertificate("acme", "shop"), deleteIssuer("acme", "ca")} {
		m.refused(fsm.CodeTenantNotEmpty, deleteTenant("acme"))
		m.ok(c)
	}
	m.ok(deleteTenant("acme"))
	m.ok(putTenant("acme"))
	if a, ok := m.state.Account("acme"); ok {
		t.Errorf("the next owner of the name has the key %v", a)
	}
	wantCounted(t, m.state)
}

// TestCertificatesNeedTheirLevel: below it, the commands are unknown, as they are to older nodes.
func TestCertificatesNeedTheirLevel(t *testing.T) {
	m := founded(t, fsm.LevelCertificates-1)
	commands := []*fsmpb.Command{
		putAccount("default", "t1", ""), putIssuer("default", "ca", "d"), putCertificate("default", "shop", "ca", "shop.example"),
		recordCertificate("default", "shop", 1, nil), deleteCertificate("default", "shop"), deleteIssuer("default", "ca"),
	}
	for _, c := range commands {
		if r := m.refused(fsm.CodeInvalid, c); r.Detail != "unknown command" {
			t.Errorf("%v: %s", c, r.Detail)
		}
	}
	m.ok(raiseLevel(fsm.LevelCertificates))
	for _, c := range commands {
		m.ok(c)
	}
	wantCounted(t, m.state)
}

// A restore brings the certificates back as they were.
func TestRestoredCertificates(t *testing.T) {
	m, index := withCertificate(t)
	m.ok(putAccount("default", "t1", ""))
	m.ok(recordCertificate("default", "shop", index, &fsmpb.CertificateProgress{Order: "o1", Next: 5}))
	was, _ := m.state.Certificate("default", "shop")
	backup := m.take(m)
	m.ok(putAccount("default", "t2", "t1"))
	m.ok(deleteCertificate("default", "shop"))
	m.ok(deleteIssuer("default", "ca"))
	m.ok(restore(backup, "e2"))
	is, _ := m.state.Certificate("default", "shop")
	account, _ := m.state.Account("default")
	if _, ok := m.state.Issuer("default", "ca"); !ok || !proto.Equal(is, was) || account.GetThumbprint() != "t1" {
		t.Errorf("the issuer is there: %t; the certificate is %v, was %v; the account is %v", ok, is, was, account)
	}
	wantCounted(t, m.state)
	m.snapshotHolds()
}
