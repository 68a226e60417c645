package api_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

func TestSiteOptionsNeedTheirLevel(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, newNode(newLedgerAt(fsm.LevelSiteOptions-1)), withEnvoy).withFleet()
	gateway := strings.Replace(gatewayWith(plainListener), `"name":"public"`,
		`"name":"public","annotations":{"ecp.internal/trusted-proxies":"10.0.0.0/8"}`, 1)
	contains(t, r.post(changePath, withDocuments("", gateway)).refused(wire.CodeNotFinalized), "level 23")
	route := strings.Replace(httpRoute("app", toWeb), `"name":"app"`, `"name":"app","annotations":{"expose.ecp.internal/proxy-headers":"set"}`, 1)
	r.post(changePath, withDocuments("", gatewayWith(plainListener), route)).refused(wire.CodeNotFinalized)

	// Older nodes accept a site's settings as a patch, but the export must outlast the upgrade.
	r.patchSite("", plainSite).hasSpec(`{"targets":["10.0.0.5:80"],"tls":{"mode":"none"},"http_port":80}`)
	r.patchSite("", `{"header":["Server:"]}`).refused(wire.CodeNotFinalized, "header")
	contains(t, r.get(siteSetPath).is(200).raw, `"proxy_headers":"remove"`)
	r.putSites("", setOf(plainEntry("app.example.com"))).hasOutcomes()
}
