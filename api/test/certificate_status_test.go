package api_test

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// recordProgress stores a certificate's progress, as the leader would.
func (r *rig) recordProgress(name string, p *fsmpb.CertificateProgress) {
	r.t.Helper()
	row, _ := r.ledger.state().Certificate("default", name)
	record := &fsmpb.RecordCertificate{Tenant: "default", Name: name, Index: row.GetIndex(), Progress: p}
	result := r.ledger.apply(&fsmpb.Command{By: fsm.ByCertificates, Op: &fsmpb.Command_RecordCertificate{RecordCertificate: record}})
	if result.GetCode() != "" || result.GetUnchanged() {
		r.t.Fatalf("the progress of %s was not stored: %v", name, result)
	}
}

// storeCertificate replaces a secret with a certificate for the hostname of the same name.
func (r *rig) storeCertificate(host string, life time.Duration) {
	r.t.Helper()
	r.put(secretsPath+"/"+host+"?force=true", tlsSecret(issued(r.t, host, "ca", life, host))).is(200)
}

func (r *rig) certificateStatus(name string) wire.CertificateStatus {
	r.t.Helper()
	return decoded[wire.ManagedCertificate](r.get(certificatesPath+"/"+name), 200).Status
}

func newCertificates(t *testing.T, hosts ...string) *rig {
	t.Helper()
	r := newRig(t, withEnvoy, withSealer)
	r.put(issuersPath+"/le", terms).is(201)
	for _, host := range hosts {
		r.put(certificatesPath+"/"+host, `{"names":["`+host+`"]}`).is(201)
	}
	return r
}

func TestCertificateStatusFollowsTheSchedule(t *testing.T) {
	t.Parallel()
	r := newCertificates(t, "a.test")
	r.storeCertificate("a.test", 90*24*time.Hour)
	secret, _ := r.ledger.state().Secret("default", "a.test")
	planned := time.Now().Add(70 * 24 * time.Hour)
	r.recordProgress("a.test", &fsmpb.CertificateProgress{Version: secret.Version, Next: planned.UnixNano()})
	if s := r.certificateStatus("a.test"); s.Renews == nil || !s.Renews.Equal(planned) || s.Retries != nil {
		t.Errorf("as issued: %+v", s)
	}

	// The replacement lasts six hours, of which two have passed.
	r.storeCertificate("a.test", 4*time.Hour)
	if s := r.certificateStatus("a.test"); s.Renews == nil || s.Expires.Sub(*s.Renews).Round(time.Minute) != 2*time.Hour {
		t.Errorf("after an upload: %+v", s)
	}

	retry := time.Now().Add(time.Minute)
	r.recordProgress("a.test", &fsmpb.CertificateProgress{
		Failures: 1, Next: retry.UnixNano(), Detail: "NXDOMAIN", Reason: fsmpb.CertificateProgress_DNS,
	})
	if s := r.certificateStatus("a.test"); s.Retries == nil || !s.Retries.Equal(retry) || s.Reason != wire.CertificateDNS {
		t.Errorf("after a failure: %+v", s)
	}
	r.post(certificatesPath+"/a.test/renew", "").is(200)
	if s := r.certificateStatus("a.test"); s.State != wire.CertificateFailing || s.Retries != nil {
		t.Errorf("after a request to renew: %+v", s)
	}
}

// The rig checks each reason against the OpenAPI document.
func TestCertificateReasons(t *testing.T) {
	t.Parallel()
	r := newCertificates(t, "a.test")
	for _, tc := range []struct {
		progress *fsmpb.CertificateProgress
		want     string
	}{
		{&fsmpb.CertificateProgress{Detail: "x", Reason: fsmpb.CertificateProgress_NO_CHALLENGE_ROUTE}, wire.CertificateNoChallengeRoute},
		{&fsmpb.CertificateProgress{Detail: "x", Reason: fsmpb.CertificateProgress_REFUSED}, wire.CertificateRefused},
		{&fsmpb.CertificateProgress{Detail: "x", Reason: fsmpb.CertificateProgress_RATE_LIMITED}, wire.CertificateRateLimited},
		{&fsmpb.CertificateProgress{Detail: "x", Reason: fsmpb.CertificateProgress_ERROR}, wire.CertificateError},
		// A leader of an older release neither sets nor clears the reason.
		{&fsmpb.CertificateProgress{Detail: "x"}, wire.CertificateNoChallengeRoute},
		{&fsmpb.CertificateProgress{Detail: "x", Failures: 1}, wire.CertificateError},
		{&fsmpb.CertificateProgress{Reason: fsmpb.CertificateProgress_DNS}, ""},
	} {
		r.recordProgress("a.test", tc.progress)
		if got := r.certificateStatus("a.test").Reason; got != tc.want {
			t.Errorf("%v: got %q, want %q", tc.progress, got, tc.want)
		}
	}
}

func TestListCertificatesByState(t *testing.T) {
	t.Parallel()
	r := newCertificates(t, "a.test", "b.test", "c.test", "d.test")
	r.storeCertificate("b.test", time.Hour)
	for _, name := range []string{"a.test", "d.test"} {
		r.recordProgress(name, &fsmpb.CertificateProgress{Failures: 1, Detail: "no"})
	}
	for state, want := range map[string]string{"failing": "a.test d.test", "valid": "b.test", "ordering": "c.test"} {
		var names []string
		for cursor := ""; ; {
			page := decoded[wire.List[wire.ManagedCertificate]](r.get(certificatesPath+"?limit=1&state="+state+"&cursor="+cursor), 200)
			for _, x := range page.Items {
				names = append(names, x.Name)
			}
			if cursor = page.Next; cursor == "" {
				break
			}
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: got %q, want %q", state, got, want)
		}
	}
	r.get(certificatesPath + "?state=broken").refused(wire.CodeInvalidParameter)
}
