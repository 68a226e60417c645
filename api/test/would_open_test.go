package api_test

import (
	"context"
	"crypto/x509"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	officeRule   = `"authorization":{"rules":[{"action":"Allow","principal":{"clientCIDRs":["10.0.0.0/8"]}}]}`
	corsRule     = `"cors":{"allowOrigins":["https://other.test"]}`
	rollbackPath = fleetPath + "/rollback"
)

// opens checks that a write was refused because it opens a site, with a reason that has some texts.
func (r *reply) opens(texts ...string) {
	r.t.Helper()
	contains(r.t, r.refused(wire.CodeWouldOpen).Errors, texts...)
}

func plainSiteWith(fields string) string {
	return strings.TrimSuffix(plainSite, "}") + "," + fields + "}"
}

func TestOnlyForceOpensASite(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	r.expose("app", plainSiteWith(`"basic_auth_user":["ann"]`))
	cors := policyOn("SecurityPolicy", "cors", "HTTPRoute", "app.example.com", corsRule)
	const lost = "app.example.com / loses its password login"

	for _, path := range []string{changePath + "?", applyPath + "edge&"} {
		for _, query := range []string{"", "dry_run=true", "dry_run=true&content=true", "probe=off", "probe=report", "probe=refuse"} {
			r.post(path+query, withDocuments("", cors)).opens(lost, "mergeType")
		}
		r.post(path, withDocuments(`"strategy":"now",`, cors)).opens(lost)
	}
	sameName := policyOn("SecurityPolicy", "app.example.com", "HTTPRoute", "app.example.com", corsRule)
	r.post(changePath, withDocuments("", sameName)).opens(lost)
	if got := r.latest().Info.GetRevision(); got != 1 {
		t.Fatalf("a refused write has created revision %d", got)
	}

	merged := policyOn("SecurityPolicy", "cors", "HTTPRoute", "app.example.com", `"mergeType":"StrategicMerge",`+corsRule)
	r.post(changePath, withDocuments("", merged), withReview...).findsNothing()
	r.post(changePath, withDocuments("", cors)).opens(lost)
	r.post(changePath+"?force=true", withDocuments("", cors), withReview...).is(201).finds(wire.CodeProtectionRemoved, lost)
}

func TestDocumentsThatOpenASite(t *testing.T) {
	t.Parallel()
	const prune = `"mode":"replace","prune_policies":true,`
	gateway, shop := gatewayWith(plainListener), httpRoute("shop", toWeb)
	office := func(target, fields string) string {
		return policyOn("SecurityPolicy", "office", "HTTPRoute", target, fields)
	}
	otherRange := office("shop", strings.Replace(officeRule, "10.0.0.0/8", "10.1.0.0/16", 1))
	subpath := strings.Replace(httpRoute("shop", `{"matches":[{"path":{"value":"/api"}}],`+toWeb[1:]), `"name":"shop"`, `"name":"api"`, 1)
	onRule := strings.Replace(policyOn("SecurityPolicy", "cors", "HTTPRoute", "shop", corsRule), `"name":"shop"`, `"name":"shop","sectionName":"main"`, 1)
	for name, c := range map[string]struct {
		change string
		opens  bool
	}{
		"prune without the policy":   {withDocuments(prune, gateway, shop, httpRoute("wiki", toWeb)), true},
		"second route for a path":    {withDocuments("", subpath), true},
		"edit beside an override":    {withDocuments("", otherRange, httpRoute("shop", `{"name":"main",`+toWeb[1:]), onRule), true},
		"exempt route":               {withDocuments("", subpath, strings.Replace(policyOn("SecurityPolicy", "open", "HTTPRoute", "api", ""), "],}", "]}", 1)), false},
		"prune with the policy":      {withDocuments(prune, gateway, shop, office("shop", officeRule), httpRoute("wiki", toWeb)), false},
		"prune of route and policy":  {withDocuments(prune, gateway, httpRoute("wiki", toWeb)), false},
		"policy deleted by name":     {`{"delete_documents":["SecurityPolicy/default/office"]}`, false},
		"policy with another range":  {withDocuments("", otherRange), false},
		"policy without its rules":   {withDocuments("", office("shop", corsRule)), false},
		"policy that allows all":     {withDocuments("", office("shop", `"authorization":{"defaultAction":"Allow"}`)), false},
		"policy with another target": {withDocuments("", office("wiki", officeRule)), false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newShop(t, plainListener)
			r.post(changePath, withDocuments("", office("shop", officeRule), httpRoute("wiki", toWeb))).is(201)
			if response := r.post(changePath, c.change); c.opens {
				response.opens("shop.example.com", "allow list", "SecurityPolicy/default/office")
			} else if response.status > http.StatusCreated {
				t.Errorf("the change was refused: %s", response.raw)
			}
		})
	}
}

func TestLostClientCertificateCheck(t *testing.T) {
	t.Parallel()
	const references = `"caCertificateRefs":[{"group":"","kind":"ConfigMap","name":"ca"}]`
	policy := func(fields string) string {
		return policyOn("ClientTrafficPolicy", "clients", "Gateway", "public", `"tls":{"clientValidation":{`+fields+`}}`)
	}
	r := newShop(t, tlsListener)
	ca := caConfigMap(t, x509.Certificate{IsCA: true, BasicConstraintsValid: true})
	gateway, shop := gatewayWith(tlsListener), httpRoute("shop", toWeb)
	r.post(changePath, withDocuments("", ca, policy(references))).is(201)
	r.post(changePath, withDocuments(`"mode":"replace","prune_policies":true,`, gateway, shop, ca)).opens("client certificate check")
	r.post(changePath, withDocuments("", gatewayWith(plainListener))).opens("client certificate check")
	r.post(changePath, withDocuments("", policy(references+`,"optional":true`))).is(201)

	frontend := strings.Replace(gateway, `"listeners"`, `"tls":{"frontend":{"default":{"validation":{`+references+`}}}},"listeners"`, 1)
	r.post(changePath, withDocuments(`"delete_documents":["ClientTrafficPolicy/default/clients"],`, frontend)).is(201)
	r.post(changePath, withDocuments("", strings.Replace(frontend, tlsListener, plainListener, 1))).opens("client certificate check")
	r.post(changePath, withDocuments("", gateway)).is(201)
}

func TestRawRulesThatOpenASite(t *testing.T) {
	t.Parallel()
	const (
		rbacType = "type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC"
		filter   = `{"name":"rbac","typed_config":{"@type":"` + rbacType + `"}},`
		guard    = `"typed_per_filter_config":{"rbac":{"@type":"` + rbacType + `PerRoute","rbac":{"rules":{"policies":{"office":{` +
			`"permissions":[{"any":true}],"principals":[{"remote_ip":{"address_prefix":"10.0.0.0","prefix_len":8}}]}}}}}},`
		cart = `"stat_prefix":"cart",`
	)
	open := strings.Replace(rawSites("shop"), `"http_filters":[`, `"http_filters":[`+filter, 1)
	guarded := strings.Replace(open, cart, cart+guard, 1)
	upsert := func(listener string) string { return `{"upsert":[` + listener + `]}` }
	r := newRig(t, withEnvoy).withFleet()
	r.change(web, guarded)

	r.post(changePath, upsert(strings.Replace(guarded, "/cart", "/crat", 1))).opens("shop.test /cart", "allow list")
	exempt := `"routes":[{"match":{"path":"/cart/health"},"route":{"cluster":"web"}},`
	r.change(strings.Replace(guarded, `"routes":[`, exempt, 1))
	r.change(open)
}

func TestSitesNameTheirOpenings(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	r.expose("*", plainSite)
	r.expose("app", plainSiteWith(`"basic_auth_user":["ann"],"allow":["10.0.0.0/8"],"alias":["a.example.com","b.example.com"]`))

	r.patchSite("", `{"alias":["a.example.com"]}`).opens("b.example.com")
	for _, patch := range []string{
		`{"alias":["-b.example.com"]}`, `{"alias":null}`, `{"public":["+/hooks"]}`, `{"public":["/a/","/b"]}`, `{"allow":null}`,
	} {
		r.patchSite("", patch).is(200)
	}
	r.unexpose("app")

	r.expose("*", `{"basic_auth_user":["ann"]}`)
	r.patchSite("", plainSite).opens("app.example.com / loses its password login")
	r.putSites("", setOf(plainEntry("app.example.com"))).opens("app.example.com / loses its password login")
	r.putSites("?dry_run=true", setOf(plainEntry("app.example.com", `"without":["basic-auth"]`))).is(200)
	r.patchSite("", plainSiteWith(`"basic_auth_user":null`)).is(200)
}

func TestRollbackThatOpensASite(t *testing.T) {
	t.Parallel()
	prepare := func(t *testing.T) *rig {
		t.Helper()
		r := newRig(t, withEnvoy, withSealer).withFleet()
		r.expose("app", plainSite)
		r.expose("shop", plainSite)
		r.verdict(fsmpb.RolloutVerdict_ADVANCE)
		r.expose("shop", `{"targets":["10.0.0.6:80"]}`)
		r.expose("app", `{"basic_auth_user":["ann"]}`)
		return r
	}
	r := prepare(t)
	r.post(rollbackPath, `{"to":2}`).opens("app.example.com / loses its password login")
	r.post(rollbackPath+"?dry_run=true", `{"to":2}`).opens("app.example.com")
	r.post(rollbackPath, `{"to":2,"expect_revision":4,"strategy":"now"}`).opens("app.example.com")

	for _, write := range [][2]string{
		{rollbackPath + "?force=true", `{"to":2}`},
		{rollbackPath, `{"to":3}`},
		{rollbackPath, `{"to":3,"expect_revision":4,"strategy":"now"}`},
		{revertPath, `{"revision":4}`},
		{fleetPath + "/rollout/abort", ""},
	} {
		r := prepare(t)
		if response := r.post(write[0], write[1]); r.specOf("app").BasicAuthUser != nil || r.latest().Info.GetRevision() != 5 {
			t.Errorf("%s has not removed the login: %s", write, response.raw)
		}
	}
}

func TestUndoOfOneRevisionAfterAnAbort(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	r.expose("app", plainSite)
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)
	r.expose("app", `{"compress":true}`)
	r.post(fleetPath+"/rollout/abort", "").is(200)
	r.expose("app", `{"allow":["10.0.0.0/8"]}`)
	r.post(rollbackPath, `{"to":2}`).opens("app.example.com / loses its allow list")
	r.post(rollbackPath, `{"to":1}`).is(201)
}

// rollbackRacer lets another write precede the next rollback.
type rollbackRacer struct {
	*node

	overtake atomic.Pointer[func()]
}

func (n *rollbackRacer) Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	if c.GetRollbackFleet() != nil {
		if write := n.overtake.Swap(nil); write != nil {
			(*write)()
		}
	}
	return n.node.Propose(ctx, c)
}

func TestOvertakenRollbackIsReviewedAgain(t *testing.T) {
	t.Parallel()
	n := &rollbackRacer{}
	r := newRig(t, withEnvoy, withSealer, func(r *rig, _ *api.Config, d *api.Deps) {
		n.node = r.node
		d.Cluster = n
	}).withFleet()
	r.expose("app", plainSite)
	r.expose("app", `{"targets":["10.0.0.6:80"]}`)

	n.overtake.Store(new(func() { r.expose("app", `{"compress":true}`) }))
	r.post(rollbackPath, `{"to":1}`, "Idempotency-Key", "first").is(201)

	n.overtake.Store(new(func() { r.expose("app", `{"allow":["10.0.0.0/8"]}`) }))
	r.post(rollbackPath, `{"to":3}`).opens("app.example.com / loses its allow list")
}

func TestUncheckedOpeningIsANotice(t *testing.T) {
	t.Parallel()
	const filter = `{"name":"rbac","typed_config":{"@type":"type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC","rules":{}}},`
	sites := strings.Replace(rawSites("shop"), `"http_filters":[`, `"http_filters":[`+filter, 1)
	r := newRig(t, withEnvoy).withFleet()
	r.change(web, sites)
	const tree = `"matcher":{"on_no_match":{"action":{"name":"all","typed_config":{` +
		`"@type":"type.googleapis.com/envoy.config.route.v3.Route","match":{"prefix":"/"},"route":{"cluster":"web"}}}}}`
	withTree := strings.Replace(sites, `"routes":[{"match":{"prefix":"/"},"route":{"cluster":"web"}}]`, tree, 1)
	r.post(changePath, `{"upsert":[`+withTree+`]}`, withReview...).is(201).finds(wire.CodeProtectionRemoved, "could not be fully checked")
}
