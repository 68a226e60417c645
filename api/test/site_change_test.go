package api_test

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	exposedPath = fleetPath + "/sites/app.example.com"
	exposedID   = "HTTPRoute/default/app.example.com"
	plainSite   = `{"targets":["10.0.0.5:80"],"tls":{"mode":"none"}}`
	secureSite  = `{"targets":["10.0.0.5:80"],"accept_terms":true}`
)

func withDirectory(_ *rig, _ *api.Config, d *api.Deps) {
	d.Directories = []string{"https://ca.example/acme"}
}

func (r *rig) patchSite(query, body string, header ...string) *reply {
	r.t.Helper()
	return r.send(http.MethodPatch, exposedPath+query, body, header...)
}

// hasSpec checks the spec in the response to a change.
func (r *reply) hasSpec(want string) wire.SiteChanged {
	r.t.Helper()
	got := decoded[wire.SiteChanged](r, 200)
	if spec, _ := json.Marshal(got.Spec); string(spec) != want {
		r.t.Fatalf("%s: the spec is %s, want %s", r.what, spec, want)
	}
	return got
}

// editSite replaces a text in the site's route.
func (r *rig) editSite(old, text string) {
	r.t.Helper()
	r.post(changePath, withDocuments("", strings.Replace(string(r.get(documentsPath+"/"+exposedID).is(200).raw), old, text, 1))).is(201)
}

func TestPatchSite(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer, withDirectory)
	const created = `{"targets":["10.0.0.5:80"],"tls":{"mode":"auto"},"http_port":80,"https_port":443}`
	r.patchSite("", secureSite).refused(wire.CodeFleetNotFound)
	index := r.ledger.state().Index()
	contains(t, r.patchSite("?create=true&dry_run=true&content=true", secureSite).hasSpec(created).Actions, "would be created", "would be ordered")
	if r.ledger.state().Index() != index {
		t.Fatal("the dry run has written something")
	}
	got := r.patchSite("?create=true", secureSite).hasSpec(created)
	if !got.FleetCreated || got.IssuerCreated != "default" || got.Certificate == nil || got.URL != "https://app.example.com/" {
		t.Errorf("the result is %+v", got)
	}

	r.patchSite("", `{"service":"web","https_port":8443,"bind":"::"}`).
		hasSpec(`{"service":"web","tls":{"mode":"auto"},"http_port":80,"https_port":8443,"bind":"::"}`)
	got = r.patchSite("", `{"targets":["10.0.0.5:80"],"service":null,"https_port":null,"bind":null}`).hasSpec(created)
	shown, _ := json.Marshal(decoded[wire.Site](r.get(exposedPath), 200).Spec)
	if again := r.patchSite("", string(shown)).hasSpec(created); again.Change.Revision != got.Change.Revision || again.Actions != nil {
		t.Errorf("sending the site's own spec gives %+v", again)
	}

	r.editSite(`"backendRefs":[`, `"backendRefs":[{"name":"canary","port":80},`)
	r.patchSite("", `{"service":"web"}`).refused(wire.CodeSiteEdited, "service")
	r.patchSite("?force=true", `{"targets":["10.0.0.5:80"]}`).hasSpec(created)

	if got = decoded[wire.SiteChanged](r.send(http.MethodDelete, exposedPath, `{"message":"gone"}`), 200); got.CertificateDeleted == "" {
		t.Errorf("deleting gives %+v", got)
	}
	r.wantDocuments()
	if got = decoded[wire.SiteChanged](r.delete(exposedPath), 200); got.Change != nil || r.latest().Info.GetMessage() != "gone" {
		t.Errorf("deleting again gives %+v", got)
	}
}

func TestSiteErrorsNameTheirFields(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener, withDirectory)
	index := r.ledger.state().Index()
	const web, own = `{"service":"web",`, `{"service":"web","http_port":81,`
	for body, want := range map[string]wire.FieldError{
		`{"http_port":81}`:                                     {Code: wire.CodeInvalid, Path: "targets"},
		`{"targets":["a:80","a"]}`:                             {Code: wire.CodeInvalid, Path: "targets[1]"},
		web + `"targets":["a:80"]}`:                            {Code: wire.CodeInvalid, Path: "service"},
		web + `"http_port":0}`:                                 {Code: wire.CodeInvalid, Path: "http_port"},
		web + `"https_port":80}`:                               {Code: wire.CodeInvalid, Path: "https_port"},
		web + `"bind":"localhost"}`:                            {Code: wire.CodeInvalid, Path: "bind"},
		web + `"access_log":["file"]}`:                         {Code: wire.CodeInvalid, Path: "access_log"},
		web + `"email":"nobody"}`:                              {Code: wire.CodeInvalid, Path: "email"},
		web + `"tls":{"mode":"on"}}`:                           {Code: wire.CodeInvalid, Path: "tls.mode"},
		web + `"tls":{"mode":"none"}}`:                         {Code: wire.CodeInvalidDocument, Path: "gateway"},
		web + `"tls":{"mode":"none"},"gateway":"other"}`:       {Code: wire.CodeAddressConflict, Path: "http_port"},
		own + `"tls":{"mode":"none"},"gateway":"Not valid"}`:   {Code: wire.CodeInvalidDocument, Path: "gateway"},
		own + `"tls":{"secret":"site"},"access_log":["otlp"]}`: {Code: wire.CodeInvalidDocument, Path: "access_log"},
		own + `"tls":{"secret":"missing"}}`:                    {Code: wire.CodeInvalid, Path: "tls.secret"},
		own + `"tls":{"mode":"auto"}}`:                         {Code: wire.CodeInvalid, Path: "accept_terms"},
	} {
		if p := r.patchSite("", body).refused(want.Code); len(p.Errors) == 0 || p.Errors[0].Path != want.Path {
			t.Errorf("%s: the errors are %+v, want one at %s", body, p.Errors, want.Path)
		}
	}
	r.send(http.MethodPatch, fleetPath+"/sites/a_b", plainSite).refused(wire.CodeInvalidName, "path.host")
	r.patchSite("", own+`"accept_terms":true,"expect_revision":7}`).refused(wire.CodeRevisionConflict)
	if r.ledger.state().Index() != index {
		t.Error("a refused request has written something")
	}

	shared := strings.Replace(gatewayWith(plainListener), `"listeners"`, `"allowedListeners":{"namespaces":{"from":"All"}},"listeners"`, 1)
	r.post(changePath, withDocuments("", shared, httpRoute("app", toWeb))).is(201)
	r.patchSite("", plainSite).refused(wire.CodeHostInUse, "path.host")
	r.patchSite("?force=true", plainSite).is(200)
	r.patchSite("", `{"access_log":["stdout"]}`).refused(wire.CodeInvalidDocument, "access_log")
}

func TestSiteRoles(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, withEnvoy, withSealer, withDirectory)
	as := func(role, fleet string) []string {
		return []string{"Authorization", mint(t, role, "default", role, func(c *api.Claims) { c.Fleet = fleet })}
	}
	r.patchSite("?create=true&dry_run=true", plainSite, as("viewer", "")...).refused(wire.CodeForbidden)
	r.patchSite("?create=true", secureSite, as("operator", "edge")...).refused(wire.CodeForbidden, "tls")
	r.patchSite("?create=true", plainSite, as("operator", "edge")...).is(200)
	r.patchSite("", `{"tls":null,"accept_terms":true}`, as("operator", "")...).is(200)
	r.patchSite("", `{"service":"web","tls":{"mode":"auto"}}`, as("operator", "edge")...).is(200)
	got := decoded[wire.SiteChanged](r.delete(exposedPath, as("operator", "edge")...), 200)
	contains(t, got.Actions, "is no longer renewed")
	r.wantRenewed()
}

// refusesBatches is a node that accepts everything but the change itself.
type refusesBatches struct{ *node }

func (n refusesBatches) Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	if c.GetBatch() != nil {
		return nil, &fsm.Error{Code: fsm.CodeQuotaExceeded, Detail: "full"}
	}
	return n.node.Propose(ctx, c)
}

func TestSiteRetries(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer, withDirectory).withFleet()
	through := func(cluster func(*node) api.Cluster) *rig {
		return newRigOn(t, newNode(r.ledger), withEnvoy, withSealer, withDirectory, func(o *rig, _ *api.Config, d *api.Deps) { d.Cluster = cluster(o.node) })
	}
	key := []string{wire.HeaderIdempotencyKey, "k"}
	through(func(n *node) api.Cluster { return refusesBatches{n} }).
		patchSite("", secureSite, key...).refused(wire.CodeQuotaExceeded, "actions", "actions")
	first := decoded[wire.SiteChanged](r.patchSite("", secureSite, key...), 200)

	// An edit that overtakes a change is kept.
	edit := sync.OnceFunc(func() { r.editSite(`"backendRefs":`, `"timeouts":{"request":"7s"},"backendRefs":`) })
	through(func(n *node) api.Cluster { return overtaken{n, edit} }).patchSite("", `{"service":"web"}`).is(200)
	contains(t, r.get(documentsPath+"/"+exposedID).raw, `"7s"`, `"web"`)

	r.delete(exposedPath).is(200)
	index := r.ledger.state().Index()
	again := decoded[wire.SiteChanged](r.patchSite("", secureSite, key...), 200)
	if again.Change.Revision != first.Change.Revision || again.URL != first.URL || r.ledger.state().Index() != index {
		t.Errorf("the repeated request gives %+v, and the first %+v", again, first)
	}
	r.patchSite("", plainSite, key...).refused(wire.CodeIdempotencyMismatch)
}

func TestSiteCredentials(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	const body = `{"service":"web","tls":{"mode":"none"},"basic_auth_user":["ann"]}`
	key := []string{wire.HeaderIdempotencyKey, "k"}
	r.put(secretsPath+"/app.example.com.basic-auth.edge", password).is(201)
	r.patchSite("", body).refused(wire.CodeSecretTaken, "basic_auth_user")
	first := decoded[wire.SiteChanged](r.patchSite("?force=true", body, key...), 200)
	again := decoded[wire.SiteChanged](r.patchSite("?force=true", body, key...), 200)
	if first.Passwords["ann"] == "" || again.Passwords != nil {
		t.Errorf("the passwords are %v, and then %v", first.Passwords, again.Passwords)
	}
	contains(t, again.Notices, "first response")
	contains(t, r.get(exposedPath).is(200).raw, `"basic_auth_user":["ann"]`)
	r.patchSite("", `{"basic_auth_user":[]}`).refused(wire.CodeInvalid, "basic_auth_user")

	const oidc = `{"basic_auth":null,"oidc_issuer":"https://id.test","oidc_client_id":"app","oidc_client_secret":"hunter2",
		"oidc_providers":{"https://id.test":{"authorization_endpoint":"https://id.test/a","token_endpoint":"https://id.test/t","jwks_uri":"https://id.test/k"}}}`
	r.patchSite("?dry_run=true", oidc).refused(wire.CodeInvalid, "oidc_allow")
	r.patchSite("", `{"oidc_allow":["*"],`+oidc[1:]).is(200)
	set, _ := json.Marshal(decoded[wire.SiteExport](r.get(siteSetPath), 200).Set)
	contains(t, set, `"oidc_allow":["*"]`)
	r.putSites("", string(set)).hasOutcomes()
	r.putSites("", strings.Replace(string(set), `,"oidc_allow":["*"]`, "", 1)).hasOutcomes()
	r.patchSite("", `{"oidc_allow":["sub=bob"]}`).is(200)
	r.patchSite("?probe=refuse", `{"oidc_allow":["*"]}`).is(200)
	r.patchSite("", `{"oidc_allow":["sub=bob"]}`).is(200)
	r.putSites("?probe=refuse", string(set)).is(200)
	r.patchSite("", `{"oidc_allow":["sub=bob"]}`).is(200)
	r.patchSite("?dry_run=true", `{"oidc_allow":null}`).is(200)
	r.patchSite("?dry_run=true", `{"oidc_issuer":null}`).is(200)
	r.patchSite("", `{"oidc_allow":["sub=ann"]}`).hasSpec(
		`{"service":"web","tls":{"mode":"none"},"http_port":80,"oidc_issuer":"https://id.test","oidc_client_id":"app","oidc_allow":["sub=ann"]}`)
	var snapshot strings.Builder
	if err := r.ledger.state().WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(snapshot.String(), "hunter2") || strings.Contains(snapshot.String(), first.Passwords["ann"]) {
		t.Error("a credential is in the state")
	}
}
