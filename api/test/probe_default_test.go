package api_test

import (
	"net/http"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

func TestDeadBackendIsRefusedByDefault(t *testing.T) {
	t.Parallel()
	r, _ := newProbingRig(t, `"service":"web"`)
	putAddresses(r, "web", "", "10.0.0.5:200").is(201)
	r.post(changePath, `{"upsert":[`+rawSiteWithBackend("raw", 10001, "10.0.1.1:200", "")+"]}").is(201)
	cluster := `{"upsert":[{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"raw","load_assignment":` +
		assignmentOf("raw", "10.0.1.1:1") + "}]}"
	site := `{"sites":[{"host":"app.example.com","tls":{"mode":"none"},` + targets("10.0.0.5:1") + "}]}"

	for _, siteCheck := range []string{wire.SiteCheckRollback, wire.SiteCheckReport, wire.SiteCheckOff} {
		r.send(http.MethodPatch, fleetPath, `{"settings":{"site_check":"`+siteCheck+`"}}`).is(200)
		index := r.ledger.state().Index()
		r.patchSite("", "{"+targets("10.0.0.5:1")+"}").refused(wire.CodeBackendUnreachable)
		r.put(fleetPath+"/sites", site).refused(wire.CodeBackendUnreachable)
		r.post(changePath, cluster).refused(wire.CodeBackendUnreachable)
		r.post(applyPath+"edge", cluster).refused(wire.CodeBackendUnreachable)
		r.post("/api/v1/tenants/default/apply", `{"endpoints":[`+assignmentOf("web", "10.0.0.6:1")+"]}").
			refused(wire.CodeBackendUnreachable)
		if r.ledger.state().Index() != index {
			t.Errorf("with the site check %s, a refused request has written something", siteCheck)
		}
	}
	r.post(changePath+"?probe=off", cluster).is(201)
}

func TestWritesThatWaitForNoProbe(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, `"service":"web"`)
	newSite := `{"tls":{"mode":"none"},` + targets("10.0.0.6:1") + "}"
	r.post("/api/v1/tenants/default/apply", `{"endpoints":[`+assignmentOf("web", "10.0.0.5:200")+"]}").is(200)
	r.patchSite("", `{"compress":true}`).is(200)
	r.send(http.MethodPatch, fleetPath+"/sites/new.example.com", newSite).is(200)
	putAddresses(r, "web", "", "10.0.0.5:1").is(200)
	if requests := backends.take(); requests != nil {
		t.Errorf("the proxy has sent %q", requests)
	}

	// A caller that asks for a probe gets its findings, but the write comes first.
	backends.during = func() { r.get(fleetPath + "/sites/later.example.com").is(200) }
	_, findings := siteFindings(r.send(http.MethodPatch, fleetPath+"/sites/later.example.com?probe=wait", newSite))
	contains(t, findings, "10.0.0.6:1 refused the connection")
}

func TestControllersFleetTakesDeadBackend(t *testing.T) {
	t.Parallel()
	r, _ := newProbingRig(t, `"service":"web"`)
	r.send(http.MethodPatch, fleetPath, `{"labels":{"`+kinds.LabelManagedBy+`":"controller"}}`).is(200)
	putAddresses(r, "web", "", "10.0.0.5:200").is(201)
	putAddresses(r, "web", "?probe=wait", "10.0.0.5:1").is(200)
	putAddresses(r, "web", "", "10.0.0.5:200").is(200)
	r.post("/api/v1/tenants/default/apply", `{"endpoints":[`+assignmentOf("web", "10.0.0.5:1")+"]}").is(200)
}

func TestDryRunReportsDeadBackend(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, `"service":"web"`)
	putAddresses(r, "web", "", "10.0.0.5:200").is(201)
	r.send(http.MethodPatch, fleetPath, `{"settings":{"probe":"refuse"}}`).is(200)
	index := r.ledger.state().Index()
	dead := "{" + targets("10.0.0.5:1") + "}"
	endpoints := `{"endpoints":[` + assignmentOf("web", "10.0.0.6:1") + "]}"

	newSite := `{"tls":{"mode":"none"},` + targets("10.0.0.6:1") + "}"
	r.send(http.MethodPatch, fleetPath+"/sites/new.example.com?dry_run=true&probe=report", newSite).is(200)
	r.send(http.MethodPatch, exposedPath+"?dry_run=true", dead, withReview...).findsNothing()
	r.post("/api/v1/tenants/default/diff?probe=report", endpoints).refused(wire.CodeInvalidParameter)
	if requests := backends.take(); requests != nil {
		t.Errorf("the proxy has sent %q", requests)
	}

	for _, mode := range []string{wire.ProbeReport, wire.ProbeWait, wire.ProbeRefuse, wire.ProbeRecheck} {
		query := "?dry_run=true&probe=" + mode
		r.send(http.MethodPatch, exposedPath+query, dead, withReview...).is(200).finds(wire.CodeBackendUnreachable)
		r.post("/api/v1/tenants/default/apply"+query, endpoints, withReview...).is(200).finds(wire.CodeBackendUnreachable)
		r.send(http.MethodPatch, exposedPath+query, "{"+targets("10.0.0.7:200")+"}", withReview...).findsNothing()
	}
	if r.ledger.state().Index() != index {
		t.Error("a dry run has written something")
	}
}
