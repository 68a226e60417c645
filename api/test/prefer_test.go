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
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

const webEndpointsPath = "/api/v1/tenants/default/endpoints/web"

// endpointsIn returns an assignment of the service web with one endpoint for each item, which has the form
// REGION/ZONE[/PRIORITY[/WEIGHT]].
func endpointsIn(places ...string) string {
	var groups []string
	for i, place := range places {
		parts := strings.Split(place, "/")
		parts = append(parts, []string{"0", "1"}[len(parts)-2:]...)
		groups = append(groups, fmt.Sprintf(`{"locality":{"region":%q,"zone":%q,"sub_zone":"%d"},"priority":%s,`+
			`"load_balancing_weight":1,"lb_endpoints":[{"load_balancing_weight":%s,`+
			`"endpoint":{"address":{"socket_address":{"address":"10.0.0.%[3]d","port_value":200}}}}]}`,
			parts[0], parts[1], i+1, parts[2], parts[3]))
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
	r.connectIn("edge", 1, proxies...)
}

// connectIn connects a proxy in each of the places. number must increase with each call.
func (r *rig) connectIn(fleet string, number uint64, places ...string) {
	batch := &fsmpb.ReportProxies{Node: "n1", NodeStart: 1, Batch: number}
	for i, place := range places {
		region, zone, _ := strings.Cut(place, "/")
		connected := &fsmpb.ProxyReport_Connected{Fleet: fleet, Locality: &fsmpb.Locality{Region: region, Zone: zone}}
		batch.Reports = append(batch.Reports, &fsmpb.ProxyReport{
			Tenant: "default", Id: fmt.Sprint(fleet, i), Stream: 1, Report: &fsmpb.ProxyReport_Connected_{Connected: connected},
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

func TestOverloadAllowsForWeightsAndRegions(t *testing.T) {
	t.Parallel()
	const smallRegion = "eu/1 us/1 us/2 us/3"
	for name, c := range map[string]struct{ prefer, endpoints, proxies, note string }{
		"a light endpoint": {"zone", "eu/1/0/1 eu/2/0/99", "eu/1 eu/2", `1 of 2 proxies, but only 1% of the weight of service "web"`},
		"a heavy endpoint": {"zone", "eu/1/0/9 eu/2 eu/2 eu/2", "eu/1 eu/1 eu/2", ""},
		"a region helps":   {"zone", "eu/1 eu/2 eu/2 eu/2", "eu/1", "add endpoints there, or use --prefer region"},
		"only one zone":    {"zone", smallRegion, "eu/1 eu/1 us/1", "add endpoints there, or use --without prefer"},
		"no regions":       {"zone", "/1 /2 /2 /2", "eu/1", "add endpoints there, or use --without prefer"},
		"a small region":   {"region", smallRegion, "eu/1 eu/1 us/1", `region "eu" has 2 of 3 proxies, but only 1 of the 4 endpoints`},
		"other zones":      {"zone", smallRegion, "eu/2 eu/3 us/1", `region "eu" has 2 of 3 proxies`},
		"twice its share":  {"region", smallRegion, "eu/1 us/1", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPreferringRig(t, endpointsIn(strings.Fields(c.endpoints)...), strings.Fields(c.proxies)...)
			r.patchSite("", `{"prefer":"`+c.prefer+`"}`).is(200)
			r.wantPriorityNote(c.note)
		})
	}
}

func TestOverloadAllowsForLocalityWeights(t *testing.T) {
	t.Parallel()
	r := newPreferringRig(t, endpointsIn("eu/1/0/1", "eu/2/0/99"), "eu/1", "eu/2")
	const cluster = `{"upsert":[{"@type":%q,"name":"raw","type":"EDS","eds_cluster_config":{"service_name":"web","eds_config":{"ads":{}}},
		"common_lb_config":{%s},"metadata":{"filter_metadata":{"ecp.internal/nearest":{"prefer":"zone"}}}}]}`
	r.post(changePath, fmt.Sprintf(cluster, fsm.TypeCluster, "")).is(201)
	r.wantPriorityNote("1% of the weight")
	r.post(changePath, fmt.Sprintf(cluster, fsm.TypeCluster, `"locality_weighted_lb_config":{}`)).is(201)
	r.wantPriorityNote("")
}

func TestFleetForEachRegionOverloadsNone(t *testing.T) {
	t.Parallel()
	r := newPreferringRig(t, endpointsIn("eu/1", "us/1", "ap/1"), "eu/1")
	r.patchSite("", `{"prefer":"region"}`).is(200)
	r.wantPriorityNote(`region "eu" has 1 of 1 proxies`)

	r.put(fleetsURL+"/far", "").is(201)
	r.connectIn("far", 2, "us/1")
	r.wantPriorityNote(`region "eu" has 1 of 1 proxies`)
	farSite := strings.Replace(exposedPath, "/edge/", "/far/", 1)
	r.send(http.MethodPatch, farSite, `{"service":"web","tls":{"mode":"none"},"prefer":"region"}`).is(200)
	r.wantPriorityNote("")
}

// These cases can be intended, so they have a note, but no finding that could refuse a write.
func TestPartlyIneffectivePreferenceHasANote(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ endpoints, proxies, note string }{
		"no locality": {"eu/1 us/1", "eu/1 us/1 / /", "2 of 4 connected proxies lack a zone or a region; give"},
		"misspelled":  {"eu/1 us/1", "eu/1 us/1 europe/1 europe/1", `2 of 4 connected proxies, such as those in "europe/1"`},
		"both":        {"eu/1 us/1", "eu/1 us/1 EU/1 /", `2 of 4 connected proxies, such as those in "EU/1"`},
		"a minority":  {"eu/1 us/1", "eu/1 us/1 ap/1", ""},
		"endpoints":   {"eu/1 /", "eu/1", `1 of the 2 endpoints of service "web" lack a zone or a region; use`},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPreferringRig(t, endpointsIn(strings.Fields(c.endpoints)...), strings.Fields(c.proxies)...)
			r.patchSite("?dry_run=true", `{"prefer":"zone"}`, withReview...).findsNothing()
			r.patchSite("", `{"prefer":"zone"}`).is(200)
			r.wantPriorityNote(c.note)
		})
	}
}

func TestMissingLocalityNamesTheRemedyOfItsSource(t *testing.T) {
	t.Parallel()
	r := newPreferringRig(t, endpointsIn("/"), "eu/1")
	r.patchSite("", `{"prefer":"zone"}`).is(200)
	r.wantPriorityNote(`use --zone and --region of "ecpctl endpoints put"`)

	found, _, _ := resource.New().DecodeEndpoints(t.Context(), "web", []byte(endpointsIn("/")))
	for kind, remedy := range map[string]string{
		"consul": "consul.locality", "nomad": "nomad.datacenter", "http": "meta.KEY", "dns": "to a name",
		"kubernetes": "topology.kubernetes.io/zone",
	} {
		spec := &fsmpb.SourceSpec{Kind: kind, Services: []*fsmpb.SourceService{{Name: "web"}}}
		r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_PutSource{PutSource: &fsmpb.PutSource{Tenant: "default", Name: "all", Spec: spec}}})
		row, _ := r.ledger.state().Source("default", "all")
		r.ledger.apply(&fsmpb.Command{By: fsm.BySources, Op: &fsmpb.Command_ReportSource{ReportSource: &fsmpb.ReportSource{
			Tenant: "default", Name: "all", Touched: row.GetTouched(), Found: []*fsmpb.FoundEndpoints{{Service: "web", Body: found}},
		}}})
		r.wantPriorityNote(`in source "all", set`)
		r.wantPriorityNote(remedy)
	}
	r.put(webEndpointsPath+"?part=add", endpointsIn("/", "/")).is(200)
	r.wantPriorityNote("ecpctl endpoints put")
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
}
