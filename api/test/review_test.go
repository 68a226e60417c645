package api_test

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

var withReview = []string{wire.HeaderReview, "true"}

// reviewed returns the marked findings anywhere in a response, each as "CODE: DETAIL".
func reviewed(response *reply) (found []string) {
	var visit func(value any)
	visit = func(value any) {
		switch value := value.(type) {
		case []any:
			for _, item := range value {
				visit(item)
			}
		case map[string]any:
			if value["finding"] == true {
				found = append(found, fmt.Sprint(value["code"], ": ", value["detail"]))
			}
			visit(slices.Collect(maps.Values(value)))
		}
	}
	visit(decoded[any](response, response.status))
	return found
}

// finds checks that a response has exactly one finding, with a code and some texts.
func (r *reply) finds(code wire.Code, texts ...string) {
	r.t.Helper()
	found := reviewed(r)
	if len(found) != 1 {
		r.t.Fatalf("the findings are %q, want one with the code %s: %.600s", found, code, r.raw)
	}
	for _, text := range append(texts, string(code)+": ") {
		if !strings.Contains(found[0], text) {
			r.t.Errorf("the finding %q lacks %q", found[0], text)
		}
	}
}

// findsNothing checks that a request has succeeded without a finding.
func (r *reply) findsNothing() {
	r.t.Helper()
	if found := reviewed(r); found != nil || r.status > http.StatusCreated {
		r.t.Errorf("the findings are %q, want none: %.600s", found, r.raw)
	}
}

// treatment is what a harmful write gets in a fleet whose probe mode is "refuse".
type treatment int

const (
	reportedOnRequest treatment = iota
	alwaysReported
	alwaysRefused
)

// harmfulWrite is one way to cause a harm. The operation determines the method and the path.
type harmfulWrite struct {
	operation, query, body string
	treatment              treatment
}

// harm starts from a fleet whose revision 1 has a site for the working service "web".
type harm struct {
	name    string
	code    wire.Code
	prepare func(*rig)
	writes  []harmfulWrite
}

func harms(t *testing.T) []harm {
	t.Helper()
	const (
		force    = "force=true"
		password = `{"generic_secret":{"secret":{"inline_string":"s3cr3t"}}}`
		token    = `"request_header":["Authorization: Bearer s3cr3t"]`
	)
	good := tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{"app.example.com"}}))
	misnamed := tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{"other.example.com"}}))
	dead, unresolved := assignmentOf("web", "10.0.0.6:1"), assignmentOf("web", "10.0.0.5:200", "db.internal:200")
	bundled := func(secret string) string { return `{"secrets":[{"name":"site",` + secret[1:] + `]}` }
	set := func(fields string) string {
		return `{"sites":[{"host":"app.example.com","tls":{"mode":"none"},` + fields + `}]}`
	}
	// stableThenOpen makes revision 2 stable, and starts the rollout of revision 3.
	stableThenOpen := func(second, third string) func(*rig) {
		return func(r *rig) {
			r.patchSite("?probe=off", "{"+second+"}").is(200)
			r.verdict(fsmpb.RolloutVerdict_ADVANCE)
			r.patchSite("?probe=off", "{"+third+"}").is(200)
		}
	}
	secretAfter := func(earlier string) func(*rig) {
		return func(r *rig) {
			r.put(secretsPath+"/site", earlier).is(201)
			r.put(secretsPath+"/site", good).is(200)
			r.patchSite("", `{"tls":{"secret":"site"}}`).is(200)
		}
	}
	endpointsAfter := func(earlier string) func(*rig) {
		return func(r *rig) {
			r.put("/api/v1/tenants/default/endpoints/web?"+force, earlier).is(200)
			putAddresses(r, "web", "", "10.0.0.5:200").is(200)
		}
	}
	addSite := func(r *rig) {
		r.verdict(fsmpb.RolloutVerdict_ADVANCE)
		r.send(http.MethodPatch, fleetPath+"/sites/other.example.com", `{"tls":{"mode":"none"},"service":"web","strategy":"canary"}`).is(200)
	}
	policy := func(fields string) string {
		return withDocuments("", policyOn("BackendTrafficPolicy", "own", "HTTPRoute", "app.example.com", fields))
	}
	limited := policy(`"rateLimit":{"local":{"rules":[{"limit":{"requests":5,"unit":"Second"}}]}}`)
	unlimited := policy(`"retry":{"numRetries":1}`)
	return []harm{
		{"lost login", wire.CodeProtectionRemoved, stableThenOpen(`"allow":["10.0.0.0/8"]`, `"basic_auth_user":["ann"]`), []harmfulWrite{
			{"rollbackFleet", "", `{"to":2}`, reportedOnRequest},
			{"rollbackFleet", force, `{"to":2,"expect_revision":3,"strategy":"now"}`, reportedOnRequest},
			{"abortRollout", "", "", reportedOnRequest},
			{"revertRevision", "", `{"revision":3}`, alwaysReported},
		}},
		{"lost rate limit", wire.CodeProtectionRemoved, func(r *rig) { r.post(changePath, limited).is(201) }, []harmfulWrite{
			{"changeFleet", "", unlimited, alwaysRefused},
			{"changeFleet", force, unlimited, reportedOnRequest},
			{"applyResources", "fleet=edge", unlimited, alwaysRefused},
		}},
		{"dead target", wire.CodeBackendUnreachable, stableThenOpen(targets("10.0.0.6:1"), targets("10.0.0.5:200")), []harmfulWrite{
			{"patchSite", "", "{" + targets("10.0.0.6:1") + "}", alwaysRefused},
			{"patchSite", force, "{" + targets("10.0.0.6:1") + "}", reportedOnRequest},
			{"putSites", "", set(targets("10.0.0.6:1")), alwaysRefused},
			{"putSites", force, set(targets("10.0.0.6:1")), reportedOnRequest},
			{"rollbackFleet", "", `{"to":2}`, reportedOnRequest},
			{"revertRevision", force, `{"revision":3}`, reportedOnRequest},
			{"revertRevision", "", `{"revision":3}`, alwaysRefused},
			{"revertRevision", "probe=report", `{"revision":3}`, alwaysRefused},
		}},
		{"aborted dead target", wire.CodeBackendUnreachable, func(r *rig) {
			stableThenOpen(targets("10.0.0.5:200"), targets("10.0.0.6:1"))(r)
			r.post(fleetPath+"/rollout/abort", "").findsNothing()
		}, []harmfulWrite{
			{"retryRollout", "", "", reportedOnRequest},
		}},
		{"dead endpoints", wire.CodeBackendUnreachable, endpointsAfter(dead), []harmfulWrite{
			{"putEndpoints", "probe=report", dead, alwaysRefused},
			{"putEndpoints", "", dead, reportedOnRequest},
			{"rollbackEndpoints", "", "{}", reportedOnRequest},
		}},
		{"hostname as endpoint", wire.CodeUnusableEndpoints, endpointsAfter(unresolved), []harmfulWrite{
			{"putEndpoints", "", unresolved, alwaysRefused},
			{"putEndpoints", "dry_run=true", unresolved, alwaysRefused},
			{"putEndpoints", force, unresolved, reportedOnRequest},
			{"applyResources", "", `{"endpoints":[` + unresolved + `]}`, alwaysRefused},
			{"applyResources", force, `{"endpoints":[` + unresolved + `]}`, reportedOnRequest},
			{"rollbackEndpoints", "", "{}", reportedOnRequest},
		}},
		{"endpoints of another team", wire.CodeSharedService, (*rig).leaveEndpoints, []harmfulWrite{
			{"patchSite", "", `{"service":"db"}`, reportedOnRequest},
			{"putSites", "", set(`"service":"db"`), reportedOnRequest},
			{"changeFleet", "", `{"upsert":[` + eds("own", "db") + `]}`, reportedOnRequest},
		}},
		{"moved OIDC provider", wire.CodeProviderMoved, func(r *rig) {
			r.exposeWithProvider("other.example.com", "https://mock.test/t", "")
			r.exposeWithProvider("other.example.com", "https://id.test/t", "")
		}, []harmfulWrite{
			{"patchSite", "", `{"compress":true,` + providerAt("https://mock.test/t") + "}", alwaysRefused},
			{"patchSite", force, `{"compress":true,` + providerAt("https://mock.test/t") + "}", reportedOnRequest},
			{"putSites", "", "{" + providerAt("https://mock.test/t") + "," + set(`"service":"web"`)[1:], alwaysRefused},
			{"changeFleet", "", "{" + providerAt("https://mock.test/t") + "}", alwaysRefused},
			{"changeFleet", force, "{" + providerAt("https://mock.test/t") + "}", reportedOnRequest},
			{"rollbackFleet", "", `{"to":2}`, reportedOnRequest},
		}},
		{"preference without localities", wire.CodePreferenceIneffective, func(*rig) {}, []harmfulWrite{
			{"patchSite", "", `{"prefer":"zone"}`, reportedOnRequest},
			{"putSites", "", set(`"service":"web","prefer":"region"`), reportedOnRequest},
		}},
		{"misnamed certificate", wire.CodeUnusableCertificate, secretAfter(misnamed), []harmfulWrite{
			{"putSecret", "", misnamed, alwaysRefused},
			{"putSecret", force, misnamed, alwaysReported},
			{"applyResources", "", bundled(misnamed), alwaysRefused},
			{"rollbackSecret", "", "{}", reportedOnRequest},
		}},
		{"placeholder", wire.CodeCertificatePending, func(r *rig) {
			r.exposeWildcard("edge")
			r.exposeInOtherFleet("").findsNothing()
		}, []harmfulWrite{
			{"patchSite", "", automaticSite, reportedOnRequest},
			{"putSites", "", setOf(`{"host":"app.example.com","service":"web"}`), reportedOnRequest},
		}},
		{"password as certificate", wire.CodeUnusableSecret, secretAfter(password), []harmfulWrite{
			{"putSecret", "", password, alwaysRefused},
			{"applyResources", "", bundled(password), alwaysRefused},
			{"putSecret", force, password, reportedOnRequest},
			{"rollbackSecret", "", "{}", reportedOnRequest},
		}},
		{"misnamed key", wire.CodeUnusableSecret, func(r *rig) {
			r.put(secretsPath+"/site", secretWithKey("htpasswd")).is(201)
			r.put(secretsPath+"/site", secretWithKey(".htpasswd")).is(200)
			login := policyOn("SecurityPolicy", "own", "HTTPRoute", "app.example.com", `"basicAuth":{"users":{"name":"site"}}`)
			r.post(changePath, withDocuments("", login)).is(201)
		}, []harmfulWrite{
			{"putSecret", "", secretWithKey("htpasswd"), alwaysRefused},
			{"putSecret", force, password, reportedOnRequest},
			{"rollbackSecret", "", "{}", reportedOnRequest},
		}},
		{"replaced secret", wire.CodeSecretReplaced, func(r *rig) { r.put(secretsPath+"/site", good).is(201) }, []harmfulWrite{
			{"applyResources", "", bundled(password), reportedOnRequest},
		}},
		{"removed site", wire.CodeSiteRemoved, addSite, []harmfulWrite{
			{"rollbackFleet", "", `{"to":1}`, reportedOnRequest},
			{"abortRollout", "", "", reportedOnRequest},
		}},
		{"paused canary", wire.CodeRolloutUnfinished, func(r *rig) {
			connect(r.t, r.ledger, "default", "edge", "edge-2", "10.9.0.2:50000", 2)
			addSite(r)
			r.post(fleetPath+"/rollout/pause", "", withReview...).findsNothing()
		}, []harmfulWrite{
			{"patchSite", force, `{"compress":true}`, alwaysRefused},
			{"deleteSite", "", "", alwaysRefused},
		}},
		{"empty step", wire.CodeStepSkipped, func(r *rig) {
			addSite(r)
			r.send(http.MethodPatch, fleetPath, `{"settings":{"strategy":{"steps":[{"selector":"region=ap"},{"percent":100}]}}}`).is(200)
		}, []harmfulWrite{
			{"patchSite", "", `{"compress":true}`, reportedOnRequest},
			{"deleteSite", "", "", reportedOnRequest},
		}},
		{"unrecorded proxies", wire.CodeProxiesUnrecorded, (*rig).exhaustProxyQuota, []harmfulWrite{
			{"patchSite", "", `{"compress":true}`, reportedOnRequest},
		}},
		{"old translation", wire.CodeOldTranslation, func(r *rig) {
			r.storeOlderTranslation()
			r.post(changePath, `{"retranslate":true}`, withReview...).findsNothing()
		}, []harmfulWrite{
			{"rollbackFleet", "", `{"to":2}`, reportedOnRequest},
		}},
		{"upgrade", wire.CodeRetranslated, (*rig).storeOlderTranslation, []harmfulWrite{
			{"patchSite", "", `{"compress":true}`, alwaysReported},
		}},
		{"token in a header", wire.CodeCredentialExposed, func(*rig) {}, []harmfulWrite{
			{"patchSite", "", "{" + token + "}", reportedOnRequest},
			{"putSites", "", set(`"service":"web",` + token), reportedOnRequest},
		}},
		{"second way", wire.CodeProtectionBypassed, stableThenOpen(targets("10.0.0.5:200"), `"respond":["/metrics=403"]`), []harmfulWrite{
			{"patchSite", "", `{"path":["/api=10.0.0.5:200"],"strip":["/api"]}`, reportedOnRequest},
		}},
	}
}

// exhaustProxyQuota connects more proxies than the tenant can record.
func (r *rig) exhaustProxyQuota() {
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Bytes: 1 << 20}}})
	batch := &fsmpb.ReportProxies{Node: "crowded", NodeStart: 1, Batch: 1}
	for i := range 300 {
		batch.Reports = append(batch.Reports, &fsmpb.ProxyReport{
			Tenant: "default", Id: fmt.Sprint("pod-", i), Stream: 1,
			Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "pods"}},
		})
	}
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: batch}})
}

// sender prepares a new fleet for a harmful write, and returns a function that sends the write.
func (w harmfulWrite) sender(t *testing.T, h harm) func(query string, header ...string) *reply {
	t.Helper()
	r, _ := newProbingRig(t, `"service":"web"`, withoutNetwork)
	putAddresses(r, "web", "", "10.0.0.5:200").is(201)
	h.prepare(r)
	r.send(http.MethodPatch, fleetPath, `{"settings":{"probe":"refuse"}}`).is(200)
	route := w.route()
	path := strings.NewReplacer(
		"{tenant}", "default", "{fleet}", "edge", "{host}", "app.example.com", "{service}", "web", "{secret}", "site",
	).Replace(route.Pattern)
	return func(query string, header ...string) *reply {
		return r.send(route.Method, path+"?"+w.query+query, w.body, header...)
	}
}

func (w harmfulWrite) route() rest.Route {
	routes := routeTable()
	return routes[slices.IndexFunc(routes, func(r rest.Route) bool { return r.Operation == w.operation })]
}

func TestHarmsByOperations(t *testing.T) {
	t.Parallel()
	for _, h := range harms(t) {
		for _, w := range h.writes {
			t.Run(h.name+"/"+w.operation+" "+w.query, func(t *testing.T) {
				send := w.sender(t, h)
				if w.treatment == alwaysRefused {
					send("").refused(h.code)
					send("", withReview...).refused(h.code)
					return
				}
				released := send("", withFindings...)
				released.findsNothing()
				if got := bytes.Contains(released.raw, []byte(h.code)); got != (w.treatment == alwaysReported) {
					t.Errorf("a released client gets %s", released.raw)
				}

				send = w.sender(t, h)
				if h.code != wire.CodeBackendUnreachable {
					send("&dry_run=true", withReview...).is(200).finds(h.code)
				} else if slices.Contains(w.route().Query, "dry_run") {
					send("&dry_run=true", withReview...).findsNothing()
				}
				written := send("", withReview...).is(released.status)
				written.finds(h.code)
				if finding := reviewed(written)[0]; strings.Contains(finding, "s3cr3t") {
					t.Errorf("a finding has the secret: %s", finding)
				}
			})
		}
	}
}

// unreviewed has the operations that need no row in the table of harms, by reason.
var unreviewed = map[string]string{
	"it writes nothing":                 "diffResources diffSites explainRequest probeSite retryProxy",
	"it creates no revision":            "pauseRollout resumeRollout promoteRollout",
	"Apply refuses it while in use":     "deleteTenant deleteFleet deleteEndpoints deleteSecret deleteSource",
	"the leader writes the result":      "putSource releaseSource putCertificate deleteCertificate renewCertificate",
	"it changes only ACME's challenges": "putIssuer deleteIssuer rotateIssuers",
	"it changes only settings":          "putTenant patchTenant putFleet patchFleet",
	"it concerns machines": "deleteProxy putJoinToken revokeJoinToken removeAgent drainAgent undrainAgent " +
		"startUpgrade cancelUpgrade revertUpgrade",
}

// Routes outside a tenant concern the cluster, permissions and logins. A restore replaces the whole state.
func TestEveryWriteIsReviewedOrExempt(t *testing.T) {
	t.Parallel()
	var known []string
	for _, operations := range unreviewed {
		known = append(known, strings.Fields(operations)...)
	}
	for _, h := range harms(t) {
		for _, w := range h.writes {
			known = append(known, w.operation)
		}
	}
	for _, route := range routeTable() {
		writes := route.Method != http.MethodGet && strings.Contains(route.Pattern, "{tenant}")
		if writes && !slices.Contains(known, route.Operation) {
			t.Errorf("%s has neither a row in the table of harms nor an exemption", route.Operation)
		}
	}
}
