package api_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

func TestSiteCheckNeedsItsLevel(t *testing.T) {
	t.Parallel()
	annotated := withDocuments("", strings.Replace(gatewayWith(plainListener),
		`"name":"public"`, `"name":"public","annotations":{"ecp.internal/site-check":"off"}`, 1))
	r := newRigOn(t, newNode(newLedgerAt(fsm.LevelSites-1)), withEnvoy)
	if got := decoded[wire.FleetWritten](r.put(fleetPath, `{"labels":{"ecp.internal/managed-by":"x"}}`), 201); got.Settings.SiteCheck != "" {
		t.Errorf("the settings are %+v", got.Settings)
	}
	r.put(fleetPath, `{"settings":{"site_check":"off"}}`).refused(wire.CodeNotFinalized)
	r.post(changePath, annotated).refused(wire.CodeNotFinalized)

	r = newRig(t, withEnvoy).withFleet()
	r.post(changePath, annotated).is(201)
	for _, mode := range []string{"", "OFF"} {
		r.put(fleetPath, `{"settings":{"site_check":"`+mode+`"}}`).refused(wire.CodeInvalid, "settings.site_check")
	}
}
