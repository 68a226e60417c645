package api_test

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

const siteOfAnn = `{"service":"web","tls":{"mode":"none"},"basic_auth_user":["ann"]}`

func (r *rig) siteVersion() string {
	r.t.Helper()
	return decoded[wire.Site](r.get(exposedPath), 200).Version
}

// ifSiteUnchanged returns a query that expects the site's current version.
func (r *rig) ifSiteUnchanged() string {
	r.t.Helper()
	return "?expect_version=" + r.siteVersion()
}

// overtakenBy returns another node, whose first proposal reaches the log after a write.
func (r *rig) overtakenBy(write func()) *rig {
	return newRigOn(r.t, newNode(r.ledger), withEnvoy, withSealer, withDirectory, func(o *rig, _ *api.Config, d *api.Deps) {
		d.Cluster = overtaken{o.node, sync.OnceFunc(write)}
	})
}

func TestSiteVersionFollowsEverySetting(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	seen := []string{""}
	for _, body := range []string{
		plainSite,
		`{"targets":["10.0.0.6:80"]}`,
		`{"basic_auth_user":["ann"]}`,
		`{"basic_auth_user":["ann","bob"]}`,
		`{"path":["/api=10.0.0.7:80"]}`,
		`{"path":["/api=10.0.0.8:80"]}`,
		`{"public":["/open"]}`,
		`{"respond":["/old=410 gone"]}`,
		`{"respond":["/old=410 moved"]}`,
		`{"split":"10%=10.0.0.9:80"}`,
		`{"split":"10%=10.0.0.10:80"}`,
		`{"rate_limit":"5/s"}`,
		`{"alias":["www.example.com"]}`,
		`{"maintenance":"soon"}`,
		`{"maintenance":"later"}`,
	} {
		written := decoded[wire.SiteChanged](r.patchSite("", body), 200).Version
		if read := r.siteVersion(); read != written || slices.Contains(seen, written) {
			t.Fatalf("%s gives version %q after %q, and a GET has %q", body, written, seen, read)
		}
		if again := decoded[wire.SiteChanged](r.patchSite("?expect_version="+written, body), 200).Version; again != written {
			t.Fatalf("repeating %s changes the version from %q to %q", body, written, again)
		}
		seen = append(seen, written)
	}
	listed := decoded[wire.Sites](r.get("/api/v1/tenants/default/sites?search=app."), 200).Items[0]
	if listed.Version != r.siteVersion() {
		t.Errorf("the list has version %q", listed.Version)
	}
}

func TestSiteExpectVersion(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	const claim = "?expect_version=none"
	r.patchSite("?expect_version=1a", secureSite).refused(wire.CodeRevisionConflict)
	r.patchSite("?expect_version=", secureSite).refused(wire.CodeInvalidParameter, "query.expect_version")
	r.patchSite(claim, secureSite).is(200)
	r.patchSite(claim, secureSite).refused(wire.CodeRevisionConflict)
	r.patchSite(claim+"&force=true", plainSite).refused(wire.CodeRevisionConflict)
	r.delete(exposedPath + claim).refused(wire.CodeRevisionConflict)

	// Neither another site, nor the shared Gateway, nor a new certificate is a change of this site.
	ifFirst := r.ifSiteUnchanged()
	r.expose("other", `{"service":"web","access_log":["stdout"]}`)
	r.put(secretsPath+"/app.example.com", tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{"app.example.com"}})))
	r.patchSite(ifFirst, `{"service":"web"}`).is(200)

	r.patchSite(ifFirst, `{"service":"api"}`).refused(wire.CodeRevisionConflict)
	r.patchSite(ifFirst+"&dry_run=true", `{"service":"api"}`).refused(wire.CodeRevisionConflict)
	r.delete(exposedPath + ifFirst).refused(wire.CodeRevisionConflict)
	ifSecond := r.ifSiteUnchanged()
	r.delete(exposedPath + ifSecond).is(200)
	r.delete(exposedPath + ifSecond).refused(wire.CodeRevisionConflict)
	r.patchSite(claim, `{"service":"web"}`).is(200)
	r.delete(exposedPath + ifSecond).refused(wire.CodeRevisionConflict) // an equal site of a new owner
}

func TestSiteVersionHoldsWhenApplied(t *testing.T) {
	t.Parallel()
	writes := map[string]string{
		"nothing": `{}`, "backend": `{"service":"api"}`, "users": `{"basic_auth_user":["ann","bob"]}`, "deletion": "",
	}
	send := func(r *rig, query, body string) *reply {
		if body == "" {
			return r.delete(exposedPath + query)
		}
		return r.patchSite(query, body)
	}
	for name, body := range writes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newSitesRig(t)
			r.patchSite("", siteOfAnn).is(200)
			for _, rival := range []string{`{"service":"rival"}`, `{"basic_auth_user":["ann","eve"]}`} {
				other := r.overtakenBy(func() { r.patchSite("", rival).is(200) })
				send(other, r.ifSiteUnchanged(), body).refused(wire.CodeRevisionConflict)
			}
			other := r.overtakenBy(func() { r.expose("other", siteOfAnn) })
			send(other, r.ifSiteUnchanged(), body).is(200)
		})
	}
	t.Run("claim", func(t *testing.T) {
		t.Parallel()
		r := newSitesRig(t)
		other := r.overtakenBy(func() { r.patchSite("?expect_version=none", plainSite).is(200) })
		other.patchSite("?expect_version=none", siteOfAnn).refused(wire.CodeRevisionConflict)
	})
}

func TestSiteVersionsInASet(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	set := func(version, rest string) string {
		return fmt.Sprintf(`{"sites":[{"host":"app.example.com","expect_version":%q,%s}]}`, version, rest)
	}
	const settings = `"service":"web","tls":{"mode":"none"},"basic_auth_user":["ann"]`
	r.putSites("", set("", settings)).refused(wire.CodeInvalid, "sites[0].expect_version")
	first := decoded[wire.SitesChanged](r.putSites("", set("none", settings)), 200).Sites[0].Version
	r.putSites("", set("none", settings)).refused(wire.CodeRevisionConflict, "sites[0].expect_version")
	r.putSites("", set(first, settings)).is(200)
	other := r.overtakenBy(func() { r.patchSite("", `{"basic_auth_user":["ann","bob"]}`).is(200) })
	other.putSites("?force=true", set(first, `"delete":true`)).refused(wire.CodeRevisionConflict)
	r.putSites("?force=true", set(r.siteVersion(), `"delete":true`)).is(200)
}

func TestSiteVersionBeforeFinalizing(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, newNode(newLedgerAt(fsm.LevelSafeDefaults)), withEnvoy, withSealer).withFleet()
	r.patchSite("?expect_version=none", plainSite).is(200)
	r.patchSite(r.ifSiteUnchanged(), siteOfAnn).is(200)
	r.patchSite(r.ifSiteUnchanged(), plainSite).refused(wire.CodeNotFinalized) // Apply would ignore the passwords
	r.send(http.MethodPatch, exposedPath, plainSite).is(200)
}
