package api_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/apitest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	renewedHost        = "a.example.com"
	renewedSite        = fleetPath + "/sites/" + renewedHost
	renewedCertificate = "/api/v1/tenants/default/certificates/" + renewedHost
)

// wantRenewed checks the names of the managed certificates after the leader's pass.
func (r *rig) wantRenewed(want ...string) {
	r.t.Helper()
	r.ledger.apply(apitest.ReconcileRenewals(r.ledger.state(), "default"))
	var got []string
	for c := range r.ledger.state().Certificates("default", "") {
		got = append(got, c.Name)
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("%q are renewed, want %q", got, want)
	}
}

// withRenewedSite returns a fleet whose revision 2 adds a site with an automatic certificate.
func withRenewedSite(t *testing.T) *rig {
	t.Helper()
	r := newSitesRig(t)
	r.expose("other", plainSite)
	r.expose("a", secureSite)
	return r
}

func TestUndoingADeletionResumesTheRenewal(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		// remove deletes the site.
		remove  func(*rig)
		resumes bool
	}{
		"deleted": {resumes: true, remove: func(r *rig) { r.unexpose("a") }},
		"released by the client": {resumes: true, remove: func(r *rig) {
			r.delete(renewedSite + "?keep_certificate=true").is(200)
			r.delete(renewedCertificate + "?released_by=edge").is(200)
		}},
		"stopped separately": {remove: func(r *rig) {
			r.delete(renewedCertificate).is(200)
			r.unexpose("a")
		}},
		"secret replaced": {remove: func(r *rig) {
			r.unexpose("a")
			r.wantRenewed()
			r.send(http.MethodPut, secretsPath+"/"+renewedHost, tlsSecret(issued(r.t, renewedHost, "ca", time.Hour, renewedHost)))
		}},
	} {
		for path, body := range map[string]string{revertPath: `{"revision":3}`, fleetPath + "/rollback": `{"to":2}`} {
			t.Run(name+" "+body, func(t *testing.T) {
				t.Parallel()
				r := withRenewedSite(t)
				served := r.latest()
				c.remove(r)
				for _, dry := range []bool{true, false} {
					r.wantRenewed()
					var got wire.Changed
					r.post(fmt.Sprint(path, "?dry_run=", dry), body).into(&got)
					if slices.Contains(got.RestoredCertificates, renewedHost) != c.resumes {
						t.Fatalf("the response is %+v", got)
					}
				}
				shown := decoded[wire.Site](r.get(renewedSite), 200)
				if isAutomatic := shown.Spec.TLS.Mode == wire.TLSAuto; isAutomatic != c.resumes {
					t.Errorf("before the leader's pass, the site has %+v", shown.Spec.TLS)
				}
				if !c.resumes {
					r.wantRenewed()
					return
				}
				r.wantContent(served) // with the challenge route
				r.wantRenewed(renewedHost)
			})
		}
	}
}

func TestRenewalFollowsTheSiteOfAFleetsOperator(t *testing.T) {
	t.Parallel()
	admin := withRenewedSite(t)
	r := newRigOn(t, newNode(admin.ledger), withSecret, withEnvoy, withSealer)
	ofFleet := mint(t, "operator", "default", "operator", func(c *api.Claims) { c.Fleet = "edge" })
	r.send(http.MethodDelete, renewedSite, "", "Authorization", ofFleet).is(200)
	admin.wantRenewed()
	r.revert(3, "", "Authorization", ofFleet).is(201)
	admin.wantRenewed(renewedHost)
}

func TestKeepCertificate(t *testing.T) {
	t.Parallel()
	const alias = "www.example.com"
	r := withRenewedSite(t)
	r.expose("a", `{"alias":["`+alias+`"]}`)
	r.send(http.MethodDelete, renewedSite+"?keep_certificate=true", `{"expect_revision":1}`).refused(wire.CodeRevisionConflict)
	if !decoded[wire.ManagedCertificate](r.get(renewedCertificate), 200).FollowsSite {
		t.Error("a refused deletion has kept the certificate")
	}
	r.delete(renewedSite + "?keep_certificate=true").is(200)
	r.wantRenewed(renewedHost, alias)

	// A certificate follows its next site again.
	r.expose("a", secureSite)
	r.send(http.MethodPut, fleetPath+"/sites?keep_certificate=true", `{"sites":[{"host":"`+renewedHost+`","delete":true}]}`).is(200)
	r.wantRenewed(renewedHost, alias)
	r.expose("a", secureSite)
	r.post(fleetPath+"/rollback?force=true", `{"to":1}`).is(201)
	r.wantRenewed(alias)
}

func TestCertificateOrderedByHandOutlivesItsSite(t *testing.T) {
	t.Parallel()
	r := withRenewedSite(t)
	r.send(http.MethodPut, renewedCertificate, `{"names":["`+renewedHost+`"]}`).is(200)
	got := decoded[wire.SiteChanged](r.delete(renewedSite), 200)
	if got.CertificateDeleted != "" || !strings.Contains(strings.Join(got.Actions, ""), "ecpctl certificates delete "+renewedHost) {
		t.Errorf("the response is %+v", got)
	}
	r.wantRenewed(renewedHost)
}

func TestNewSiteVoidsAReleaseOnItsWay(t *testing.T) {
	t.Parallel()
	r := withRenewedSite(t)
	r.unexpose("a")
	release := apitest.ReconcileRenewals(r.ledger.state(), "default")
	r.expose("a", secureSite)
	r.unexpose("a")
	if result := r.ledger.apply(release); !result.GetUnchanged() {
		t.Errorf("the stale release gives %v", result)
	}
	r.wantRenewed()
}

func TestRevertRenewsNoUploadedCertificate(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	r.expose("other", plainSite)
	r.put(secretsPath+"/"+renewedHost, tlsSecret(issued(t, "a", "ca", 90*24*time.Hour, renewedHost))).is(201)
	r.expose("a", `{"targets":["10.0.0.5:80"],"tls":{"secret":"`+renewedHost+`"}}`)
	if got := decoded[wire.Changed](r.revert(r.unexpose("a"), ""), 201); got.Notices != nil || got.RestoredCertificates != nil {
		t.Errorf("the response is %+v", got)
	}
	r.wantRenewed()
}

func TestCertificateStillFollowsItsSite(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*rig){
		"moved to another issuer": func(r *rig) {
			r.putLocal("home", "example.com").is(201)
			r.put(renewedCertificate, `{"names":["`+renewedHost+`"],"issuer":"home"}`).is(200)
		},
		"renewed after its secret got other fleets": func(r *rig) {
			secret, _ := r.ledger.state().Secret("default", renewedHost)
			r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
				Tenant: "default", Name: renewedHost, Sealed: secret.Sealed, KeyId: secret.KeyId, Hash: secret.Hash,
				Info: secret.Info, Fleets: []string{"edge", "inner"},
			}}})
			r.post(renewedCertificate+"/renew", "").is(200)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := withRenewedSite(t)
			edit(r)
			r.wantRenewed(renewedHost)
			r.unexpose("a")
			r.wantRenewed()
		})
	}
}

func TestCertificateIsFoundBeforeItsRenewalResumes(t *testing.T) {
	t.Parallel()
	r := withRenewedSite(t)
	deletion := r.unexpose("a")
	r.wantRenewed()
	r.get(renewedCertificate).refused(wire.CodeCertificateNotFound)
	r.revert(deletion, "").is(201)
	got := decoded[wire.ManagedCertificate](r.get(renewedCertificate), 200)
	if !got.FollowsSite || got.Issuer != "default" || got.Status.State != wire.CertificateOrdering {
		t.Errorf("the certificate is %+v", got)
	}
}

func TestFleetsOperatorRecreatesAnAutomaticSite(t *testing.T) {
	t.Parallel()
	admin := withRenewedSite(t)
	r := newRigOn(t, newNode(admin.ledger), withSecret, withEnvoy, withSealer)
	of := func(fleet string) string {
		return mint(t, "operator", "default", "operator", func(c *api.Claims) { c.Fleet = fleet })
	}
	r.send(http.MethodDelete, renewedSite, "", "Authorization", of("edge")).is(200)
	admin.wantRenewed()
	elsewhere := "/api/v1/tenants/default/fleets/inner/sites/" + renewedHost + "?create=true"
	r.send(http.MethodPatch, elsewhere, secureSite, "Authorization", of("inner")).refused(wire.CodeForbidden, "tls")
	got := decoded[wire.SiteChanged](r.send(http.MethodPatch, renewedSite, secureSite, "Authorization", of("edge")), 200)
	if got.Certificate == nil {
		t.Errorf("the response is %+v", got)
	}
	admin.wantRenewed(renewedHost)
}

func TestUndoWarnsOfARenewalThatCannotResume(t *testing.T) {
	t.Parallel()
	for path, body := range map[string]string{revertPath: `{"revision":3}`, fleetPath + "/rollback": `{"to":2}`} {
		r := withRenewedSite(t)
		r.unexpose("a")
		r.wantRenewed()
		r.putLocal("home", "example.com").is(201)
		r.delete(issuersPath + "/default").is(200)
		for _, dry := range []bool{true, false} {
			var got wire.Changed
			r.post(fmt.Sprint(path, "?dry_run=", dry), body).into(&got)
			contains(t, got.Notices, "no longer renewed", "ecpctl certificates put "+renewedHost, "--issuer home")
		}
	}
}

func TestRenewalsAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	const older = "b.example.com"
	r := newRigOn(t, newNode(newLedgerAt(fsm.FloorLevel)), withEnvoy, withSealer, withDirectory).withFleet()
	r.expose("b", secureSite)
	r.expose("a", secureSite)

	// An earlier release deleted a site in these two steps.
	deletion := r.unexpose("a")
	r.delete(renewedCertificate + "?released_by=edge").is(200)
	contains(t, decoded[wire.Changed](r.revert(deletion, ""), 201).Notices, "no longer renewed")

	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.LevelSiteVersions}}})
	r.wantRenewed(renewedHost, older)
	contains(t, decoded[wire.SiteChanged](r.delete(fleetPath+"/sites/"+older), 200).Actions, "ecpctl certificates delete "+older)
	r.wantRenewed(renewedHost, older)
}

func TestReplayShowsAnAutomaticSiteAfterItsRelease(t *testing.T) {
	t.Parallel()
	r := withRenewedSite(t)
	r.delete(renewedSite, "Idempotency-Key", "removal").is(200)
	r.wantRenewed()
	got := decoded[wire.SiteChanged](r.delete(renewedSite, "Idempotency-Key", "removal"), 200)
	if got.Previous == nil || got.Previous.TLS.Mode != wire.TLSAuto {
		t.Errorf("the deleted site was %+v", got.Previous)
	}
}
