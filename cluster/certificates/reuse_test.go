//go:build full

package certificates

import (
	"os"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// recreate deletes the managed certificate and creates it again with a changed spec.
func (l *lone) recreate(change func(*fsmpb.CertificateSpec)) {
	l.t.Helper()
	c, _ := l.State().Certificate("default", "shop")
	spec := proto.CloneOf(c.Spec)
	change(spec)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteCertificate{DeleteCertificate: &fsmpb.DeleteCertificate{Tenant: "default", Name: "shop"}}})
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: &fsmpb.PutCertificate{Tenant: "default", Name: "shop", Spec: spec}}})
}

func TestReuse(t *testing.T) {
	t.Parallel()
	authority, other := startPebble(t, ""), startPebble(t, "")
	r, l := start(t, authority, startWebhook(t, authority).proof(), &fsmpb.CertificateSpec{Names: []string{"example.com"}})
	ca, err := os.ReadFile(other.CA)
	if err != nil {
		t.Fatal(err)
	}
	proof := startWebhook(t, other).proof()
	proof.Sealed = []byte(fsm.SealedDNS("other") + local.WebhookPassword)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutIssuer{PutIssuer: &fsmpb.PutIssuer{Tenant: "default", Name: "other", Spec: &fsmpb.IssuerSpec{
		Directory: other.Directory, Ca: string(ca), Dns: proof,
	}}}})
	r.Directories = append(r.Directories, other.Directory)
	look(t.Context(), r)
	old := l.issued()
	wantOrder := func(when string, want bool) {
		t.Helper()
		look(t.Context(), r)
		if p := l.progress(); p.GetFailures() == 1 { // Pebble cannot replace a certificate whose serial number is padded
			clock := r.Now
			r.Now = func() time.Time { return time.Unix(0, p.Next) }
			look(t.Context(), r)
			r.Now = clock
		}
		if got := !l.issued().Equal(old); got != want || l.progress().GetFailures() > 0 {
			t.Fatalf("%s: ordered is %v, want %v: %v", when, got, want, l.progress())
		}
		old = l.issued()
	}

	l.recreate(func(*fsmpb.CertificateSpec) {})
	wantOrder("the same names", false)
	wantOrder("the next pass", false)
	l.recreate(func(s *fsmpb.CertificateSpec) { s.Fleets = []string{"edge"} })
	wantOrder("other fleets", false)
	r.Now = func() time.Time { return old.NotAfter.Add(-time.Hour) }
	wantOrder("a reused certificate that is due", true)
	l.recreate(func(*fsmpb.CertificateSpec) {})
	wantOrder("a stored certificate that is due", true)
	r.Now = time.Now
	l.recreate(func(s *fsmpb.CertificateSpec) { s.Names = append(s.Names, "www.example.com") })
	wantOrder("other names", true)
	l.recreate(func(s *fsmpb.CertificateSpec) { s.Profile = "shortlived" })
	wantOrder("a profile", true)
	l.recreate(func(s *fsmpb.CertificateSpec) { s.Profile, s.Issuer = "", "other" })
	wantOrder("another CA", true)
}
