package api_test

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
)

// approvalPreview reads what an approver sees of the revisions after from.
func (r *rig) approvalPreview(from uint64, query string, headers ...string) wire.Diff {
	r.t.Helper()
	path := fmt.Sprintf("%s/revisions/%d/diff?from=%d&%s", fleetPath, r.latest().Info.GetRevision(), from, query)
	return decoded[wire.Diff](r.get(path, headers...), 200)
}

func (r *rig) wantCleanPreview(diff wire.Diff) {
	r.t.Helper()
	if len(diff.Warnings)+len(diff.Notices) > 0 {
		r.t.Errorf("got the warnings %+v and the notices %+v, want none", diff.Warnings, diff.Notices)
	}
}

// wantAuthorsFindings checks that an approver gets each warning and notice of a write, and that one has a text.
func (r *rig) wantAuthorsFindings(author wire.Changed, text string) {
	r.t.Helper()
	got := slices.Concat(author.Warnings, author.Notices)
	contains(r.t, got, text)
	diff := r.approvalPreview(author.Revision-1, "impact=true")
	for _, finding := range got {
		// Without a request, the name of a document is followed by the field.
		_, detail, _ := strings.Cut(finding.Detail, gatewayID+": ")
		if detail == "" {
			detail = finding.Detail
		}
		contains(r.t, slices.Concat(diff.Warnings, diff.Notices), detail)
	}
}

func shopListener(secret string) string {
	const format = `{"name":"https","port":443,"protocol":"HTTPS","hostname":"shop.example.com",` +
		`"tls":{"certificateRefs":[{"name":%q}]}}`
	return fmt.Sprintf(format, secret)
}

func TestApproverGetsFindingsAboutCertificates(t *testing.T) {
	t.Parallel()
	names := []string{"shop.example.com"}
	for text, template := range map[string]x509.Certificate{
		"replaces the valid certificate of site shop.example.com": {DNSNames: names, NotAfter: time.Now().Add(-time.Minute)},
		"so clients will reject it: its names are blog.test":      {DNSNames: []string{"blog.test"}},
	} {
		t.Run(text, func(t *testing.T) {
			r := newShop(t, shopListener("site"))
			use := func(secret string) wire.Changed {
				body := withDocuments("", gatewayWith(shopListener(secret)))
				return decoded[wire.Changed](r.post(changePath+"?force=true", body, withReview...), 201)
			}
			r.put(secretsPath+"/good", tlsSecret(selfSigned(t, x509.Certificate{DNSNames: names}))).is(201)
			r.put(secretsPath+"/bad", tlsSecret(selfSigned(t, template))).is(201)
			use("good")
			if got := r.approvalPreview(1, "impact=true").Warnings; got != nil {
				t.Errorf("a valid certificate has the warnings %+v", got)
			}
			author := use("bad")
			r.wantAuthorsFindings(author, text)

			// The approver sees the present state, and not the author's.
			r.put(secretsPath+"/bad", tlsSecret(selfSigned(t, x509.Certificate{DNSNames: names}))).is(200)
			if got := r.approvalPreview(2, "impact=true").Warnings; got != nil {
				t.Errorf("a repaired certificate has the warnings %+v", got)
			}
		})
	}
}

func TestApproverGetsFindingsAboutSecretsOfTheSameWrite(t *testing.T) {
	t.Parallel()
	const login = `"basicAuth":{"users":{"name":"login"}}`
	expired := x509.Certificate{DNSNames: []string{"shop.example.com"}, NotAfter: time.Now().Add(-time.Minute)}
	for _, c := range []struct{ name, secret, text string }{
		{"site", tlsSecret(selfSigned(t, expired)), "replaces the valid certificate of site shop.example.com"},
		{"site", secretWithKey("key"), "secret site becomes a generic_secret"},
		{"login", secretWithKey("htpasswd"), "secret login has no key .htpasswd"},
	} {
		t.Run(c.text, func(t *testing.T) {
			r := newShop(t, shopListener("site"))
			r.put(secretsPath+"/login", secretWithKey(".htpasswd")).is(201)
			r.post(changePath, withDocuments("", policyOn("SecurityPolicy", "login", "HTTPRoute", "shop", login))).is(201)
			body := fmt.Sprintf(`{"secrets":[{"name":%q,%s],"upsert":[%s]}`, c.name, c.secret[1:], cluster("spare", ""))
			applied := r.post("/api/v1/tenants/default/apply?fleet=edge&force=true", body, withReview...)
			contains(t, applied.raw, c.text)
			contains(t, r.approvalPreview(2, "impact=true").Warnings, c.text)

			r.post(changePath, `{"upsert":[`+cluster("unrelated", "")+`]}`).is(201)
			if got := r.approvalPreview(3, "impact=true").Warnings; got != nil {
				t.Errorf("an unrelated change has the warnings %+v", got)
			}
		})
	}
}

func TestApproverLearnsOfKeyThatWasLostSinceTheWrite(t *testing.T) {
	t.Parallel()
	r := newShop(t, shopListener("site"))
	r.put(secretsPath+"/login", secretWithKey(".htpasswd")).is(201)
	policy := policyOn("SecurityPolicy", "login", "HTTPRoute", "shop", `"basicAuth":{"users":{"name":"login"}}`)
	r.post(changePath, withDocuments("", policy)).is(201)
	if got := r.approvalPreview(1, "impact=true").Warnings; got != nil {
		t.Errorf("a working login has the warnings %+v", got)
	}
	r.put(secretsPath+"/login?force=true", secretWithKey("htpasswd")).is(200)
	contains(t, r.approvalPreview(1, "impact=true").Warnings, "secret login has no key .htpasswd")
}

func TestApproverLearnsOfSharedService(t *testing.T) {
	t.Parallel()
	red, blue, admin := newTeams(t)
	warnings := func(x team, revision int) string {
		path := fmt.Sprintf("/api/v1/tenants/default/fleets/%s/revisions/%d/diff?impact=true", x.fleet, revision)
		return fmt.Sprint(decoded[wire.Diff](x.r.get(path, "Authorization", x.token), 200).Warnings)
	}
	admin.write("db", "10.0.0.1:80")
	red.refer("a", "db", "").findsNothing()
	if got := warnings(red, 1); got != "[]" {
		t.Errorf("the first user of a service has the warnings %s", got)
	}
	blue.refer("a", "db", "").findsShared("another fleet")
	contains(t, warnings(blue, 1), "another fleet already uses service db")
	blue.refer("b", "db", "").findsNothing()
	if got := warnings(blue, 2); got != "[]" {
		t.Errorf("a second reference has the warnings %s", got)
	}
}

// newOneFleetRig returns a rig with a probed fleet, and the headers of an administrator, and of an operator
// and a viewer of only that fleet.
func newOneFleetRig(t *testing.T) (r *rig, backends *portBackends, root, operator, viewer []string) {
	t.Helper()
	backends = &portBackends{}
	r, provider := newLoginRig(t, nil, withEnvoy, withSealer, withDirectory, withProbesOf(backends))
	root = []string{"Authorization", mint(t, "root", "", "admin")}
	r.put(fleetPath, "", root...).is(201)
	signIn := func(name, role string) []string {
		binding := fmt.Sprintf(`{"subject":%q,"role":%q,"tenant":"default","fleet":"edge"}`, name, role)
		r.put(bindingPath+name, binding, root...).is(201)
		token := provider.refresh(r, provider.sign(map[string]any{"sub": name}), nil).Token
		return []string{"Authorization", "Bearer " + token}
	}
	return r, backends, root, signIn("ann", "operator"), signIn("vic", "viewer")
}

func TestApproverLearnsNothingOfOtherFleetsSecrets(t *testing.T) {
	t.Parallel()
	r, _, root, ann, _ := newOneFleetRig(t)
	const other = "/api/v1/tenants/default/fleets/blue"
	valid := tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{"shop.example.com"}}))
	r.put(secretsPath+"/site", valid, root...).is(201)
	r.put("/api/v1/tenants/default/endpoints/web", `{}`, root...).is(201)
	documents := withDocuments("", gatewayWith(shopListener("site")), httpRoute("shop", toWeb))
	r.post(changePath, documents, root...).is(201)
	r.put(other, "", root...).is(201)
	r.post(other+"/changes", documents, root...).is(201)

	hidden := tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{"merger.test"}}))
	r.put(secretsPath+"/site?force=true&fleets=blue", hidden, root...).is(200)
	r.get(secretsPath+"/site", ann...).is(404)

	diff := r.approvalPreview(0, "impact=true", ann...)
	findings := fmt.Sprint(diff.Warnings, diff.Notices)
	contains(t, findings, `no TLS certificate in the secret "site"`)
	if strings.Contains(findings, "merger") || strings.Contains(findings, "blue") {
		t.Errorf("the findings reveal another fleet's secret: %s", findings)
	}
}

func TestLaterRevertDoesNotHideRemovedTrafficFromApprover(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Traffic = siteTraffic(map[string][2]float64{"busy.route.cart": {30, 0}}, nil)
	}).withFleet()
	sites := rawSites("busy")
	r.change(web, sites)
	r.change(strings.ReplaceAll(sites, "/cart", "/basket"))
	r.change(cluster("spare", ""))
	r.post(fleetPath+"/revert", `{"revision": 3}`).is(201)
	contains(t, r.approvalPreview(1, "impact=true").Warnings, "the change removes busy.test /cart, which has served")
}

func TestApproverProbesNewBackends(t *testing.T) {
	t.Parallel()
	r, backends, root, ann, viewer := newOneFleetRig(t)
	expose := func(host, target string) {
		patch := `{"tls":{"mode":"none"},` + targets(target) + `}`
		r.send(http.MethodPatch, fleetPath+"/sites/"+host+"?probe=off", patch, root...).is(200)
	}
	wantUnchecked := func(diff wire.Diff, reason string) {
		t.Helper()
		contains(t, diff.Notices, "the new backends of fleet edge are unchecked", reason)
		if sent := backends.take(); sent != nil || diff.Warnings != nil {
			t.Errorf("probed %q, with the warnings %+v", sent, diff.Warnings)
		}
	}
	expose("app.test", "10.0.0.5:200")
	wantUnchecked(r.approvalPreview(0, "probe=report", ann...), "no proxy")
	connect(t, r.ledger, "default", "edge", "edge-1", "10.9.0.1:50000", 1)

	expose("app.test", "10.0.0.6:200")
	r.wantCleanPreview(r.approvalPreview(1, "impact=true&probe=report", ann...))
	contains(t, backends.take(), "10.0.0.6:200")

	expose("app.test", "10.0.0.7:1")
	expose("new.test", "10.0.0.8:1")
	const want = "unreachable: app.test /: 10.0.0.7:1 refused the connection from proxy edge-1; 10.0.0.6:200 responds with 200\n" +
		"failing: new.test /: 10.0.0.8:1 refused the connection from proxy edge-1"
	if got := probeFindings(r.approvalPreview(2, "probe=report", ann...).Warnings); got != want {
		t.Errorf("got the findings\n%s\nwant\n%s", got, want)
	}
	contains(t, r.approvalPreview(3, "probe=report", ann...).Warnings, "10.0.0.8:1 refused the connection")
	backends.take()

	for _, query := range []string{"impact=true", "impact=true&probe=off"} {
		r.wantCleanPreview(r.approvalPreview(2, query, ann...))
	}
	wantUnchecked(r.approvalPreview(2, "probe=report", viewer...), "only the fleet's operators")
	older := r.get(fleetPath+"/revisions/3/diff?probe=report", ann...)
	wantUnchecked(decoded[wire.Diff](older, 200), "latest revision")
	r.get(fleetPath+"/revisions/4/diff?probe=refuse", ann...).refused(wire.CodeInvalidParameter)

	backends.err = errors.New("the proxy has disconnected")
	contains(t, r.approvalPreview(2, "probe=report", ann...).Notices, "unchecked, because the proxy has disconnected")
	backends.take()

	r.send(http.MethodPatch, fleetPath, `{"settings":{"probe":"off"}}`, root...).is(200)
	wantUnchecked(r.approvalPreview(2, "probe=report", ann...), "turned off")

	// A change without new backends has nothing to check.
	r.post(changePath, `{"upsert":[`+cluster("spare", "")+`]}`, root...).is(201)
	r.wantCleanPreview(r.approvalPreview(4, "probe=report", viewer...))
}
