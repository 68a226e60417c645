package api_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// withFindings is the header that asks a dry run for its findings.
var withFindings = []string{wire.HeaderFindings, "true"}

// hasMistakes checks the findings among some notices or errors, each by its code and its beginning.
func hasMistakes(t *testing.T, items []wire.FieldError, want ...string) {
	t.Helper()
	var got []string
	for _, item := range items {
		if item.IsFinding() {
			got = append(got, fmt.Sprint(item.Code, ": ", item.Detail))
		}
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Errorf("the findings are %q, want %q", got, want)
	}
}

func policyOn(kind, name, targetKind, target, fields string) string {
	return fmt.Sprintf(`{"apiVersion":"gateway.envoyproxy.io/v1alpha1","kind":%q,"metadata":{"name":%q},"spec":{`+
		`"targetRefs":[{"group":"gateway.networking.k8s.io","kind":%q,"name":%q}],%s}}`, kind, name, targetKind, target, fields)
}

func TestPolicyThatDropsALimit(t *testing.T) {
	t.Parallel()
	const (
		limit = `"rateLimit":{"local":{"rules":[{"limit":{"requests":5,"unit":"Second"}}]}}`
		retry = `"retry":{"numRetries":1}`
		lost  = "protection_removed: shop.example.com / loses its rate limit from BackendTrafficPolicy/default/all; a more specific"
	)
	r := newShop(t, plainListener)
	r.post(changePath, withDocuments("", policyOn("BackendTrafficPolicy", "all", "Gateway", "public", limit))).is(201)
	override := withDocuments("", policyOn("BackendTrafficPolicy", "own", "HTTPRoute", "shop", retry))
	merge := withDocuments("", policyOn("BackendTrafficPolicy", "own", "HTTPRoute", "shop", `"mergeType":"StrategicMerge",`+retry))

	hasMistakes(t, decoded[wire.Changed](r.post(changePath+"?dry_run=true", override), 200).Notices)
	hasMistakes(t, decoded[wire.Changed](r.post(changePath+"?dry_run=true", override, withFindings...), 200).Notices, lost)
	hasMistakes(t, decoded[wire.Applied](r.post("/api/v1/tenants/default/diff?fleet=edge", override, withFindings...), 200).Change.Notices, lost)
	refusal := decoded[wire.Problem](r.post(changePath+"?probe=refuse", override), 409)
	hasMistakes(t, refusal.Errors, lost)
	if refusal.Code != wire.CodeProtectionRemoved || r.latest().Info.GetRevision() != 2 {
		t.Errorf("the refusal is %+v", refusal)
	}
	for query, want := range map[string][]string{"": nil, "?probe=off": nil, "?probe=report": {lost}, "?probe=wait": {lost}} {
		hasMistakes(t, decoded[wire.Changed](r.post(changePath+query, override), 201).Notices, want...)
		hasMistakes(t, decoded[wire.Changed](r.post(changePath+"?probe=refuse", merge), 201).Notices)
	}

	hasMistakes(t, decoded[wire.Changed](r.post(fleetPath+"/rollback?dry_run=true", `{"to": 1}`, withFindings...), 200).Notices)
	r.post(changePath+"?probe=refuse", `{"delete_documents":["BackendTrafficPolicy/default/all"]}`).is(201)
}

func TestConvertedIngressLosesItsAllowList(t *testing.T) {
	t.Parallel()
	const ingress = `{"apiVersion":"networking.k8s.io/v1","kind":"Ingress","metadata":{"name":"wiki","annotations":{
		"nginx.ingress.kubernetes.io/whitelist-source-range":"10.0.0.0/8"}},"spec":{"ingressClassName":"nginx","rules":[{"host":"wiki.example.com",
		"http":{"paths":[{"path":"/","pathType":"Prefix","backend":{"service":{"name":"web","port":{"number":80}}}}]}}]}}`
	r := newShop(t, plainListener)
	gateway := strings.Replace(gatewayWith(plainListener, tlsListener), `"name":"public"`, `"name":"public","annotations":{"ecp.internal/ingress-classes":"nginx"}`, 1)
	r.post(changePath, withDocuments("", gateway, ingress)).is(201)
	const replace = `"delete_documents":["Ingress/default/wiki"],`
	r.post(changePath, withDocuments(replace, httpRoute("wiki", toWeb))).opens("wiki.example.com / loses its allow list from Ingress/default/wiki")

	allow := policyOn("SecurityPolicy", "wiki", "HTTPRoute", "wiki",
		`"authorization":{"defaultAction":"Deny","rules":[{"action":"Allow","principal":{"clientCIDRs":["10.0.0.0/8"]}}]}`)
	r.post(changePath+"?probe=refuse", withDocuments(replace, httpRoute("wiki", toWeb), allow)).is(201)
}

func TestSiteChangesNameTheirRemovals(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	r.patchSite("", `{"targets":["10.0.0.5:80"],"tls":{"mode":"none"},"basic_auth_user":["ann"],"allow":["10.0.0.0/8"],`+
		`"rate_limit":"5/s","max_body":"1MB"}`).is(200)
	for _, patch := range []string{
		`{"compress":true}`, `{"path":["/api=10.0.0.6:80"]}`, `{"public":["/hooks"]}`, `{"rate_limit":"50/s"}`, `{"rate_limit":null}`, `{"max_body":null}`,
		`{"public":null}`, `{"basic_auth_user":null,"forward_auth":"http://10.0.0.7:80/check"}`, `{"forward_auth":null}`, `{"allow":null}`,
	} {
		hasMistakes(t, decoded[wire.SiteChanged](r.patchSite("?probe=refuse", patch), 200).Change.Notices)
	}
	r.delete(exposedPath).is(200)

	r.send("PATCH", fleetPath+"/sites/*.example.com", `{"targets":["10.0.0.5:80"],"tls":{"mode":"none"},"allow":["10.0.0.0/8"]}`).is(200)
	r.patchSite("", plainSite).opens("app.example.com / loses its allow list")
}

func TestRemovedRuleWithTraffic(t *testing.T) {
	t.Parallel()
	var queries atomic.Int32
	r := newRig(t, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) {
		answer := siteTraffic(map[string][2]float64{"busy.route.cart": {30, 0}, "broken.route.cart": {5, 5}}, nil)
		d.Traffic = func(ctx context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
			queries.Add(1)
			return answer(ctx, q)
		}
	}).withFleet()
	sites := rawSites("busy", "broken", "idle")
	r.change(web, sites)
	with := func(old, text string) string { return `{"upsert": [` + strings.ReplaceAll(sites, old, text) + `]}` }

	r.post(changePath+"?probe=refuse", with(`"cluster":"web"`, `"cluster":"web","timeout":"1s"`)).is(201)
	if queries.Load() != 0 {
		t.Error("a write that removes nothing has asked for traffic")
	}
	const removed = "traffic_removed: the change removes busy.test /cart, which has served"
	typo := with("/cart", "/crat")
	hasMistakes(t, decoded[wire.Changed](r.post(changePath+"?dry_run=true", typo, withFindings...), 200).Notices, removed)
	refusal := decoded[wire.Problem](r.post(changePath+"?probe=refuse", typo), 409)
	hasMistakes(t, refusal.Errors, removed)
	if refusal.Code != wire.CodeTrafficRemoved {
		t.Errorf("the refusal is %+v", refusal)
	}

	r.change(strings.NewReplacer(`"name":"in"`, `"name":"other"`, "10000", "10001", "CLUSTER", "web").Replace(hcm))
	const deletion = `{"delete": [{"type": "listener", "name": "in"}]}`
	hasMistakes(t, decoded[wire.Changed](r.post(changePath+"?probe=refuse", deletion), 201).Notices)
}

func TestNoticesDoNotDelayTheChangeOfASite(t *testing.T) {
	t.Parallel()
	var revisionAtQuery atomic.Uint64
	r := newRig(t, withEnvoy, withSealer, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Traffic = func(ctx context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
			fleet, _ := d.Cluster.State().Fleet(q.GetTenant(), q.GetFleets()[0])
			revisionAtQuery.Store(fleet.GetRevision())
			busy := map[string][2]float64{}
			for _, route := range q.GetRows().GetClusters() {
				busy[route] = [2]float64{30, 0}
			}
			return siteTraffic(busy, nil)(ctx, q)
		}
	}).withFleet()
	r.patchSite("", `{"targets":["10.0.0.5:80"],"tls":{"mode":"none"},"path":["/cart=10.0.0.6:80"]}`).is(200)

	changed := decoded[wire.SiteChanged](r.patchSite("?probe=report", `{"path":["/crat=10.0.0.6:80"]}`), 200).Change
	hasMistakes(t, changed.Notices, "traffic_removed: the change removes app.example.com /cart, which has served")
	if got := revisionAtQuery.Load(); got != changed.Revision {
		t.Errorf("the traffic was read at revision %d, before the write of revision %d", got, changed.Revision)
	}
}

func TestRedirectLoopIsAFinding(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener+","+tlsListener)
	toHTTPS := httpRoute("shop", `{"filters":[{"type":"RequestRedirect","requestRedirect":{"scheme":"https"}}]}`)
	// An older ecpctl fails on any notice of this dry run if it has --fail-on-notice.
	hasMistakes(t, decoded[wire.Applied](r.post(applyPath+"edge&dry_run=true", withDocuments("", toHTTPS)), 200).Change.Notices)
	changed := decoded[wire.Changed](r.post(changePath, withDocuments("", toHTTPS)), 201)
	hasMistakes(t, changed.Notices, string(wire.CodeRedirectLoop)+": "+shopID+": this rule redirects https://shop.example.com/ to itself on listener https")
	got := decoded[wire.Sites](r.get(siteListPath), 200).Items[0].Traffic
	if got.Health != wire.TrafficFailing || !strings.HasPrefix(got.Reason, "redirect loop: https://shop.example.com/ redirects to itself") {
		t.Errorf("the site's traffic is %+v", got)
	}
}
