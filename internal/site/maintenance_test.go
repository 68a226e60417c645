package site

import (
	"maps"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

const (
	maintenanceRouteID  = routeID + "-ecp-maintenance"
	maintenanceFilterID = "HTTPRouteFilter/default/a.test-ecp-maintenance"
	maintenancePolicyID = "SecurityPolicy/default/a.test-ecp-maintenance"
)

func TestMaintenanceFollowsTheSite(t *testing.T) {
	f := newFleet(t)
	const headers = `{"type":"ResponseHeaderModifier","responseHeaderModifier":{"set":[` +
		`{"name":"cache-control","value":"max-age=9"},{"name":"X-Frame-Options","value":"DENY"}]}}`
	const login = `{"type":"ExtensionRef","extensionRef":{"group":"ecp.internal","kind":"Filter","name":"login"}}`
	original := maps.Clone(f.stored)
	f.patch(`{"maintenance":"\ufeff<h1>100%</h1>\r\n"}`)
	if got := f.result.Spec.Maintenance; got != "<h1>100%</h1>\r\n" {
		t.Fatalf("the page is %q", got)
	}
	f.hasSplit("10.0.0.5:80", "")
	f.has(maintenanceFilterID, "text/html", "503")
	f.has(maintenanceRouteID, `"sectionName":"https"`, `"hostnames":["a.test"]`, "no-store")

	f.patch(`{"tls":{"mode":"none"},"public":["/a.b"]}`)
	f.has(maintenanceRouteID, `"sectionName":"http"`, `/a\\.b(/.*)?`)
	f.has(maintenancePolicyID, "skipLogin")
	if !f.hasNoticeAbout("still responds with its maintenance page") {
		t.Errorf("no notice mentions the maintenance: %v", f.result.Notices)
	}
	f.patch(`{"tls":{"secret":"cert"},"maintenance":"{\"error\": 1}"}`, "public")
	f.has(maintenanceFilterID, "application/json")
	f.has(maintenancePolicyID, "!skipLogin")
	f.patch(`{}`, "maintenance")
	f.hasDocuments(original)

	f.edit(routeID, `"filters":[`, `"filters":[`+login+","+headers+",")
	f.patch(`{"maintenance":"Back at noon"}`)
	f.has(maintenanceRouteID, "X-Frame-Options", "login", "no-store", "!max-age")
	f.edit(maintenanceRouteID, `"add":[`, `"add":[{"name":"Retry-After","value":"60"},`)
	f.edit(maintenanceFilterID, "text/plain", "text/markdown")
	f.patch(`{"maintenance":"Back at one"}`)
	f.has(maintenanceRouteID, "Retry-After")
	f.has(maintenanceFilterID, "text/markdown", "at one")
}

func TestInvalidMaintenancePages(t *testing.T) {
	for page, want := range map[string]string{
		strings.Repeat("<", maxMaintenanceBytes):   "",
		strings.Repeat("<", maxMaintenanceBytes+1): "at most 128 KiB",
		"\xff\xfeh\x00i\x00":                       "UTF-8",
		"\ufeff\r\n":                               "empty",
	} {
		errs := Normalize(&wire.SitePatch{SiteSpec: wire.SiteSpec{Maintenance: page}})
		refused := len(errs) == 1 && errs[0].Path == "maintenance" && strings.Contains(errs[0].Detail, want)
		if refused != (want != "") {
			t.Errorf("%.10q gives %v, want %q", page, errs, want)
		}
	}
}
