package api_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func (r *rig) putLocal(name string, domains ...string) *reply {
	r.t.Helper()
	return r.put(issuersPath+"/"+name, `{"local":{"domains":["`+strings.Join(domains, `","`)+`"]}}`)
}

func (r *rig) rootOf(issuer string) string {
	r.t.Helper()
	return decoded[wire.Issuer](r.get(issuersPath+"/"+issuer), 200).Local.Root
}

// exposeHost sends a site with a target, and further fields.
func (r *rig) exposeHost(host string, fields ...string) *reply {
	r.t.Helper()
	body := strings.Join(append([]string{`"targets":["10.0.0.5:80"]`}, fields...), ",")
	return r.send(http.MethodPatch, fleetPath+"/sites/"+host, "{"+body+"}")
}

// wantIssuers checks the issuers of certificates. "" stands for a missing certificate.
func (r *rig) wantIssuers(want map[string]string) {
	r.t.Helper()
	for name, issuer := range want {
		if x, _ := r.ledger.state().Certificate("default", name); x.GetSpec().GetIssuer() != issuer {
			r.t.Errorf("%s has the issuer %q, want %q", name, x.GetSpec().GetIssuer(), issuer)
		}
	}
}

func TestLocalCAIsNeverReplaced(t *testing.T) {
	t.Parallel()
	contacted := errors.New("a local CA has no account")
	r := newRig(t, withEnvoy, withSealer, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Directories = []string{wire.LetsEncrypt}
		d.RegisterAccount = func(context.Context, *fsmpb.Issuer, *fsmpb.Account) error { return contacted }
		d.CloseAccount = func(context.Context, *fsmpb.IssuerSpec, *fsmpb.Account) error { return contacted }
	})
	var creations sync.WaitGroup
	roots := make([]string, 4)
	for i := range roots {
		creations.Go(func() {
			r.putLocal("home", "lab", "home.arpa")
			roots[i] = r.rootOf("home")
		})
	}
	creations.Wait()
	if again := decoded[wire.IssuerWritten](r.putLocal("home", " Home.ARPA.", ".lab", "lab"), 200); !again.Unchanged {
		t.Errorf("the same domains: %+v", again)
	}
	contains(t, r.putLocal("home", "lab").refused(wire.CodeInvalid), "home.arpa, lab", "another issuer")
	contains(t, r.put(issuersPath+"/home", terms).refused(wire.CodeInvalid), "cannot use ACME")
	if rotated := decoded[wire.KeyRotated](r.post(issuersPath+"/rotate", ""), 200); rotated.Warnings != nil {
		t.Errorf("rotation: %+v", rotated)
	}
	r.post(issuersPath+"/rotate?issuer=home", `{"eab":{"kid":"k","key":"c2VjcmV0"}}`).refused(wire.CodeInvalidParameter)
	if distinct := slices.Compact(slices.Concat(roots, []string{r.rootOf("home")})); len(distinct) != 1 {
		t.Errorf("there were %d roots", len(distinct))
	}
	r.put(issuersPath+"/le", terms).is(201)
	contains(t, r.putLocal("le", "lab").refused(wire.CodeInvalid), "uses ACME")
	contains(t, r.get("/api/v1/tenants/default/expiries").is(200).raw, `"kind":"issuer","name":"home"`, `"soon":false`)

	ca, _ := r.ledger.state().Issuer("default", "home")
	expires, _ := api.LocalCAExpiry(ca.Spec.Local, time.Now())
	if _, soon := api.LocalCAExpiry(ca.Spec.Local, expires.AddDate(0, 0, -89)); !soon {
		t.Error("there is no warning 89 days before the CA expires")
	}
}

func TestLocalCARefusesBadRequests(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	for _, domain := range []string{"", ".", "*.lab", "10.0.0.1", "10.0.0.0/8", "https://nas.lab", "a b", "büro"} {
		r.putLocal("home", "lab", domain).refused(wire.CodeInvalid, "local.domains[1]")
	}
	r.put(issuersPath+"/home", `{"local":{"domains":[]}}`).refused(wire.CodeInvalid, "local.domains")
	r.put(issuersPath+"/home", `{"local":{"domains":["lab"]},"email":"ops@example.com"}`).refused(wire.CodeInvalid, "email")
}

func TestSitesChooseALocalCA(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	contains(t, r.exposeHost("nas.home.arpa").refused(wire.CodeInvalid, "accept_terms"), "issuers put local --local home.arpa")
	r.putLocal("default", "home.arpa", "lab").is(201)
	if done := decoded[wire.SiteChanged](r.exposeHost("nas.home.arpa", `"alias":["nas.lab"]`), 200); done.Notices != nil {
		t.Errorf("notices: %+v", done.Notices)
	}
	for res := range r.latest().Resources(fsm.TypeRoute) {
		if bytes.Contains(res.Body, []byte("acme-challenge")) {
			t.Errorf("%s has a challenge route", res.Name)
		}
	}
	contains(t, r.exposeHost("*.lab").is(200).raw, "reject a certificate for *.lab")
	contains(t, r.exposeHost("shop.example.com", `"tls":{"issuer":"default"}`).refused(wire.CodeInvalid, "tls.issuer"), "home.arpa, lab")
	contains(t, r.exposeHost("x.lab", `"tls":{"issuer":"dfault"}`).refused(wire.CodeInvalid, "tls.issuer"), "one of: default")
	r.exposeHost("wiki.lab", `"alias":["wiki.example.com"]`).refused(wire.CodeInvalid, "accept_terms")
	r.wantIssuers(map[string]string{"nas.home.arpa": "default", "nas.lab": "default", "*.lab": "default", "wiki.lab": ""})

	// The first ACME issuer is created beside the local CA, and is then the only one for other names.
	r.exposeHost("wiki.lab", `"alias":["a.example.com","b.example.com"]`, `"accept_terms":true`).is(200)
	r.exposeHost("shop.example.com", `"alias":["shop.lab"]`).is(200)
	contains(t, r.exposeHost("old.internal").is(200).raw, "--local internal")
	r.wantIssuers(map[string]string{
		"wiki.lab": "default", "a.example.com": "default-2", "b.example.com": "default-2", "shop.example.com": "default-2", "shop.lab": "default",
	})
	if export := r.get(siteSetPath).is(200).raw; bytes.Contains(export, []byte("issuer")) {
		t.Errorf("the export names a default: %s", export)
	}

	// Later CAs take no existing certificate, so the export must name the issuers.
	r.putLocal("corp", "internal", "dev.lab").is(201)
	r.putLocal("second", "home.arpa").is(201)
	contains(t, r.exposeHost("old.internal", `"tls":{"mode":"auto"}`).is(200).raw, "certificates put old.internal --issuer corp")
	contains(t, r.exposeHost("old.internal", `"tls":{"issuer":"default"}`).refused(wire.CodeInvalid, "tls.issuer"), "home.arpa, lab")
	r.exposeHost("app.dev.lab").is(200)
	r.exposeHost("nas.home.arpa", `"alias":["files.home.arpa"]`).is(200)
	contains(t, r.exposeHost("new.home.arpa").refused(wire.CodeInvalid, "tls.issuer"), "default, second")
	r.wantIssuers(map[string]string{"old.internal": "default-2", "app.dev.lab": "corp", "files.home.arpa": "default"})
	export := decoded[wire.SiteExport](r.get(siteSetPath), 200)
	var named []string
	for _, x := range export.Set.Sites {
		if x.TLS != nil {
			named = append(named, x.Host+" "+x.TLS.Issuer)
		}
	}
	if want := "[nas.home.arpa default old.internal default-2]"; fmt.Sprint(named) != want {
		t.Errorf("the export names %v, want %s", named, want)
	}
	r.putSites("", setOf(secureEntry("old.internal"), secureEntry("file.lab"))).hasOutcomes("file.lab added")
	r.wantIssuers(map[string]string{"old.internal": "default-2", "file.lab": "default"})
}

func TestCertificatesChooseALocalCA(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	put := func(name, body string) *reply { return r.put(certificatesPath+"/"+name, body) }
	contains(t, put("a", `{"names":["a.lan"]}`).refused(wire.CodeIssuerNotFound), "--local lan")
	r.put(issuersPath+"/le", terms).is(201)
	put("before", `{"names":["before.lab"]}`).is(201)
	r.putLocal("home", "home.arpa", "lab").is(201)
	put("before", `{"names":["before.lab"]}`).is(200)
	contains(t, put("local", `{"names":["a.lab","*.home.arpa"]}`).is(201).raw, "Chromium")
	put("mixed", `{"names":["a.lab","a.example.com"]}`).is(201)
	contains(t, put("local", `{"names":["a.lab","gitlab"]}`).refused(wire.CodeInvalid, "names[1]"), "home.arpa, lab")
	put("short", `{"names":["a.lab"],"profile":"shortlived"}`).refused(wire.CodeInvalid, "profile")
	r.wantIssuers(map[string]string{"before": "le", "local": "home", "mixed": "le"})
	r.delete(issuersPath + "/home").refused(wire.CodeInUse)
}

func TestRevertRestoresALocalCertificate(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	r.putLocal("home", "example.com").is(201)
	r.exposeHost("app.example.com").is(200)
	deletion := r.unexpose("app")
	r.wantRenewed()
	r.revert(deletion, "").is(201)
	r.wantRenewed("app.example.com")
	r.wantIssuers(map[string]string{"app.example.com": "home"})

	deletion = r.unexpose("app")
	r.wantRenewed()
	r.delete(issuersPath + "/home").is(200)
	r.revert(deletion, "").is(201)
	r.wantRenewed()
	contains(t, r.get(fleetPath+"/sites/app.example.com").is(200).raw, "renew_command")
	r.putLocal("home", "example.com").is(201)
	r.wantRenewed("app.example.com")
}
