package api_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

const enableParity = `{"enable":["ingress-parity"]}`

// looseIngress returns an Ingress for the ImplementationSpecific path /NAME.
func looseIngress(name string) string {
	return strings.Replace(ingressFor(name, "", "web"), "Prefix", "ImplementationSpecific", 1)
}

// servesLongerName reports whether the path /app of the Ingress "app" gets a request for /app.js.
func (r *rig) servesLongerName() bool {
	r.t.Helper()
	explained := r.post(fleetPath+"/explain", `{"url":"https://shop.example.com/app.js"}`)
	return decoded[wire.Explanation](explained, http.StatusOK).Outcome == wire.ExplainForward
}

func TestFirstGatewayForIngressesTurnsParityOn(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	r.post(changePath, withDocuments(`"mode":"replace",`, ingressGateway(), looseIngress("app"))).is(http.StatusCreated)
	if r.servesLongerName() {
		t.Error("the path matches more than whole segments")
	}
}

func TestOlderFleetOptsInToIngressParity(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	r.put("/api/v1/tenants/default/endpoints/web", `{}`).is(http.StatusCreated)
	r.put(secretsPath+"/site", tlsSecret(issued(t, "site", "ca", time.Hour, "shop.example.com"))).is(http.StatusCreated)
	r.storeOlderFleet(withDocuments("", ingressGateway(), looseIngress("app")), wire.FeaturePolicies, wire.FeatureRequests)
	written := decoded[wire.Changed](r.post(changePath, withDocuments("", looseIngress("other"))), http.StatusCreated)
	for _, notice := range slices.Concat(written.Warnings, written.Notices) {
		if strings.Contains(notice.Detail, "ingress-parity") {
			t.Errorf("a script with --fail-on-notice would fail: %v", notice)
		}
	}
	contains(t, decoded[map[string]any](r.get(documentsPath+"/Ingress/default/app"), http.StatusOK), "ready", "ingress-parity")
	if !r.servesLongerName() {
		t.Fatal("the upgrade has changed the path")
	}

	contains(t, decoded[wire.Changed](r.post(changePath+"?dry_run=true", enableParity), http.StatusOK).Warnings,
		"Ingress/default/app spec.rules[0].http.paths[0].path", "Ingress/default/other", "only whole segments")
	r.post(changePath, enableParity).is(http.StatusCreated)
	r.post(changePath, withDocuments("", looseIngress("third"))).is(http.StatusCreated)
	if r.servesLongerName() {
		t.Error("the path still matches more than whole segments")
	}

	r.post(fleetPath+"/rollback", `{"to":2}`).is(http.StatusCreated)
	r.post(changePath, withDocuments("", looseIngress("third"))).is(http.StatusCreated)
	if !r.servesLongerName() {
		t.Error("the rollback has not turned the feature off")
	}
}
