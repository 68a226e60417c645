//go:build full

package certificates

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/pki"
)

func TestLocalCASignsAndRenews(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	start := time.Now()
	ca, err := pki.NewLocalCA("home", []string{"lab"}, start)
	if err != nil {
		t.Fatal(err)
	}
	l := &lone{t: t, state: fsm.New()}
	l.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
	spec := &fsmpb.IssuerSpec{Local: &fsmpb.LocalCA{Domains: []string{"lab"}, Root: ca.Root, Intermediate: ca.Intermediate}}
	spec.Sealed, spec.KeyId = l.Seal("default", fsm.SealedIssuer("home"), ca.Key)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutIssuer{PutIssuer: &fsmpb.PutIssuer{Tenant: "default", Name: "home", Spec: spec}}})
	l.putCertificate("shop", &fsmpb.CertificateSpec{Names: []string{"shop.lab"}, Issuer: "home"})

	// leadAt makes a pass with a new leader, and reports whether that has replaced the certificate.
	leadAt := func(now time.Time) bool {
		before := l.progress().GetVersion()
		o := Options{Cluster: l, Keys: l, Secret: secretOf, Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return now }}
		look(t.Context(), New(o))
		return l.progress().GetVersion() != before
	}
	end := start.AddDate(10, 0, 0)
	for _, step := range []struct {
		what  string
		now   time.Time
		signs bool
	}{
		{"at first", start, true},
		{"with a clock that is behind", start.Add(-12 * time.Hour), false},
		{"before two thirds", start.Add(59 * day), false},
		{"after two thirds", start.Add(61 * day), true},
		{"once a clock that was ahead is corrected", start, true},
		{"shortly before the CA expires", end.Add(-10 * day), true},
		{"when renewing gains nothing", end.Add(-time.Minute), false},
		{"after the CA has expired", end.Add(time.Minute), false},
	} {
		if signs := leadAt(step.now); signs != step.signs {
			t.Fatalf("%s: signs is %v; progress: %v", step.what, signs, l.progress())
		}
	}
	if detail := l.progress().GetDetail(); !strings.Contains(detail, "the CA expired") {
		t.Errorf("the detail is %q", detail)
	}
}
