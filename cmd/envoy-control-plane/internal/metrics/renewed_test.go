package metrics

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// TestRenewedCertificates: each certificate has one state. Those beyond the bound are counted together.
func TestRenewedCertificates(t *testing.T) {
	c := &lone{state: fsm.New()}
	propose := func(commands ...*fsmpb.Command) {
		t.Helper()
		for _, command := range commands {
			if _, err := c.Propose(t.Context(), command); err != nil {
				t.Fatal(err)
			}
		}
	}
	order := func(name string) {
		t.Helper()
		propose(&fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: &fsmpb.PutCertificate{
			Tenant: "default", Name: name, Spec: &fsmpb.CertificateSpec{Names: []string{"shop.example.com"}, Issuer: "ca"},
		}}})
	}
	fail := func(name string) {
		t.Helper()
		row, _ := c.State().Certificate("default", name)
		propose(&fsmpb.Command{By: fsm.ByCertificates, Op: &fsmpb.Command_RecordCertificate{RecordCertificate: &fsmpb.RecordCertificate{
			Tenant: "default", Name: name, Index: row.GetIndex(), Progress: &fsmpb.CertificateProgress{Detail: "the authority refuses", Failures: 1},
		}}})
	}
	const head = `# HELP ecp_certificate_state 1 for the current state of an ACME certificate (ordering, valid or failing), 0 for the other states.
# TYPE ecp_certificate_state gauge
`
	states := func(tenant, name string, failing, ordering, valid int) string {
		var out strings.Builder
		for _, x := range []struct {
			state string
			value int
		}{{"failing", failing}, {"ordering", ordering}, {"valid", valid}} {
			fmt.Fprintf(&out, "ecp_certificate_state{certificate=%q,state=%q,tenant=%q} %d\n", name, x.state, tenant, x.value)
		}
		return out.String()
	}
	propose(
		&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}},
		&fsmpb.Command{Op: &fsmpb.Command_PutIssuer{PutIssuer: &fsmpb.PutIssuer{Tenant: "default", Name: "ca", Spec: &fsmpb.IssuerSpec{}}}},
		&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
			Tenant: "default", Name: "holds", KeyId: "k", Sealed: []byte("x"), Hash: []byte("x"),
			Info: &fsmpb.SecretInfo{Kind: "tls_certificate", Certificates: []*fsmpb.Certificate{{
				Subject: "CN=shop", Issuer: "CN=ca", DnsNames: []string{"shop.example.com"},
				NotBefore: time.Now().Add(-time.Hour).UnixNano(), NotAfter: time.Now().Add(time.Hour).UnixNano(),
			}}},
		}}},
	)
	order("begun")
	order("holds")
	order("refused")
	fail("refused")
	want := head + states("", "", 0, 0, 0) + states("default", "begun", 0, 1, 0) +
		states("default", "holds", 0, 0, 1) + states("default", "refused", 1, 0, 0)
	if err := testutil.CollectAndCompare(newRenewedCollector(c.State), strings.NewReader(want), "ecp_certificate_state"); err != nil {
		t.Error(err)
	}
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(newRenewedCollector(c.State))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() != "ecp_certificate_expires_seconds" {
			continue
		}
		if m := f.GetMetric(); len(m) != 1 || m[0].GetLabel()[0].GetValue() != "holds" || m[0].GetGauge().GetValue() > 3600 || m[0].GetGauge().GetValue() < 1800 {
			t.Errorf("expires: %v", m)
		}
	}
	for i := range maxRenewedSeries {
		order(fmt.Sprintf("c%d", i))
	}
	if n := testutil.CollectAndCount(newRenewedCollector(c.State), "ecp_certificate_state"); n != 3*(maxRenewedSeries+1) {
		t.Errorf("%d series of %d certificates", n, maxRenewedSeries+3)
	}
}
