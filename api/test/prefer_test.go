package api_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const webEndpointsPath = "/api/v1/tenants/default/endpoints/web"

// endpointsIn returns an assignment of the service web with one endpoint for each item, which has the form
// REGION/ZONE or REGION/ZONE/PRIORITY.
func endpointsIn(places ...string) string {
	var groups []string
	for i, place := range places {
		parts := append(strings.Split(place, "/"), "0")
		groups = append(groups, fmt.Sprintf(`{"locality":{"region":%q,"zone":%q,"sub_zone":"%d"},"priority":%s,`+
			`"lb_endpoints":[{"endpoint":{"address":{"socket_address":{"address":"10.0.0.%[3]d","port_value":200}}}}]}`,
			parts[0], parts[1], i+1, parts[2]))
	}
	return `{"cluster_name":"web","endpoints":[` + strings.Join(groups, ",") + `]}`
}

// newPreferringRig returns a rig whose fleet edge has a site for the service web, and a connected proxy in
// each of the places, which have the form REGION/ZONE.
func newPreferringRig(t *testing.T, endpoints string, proxies ...string) *rig {
	t.Helper()
	r := newRig(t, withEnvoy, withSealer)
	r.put(fleetPath, "").is(201)
	r.exposeWeb(endpoints, proxies...)
	return r
}

// exposeWeb is like newPreferringRig, for an existing fleet.
func (r *rig) exposeWeb(endpoints string, proxies ...string) {
	r.t.Helper()
	r.put(webEndpointsPath, endpoints).is(201)
	r.patchSite("", `{"service":"web","tls":{"mode":"none"}}`)
	batch := &fsmpb.ReportProxies{Node: "n1", NodeStart: 1, Batch: 1}
	for i, place := range proxies {
		region, zone, _ := strings.Cut(place, "/")
		connected := &fsmpb.ProxyReport_Connected{Fleet: "edge", Locality: &fsmpb.Locality{Region: region, Zone: zone}}
		batch.Reports = append(batch.Reports, &fsmpb.ProxyReport{
			Tenant: "default", Id: fmt.Sprint("p", i), Stream: 1, Report: &fsmpb.ProxyReport_Connected_{Connected: connected},
		})
	}
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: batch}})
}

// priorityNotes returns the notes of the status about priorities, as "CODE SUBJECT: CAUSE".
func (r *rig) priorityNotes() []string {
	r.t.Helper()
	var notes []string
	for _, note := range decoded[wire.Status](r.get("/api/v1/status"), 200).Notes {
		if slices.Contains([]string{"PreferenceIneffective", "ZoneOverloaded", "StandbyUnchecked"}, note.Code) {
			notes = append(notes, fmt.Sprintf("%s %s: %s", note.Code, note.Subject, note.Cause))
		}
	}
	return notes
}

// wantPriorityNote checks the only note about priorities. An empty text expects none.
func (r *rig) wantPriorityNote(text string) {
	r.t.Helper()
	notes := r.priorityNotes()
	if len(notes) != min(len(text), 1) || !strings.Contains(strings.Join(notes, ""), text) {
		r.t.Errorf("the notes are %q, want %q", notes, text)
	}
}

func TestPreferenceNeverDoesNothingSilently(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ patch, endpoints, proxies, reason string }{
		"it works":             {`"prefer":"zone"`, "eu/1 us/1", "eu/1 us/1 /", ""},
		"only zones":           {`"prefer":"zone"`, "/1 /2", "eu/1 eu/2", ""},
		"no proxy yet":         {`"prefer":"region"`, "eu/1 us/1", "", ""},
		"addresses":            {`"prefer":"zone","targets":["10.0.0.1:200"]`, "eu/1", "eu/1", "list of addresses"},
		"no endpoint locality": {`"prefer":"zone"`, "/", "eu/1", `no endpoint of service "web" has a zone or a region`},
		"no endpoint region":   {`"prefer":"region"`, "/1", "eu/1", `no endpoint of service "web" has a region`},
		"no proxy locality":    {`"prefer":"zone"`, "eu/1", "/ /", "no connected proxy has a zone or a region"},
		"other spellings":      {`"prefer":"zone"`, "eu/1", "europe/1", "no connected proxy shares"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPreferringRig(t, endpointsIn(strings.Fields(c.endpoints)...), strings.Fields(c.proxies)...)
			response := r.patchSite("?dry_run=true", "{"+c.patch+"}", withReview...)
			if c.reason == "" {
				response.findsNothing()
			} else {
				response.finds(wire.CodePreferenceIneffective, c.reason)
			}
			r.patchSite("", "{"+c.patch+"}").is(200)
			r.wantPriorityNote(c.reason)
		})
	}
}

func TestEndpointsThatEndAPreferenceHaveAFinding(t *testing.T) {
	t.Parallel()
	r := newPreferringRig(t, endpointsIn("eu/1"), "eu/1")
	r.patchSite("", `{"prefer":"zone"}`).is(200)
	r.put(webEndpointsPath+"?dry_run=true", endpointsIn("eu/1", "eu/2"), withReview...).findsNothing()
	r.put(webEndpointsPath+"?dry_run=true", endpointsIn("/"), withReview...).finds(wire.CodePreferenceIneffective, "no endpoint")

	r.put(webEndpointsPath+"~prefer-zone", strings.Replace(endpointsIn("eu/1"), "web", "web~prefer-zone", 1)).is(201)
	r.wantPriorityNote("which a stored service has")
}

func TestRawPreference(t *testing.T) {
	t.Parallel()
	const ejects = `"outlier_detection":{"max_ejection_percent":100},`
	for _, c := range []struct{ fields, prefer, finding string }{
		{ejects, "zone", ""},
		{ejects, "Zone", `must be zone or region, not "Zone"`},
		{"", "region", "add health_checks"},
		{ejects + `"lb_policy":"MAGLEV",`, "zone", "consistent hashing"},
	} {
		r := newPreferringRig(t, endpointsIn("eu/1"), "eu/1")
		raw := fmt.Sprintf(`{"@type":%q,"name":"raw","type":"EDS","eds_cluster_config":{"service_name":"web","eds_config":{"ads":{}}},`+
			`%s"metadata":{"filter_metadata":{"ecp.internal/nearest":{"prefer":%q}}}}`, fsm.TypeCluster, c.fields, c.prefer)
		response := r.post(changePath+"?dry_run=true", `{"upsert":[`+raw+`]}`, withReview...)
		if c.finding == "" {
			response.findsNothing()
		} else {
			response.finds(wire.CodePreferenceIneffective, c.finding)
		}
	}
}

func TestOverloadedZoneHasANote(t *testing.T) {
	t.Parallel()
	endpoints := endpointsIn("eu/1", "eu/2", "eu/2", "eu/2")
	for _, c := range []struct{ prefer, proxies, note string }{
		{"zone", "eu/1 eu/1 eu/2", `ZoneOverloaded app.example.com: zone "1" has 2 of 3 proxies, but only 1 of the 4 endpoints`},
		{"zone", "eu/1 eu/2", ""}, // exactly twice its share
		{"zone", "eu/3 eu/3 eu/2", ""},
		{"region", "eu/1 eu/1 eu/2", ""},
	} {
		r := newPreferringRig(t, endpoints, strings.Fields(c.proxies)...)
		r.patchSite("", `{"prefer":"`+c.prefer+`"}`).is(200)
		r.wantPriorityNote(c.note)
	}
}

func TestStandbyWithoutAHealthCheckHasANote(t *testing.T) {
	t.Parallel()
	r := newPreferringRig(t, endpointsIn("eu/1", "us/1"), "eu/1")
	r.wantPriorityNote("")
	r.put(webEndpointsPath, endpointsIn("eu/1", "us/1/1")).is(200)
	r.wantPriorityNote(`StandbyUnchecked app.example.com: service "web" has several priorities`)
	r.patchSite("", `{"health_check":"/healthz"}`).is(200)
	r.wantPriorityNote("")
}

func TestStandbyNoteFitsEachSite(t *testing.T) {
	t.Parallel()
	r := newPreferringRig(t, endpointsIn("eu/1", "us/1/1"), "eu/1")
	r.patchSite("", `{"alias":["www.example.com"]}`).is(200)
	r.wantPriorityNote("StandbyUnchecked app.example.com")

	// Both sites use the same cluster.
	otherPath := strings.Replace(exposedPath, "app.", "other.", 1)
	r.send(http.MethodPatch, otherPath, `{"service":"web","tls":{"mode":"none"}}`).is(200)
	if notes := r.priorityNotes(); len(notes) != 2 {
		t.Errorf("the notes are %q, want one for each site", notes)
	}

	r.patchSite("", `{"health_check":"/healthz"}`).is(200)
	r.send(http.MethodPatch, otherPath, `{"targets":["10.0.0.9:200"],"path":["/api=web"],"health_check":"/healthz"}`).is(200)
	r.wantPriorityNote("the site's health check does not cover its path")
}

func TestPathWithAddressesDoesNotEndAPreference(t *testing.T) {
	t.Parallel()
	r := newPreferringRig(t, endpointsIn("eu/1"), "eu/1")
	r.patchSite("", `{"prefer":"zone","path":["/static=10.0.0.9:200"]}`).is(200)
	r.wantPriorityNote("")
}

func TestGRPCClientsNeedNoEjection(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	r.put(fleetPath, "").is(201)
	r.put(webEndpointsPath, endpointsIn("eu/1")).is(201)
	const resources = `{"upsert":[
		{"@type":%q,"name":"web","type":"EDS","eds_cluster_config":{"eds_config":{"ads":{}}},
			"metadata":{"filter_metadata":{"ecp.internal/nearest":{"prefer":"zone"}}}},
		{"@type":%q,"name":"web","api_listener":{"api_listener":{
			"@type":"type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
			"stat_prefix":"web",
			"route_config":{"virtual_hosts":[
				{"name":"all","domains":["*"],"routes":[{"match":{"prefix":""},"route":{"cluster":"web"}}]}]},
			"http_filters":[{"name":"router",
				"typed_config":{"@type":"type.googleapis.com/envoy.extensions.filters.http.router.v3.Router"}}]}}}]}`
	r.post(changePath+"?dry_run=true", fmt.Sprintf(resources, fsm.TypeCluster, fsm.TypeListener), withReview...).findsNothing()
}

func TestTCPPreferenceNeedsAHealthCheck(t *testing.T) {
	t.Parallel()
	r := newPreferringRig(t, endpointsIn("eu/1"), "eu/1")
	const documents = `{"documents":[
		{"apiVersion":"gateway.networking.k8s.io/v1","kind":"Gateway","metadata":{"name":"db"},
			"spec":{"gatewayClassName":"envoy","listeners":[{"name":"db","port":5432,"protocol":"TCP"}]}},
		{"apiVersion":"gateway.networking.k8s.io/v1alpha2","kind":"TCPRoute","metadata":{"name":"db"},
			"spec":{"parentRefs":[{"name":"db"}],"rules":[{"backendRefs":[{"name":"web","port":80}]}]}},
		{"apiVersion":"gateway.envoyproxy.io/v1alpha1","kind":"BackendTrafficPolicy",
			"metadata":{"name":"db","annotations":{"ecp.internal/settings":"{\"prefer\":\"zone\"}"}},
			"spec":{%s"targetRefs":[{"group":"gateway.networking.k8s.io","kind":"TCPRoute","name":"db"}]}}]}`
	const dryRun = changePath + "?dry_run=true"
	r.post(dryRun, fmt.Sprintf(documents, ""), withReview...).finds(wire.CodePreferenceIneffective, "healthCheck.active")
	r.post(dryRun, fmt.Sprintf(documents, `"healthCheck":{"active":{"type":"TCP"}},`), withReview...).findsNothing()
}

// A site with a preference refuses --sticky alone.
func TestAdviceForASplitAllowsForThePreference(t *testing.T) {
	t.Parallel()
	r := newPreferringRig(t, endpointsIn("eu/1"))
	response := r.patchSite("", `{"prefer":"zone","sticky_target":true,"split":"10%=10.0.0.9:200"}`)
	if changed := fmt.Sprint(decoded[map[string]any](response, 200)); !strings.Contains(changed, "--sticky --without prefer") {
		t.Errorf("the response lacks the advice: %s", changed)
	}
}

func TestPreferenceIsValidated(t *testing.T) {
	t.Parallel()
	r := newPreferringRig(t, endpointsIn("eu/1"))
	r.patchSite("", `{"prefer":"rack"}`).refused(wire.CodeInvalid, "prefer")
	r.patchSite("", `{"prefer":"zone","sticky":true}`).refused(wire.CodeInvalid, "prefer")
	r.patchSite("", `{"prefer":"Zone","sticky_target":true,"max_body":"1MB"}`).is(200)
	r.patchSite("", `{"sticky":true}`).refused(wire.CodeInvalid, "sticky")
	r.patchSite("", `{"sticky":true,"prefer":null}`).is(200)

	older := newRigOn(t, newNode(newLedgerAt(fsm.LevelNearest-1)), withEnvoy, withSealer)
	older.put(fleetPath, "").is(201)
	older.patchSite("", `{"service":"web","tls":{"mode":"none"},"prefer":"zone"}`).refused(wire.CodeNotFinalized)
}
