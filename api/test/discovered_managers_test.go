package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// gatewayWithSites returns a Gateway with the HTTPS sites from s<first> to s<last>.
func gatewayWithSites(first, last int) string {
	var listeners []string
	for i := first; i <= last; i++ {
		listeners = append(listeners, fmt.Sprintf(`{"name":"s%d","hostname":"s%[1]d.example.com","port":443,"protocol":"HTTPS",`+
			`"tls":{"certificateRefs":[{"name":"site"}]}}`, i))
	}
	return withDocuments("", gatewayWith(listeners...))
}

func (r *rig) wantManagers(want int) {
	r.t.Helper()
	got := 0
	for res := range r.latest().Resources(fsm.TypeExtension) {
		if xdscluster.IsManager(res.GetName()) {
			got++
		}
	}
	if got != want {
		r.t.Fatalf("the fleet has %d discovered managers, want %d", got, want)
	}
}

func newRigForSites(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	r.put(secretsPath+"/site", tlsSecret(issued(t, "site", "ca", time.Hour, "*.example.com"))).is(http.StatusCreated)
	return r
}

func TestNewFleetDiscoversManagers(t *testing.T) {
	t.Parallel()
	r := newRigForSites(t)
	r.post(changePath, gatewayWithSites(11, 42)).is(http.StatusCreated)
	r.wantManagers(0)

	// The new site sorts first, but must not take the place of an inline one.
	added := decoded[wire.Changed](r.post(changePath+"?dry_run=true", gatewayWithSites(10, 42)), http.StatusOK)
	if len(added.Affected.Draining) > 0 || len(added.Warnings)+len(added.Notices) > 0 {
		t.Errorf("one more site drains %v, with %v and %v", added.Affected.Draining, added.Warnings, added.Notices)
	}
	r.post(changePath, gatewayWithSites(10, 42)).is(http.StatusCreated)
	r.wantManagers(1)
	r.post(changePath, gatewayWithSites(10, 41)).is(http.StatusCreated)
	r.wantManagers(1)
}

func TestOlderFleetOptsInToDiscoveredManagers(t *testing.T) {
	t.Parallel()
	const enable = `{"enable":["discovered-managers"]}`
	r := newRigForSites(t)
	r.storeOlderFleet(gatewayWithSites(10, 43), wire.FeaturePolicies, wire.FeatureRequests)
	r.post(changePath, gatewayWithSites(10, 44)).is(http.StatusCreated)
	r.wantManagers(0)

	if preview := decoded[wire.Changed](r.post(changePath+"?dry_run=true", enable), http.StatusOK); len(preview.Affected.Draining) != 1 {
		t.Errorf("the preview has the draining listeners %v", preview.Affected.Draining)
	}
	r.post(changePath, enable).is(http.StatusCreated)
	r.wantManagers(3)
	r.post(fleetPath+"/rollback", `{"to":2}`).is(http.StatusCreated)
	r.post(changePath, gatewayWithSites(10, 45)).is(http.StatusCreated)
	r.wantManagers(0)
}

// Managers are parts of a listener, so they must not make an ordinary change look like a mistake.
func TestManagersDoNotCountAsGrowth(t *testing.T) {
	t.Parallel()
	r := newRigForSites(t)
	r.post(changePath, gatewayWithSites(10, 42)).is(http.StatusCreated)
	second := strings.ReplaceAll(gatewayWithSites(100, 159), `"name":"public"`, `"name":"second"`)
	r.post(changePath, strings.ReplaceAll(second, `"port":443`, `"port":8443`)).is(http.StatusCreated)
	r.wantManagers(61)
}
