package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

// A probe goes to the backend that gets the requests: a canary, or its standby.
func TestProbeOfStandby(t *testing.T) {
	t.Parallel()
	r, _ := newProbingRig(t, `"service":"web"`)
	putAddresses(r, "web", "", "10.0.0.5:200").is(http.StatusCreated)
	putAddresses(r, "canary", "").is(http.StatusCreated)
	route := string(r.get(documentsPath + "/" + exposedID).is(http.StatusOK).raw)
	route = strings.Replace(route, `"weight":1`, `"weight":0`, 1)
	route = strings.Replace(route, `"backendRefs":[`, `"backendRefs":[{"name":"canary","port":80},`, 1)
	policy := `{"apiVersion":"gateway.envoyproxy.io/v1alpha1","kind":"BackendTrafficPolicy",
		"metadata":{"name":"standby","annotations":{"ecp.internal/settings":"{\"standby\":true}"}},
		"spec":{"targetRefs":[{"group":"gateway.networking.k8s.io","kind":"HTTPRoute","name":"app.example.com"}]}}`

	r.post(changePath+"?probe=refuse", withDocuments("", route)).refused(wire.CodeBackendUnreachable)
	r.post(changePath+"?probe=refuse", withDocuments("", route, policy)).is(http.StatusCreated)
	putAddresses(r, "web", "?probe=refuse", "10.0.0.5:1").refused(wire.CodeBackendUnreachable)
	putAddresses(r, "canary", "?probe=refuse", "10.0.0.6:1").refused(wire.CodeBackendUnreachable)
	putAddresses(r, "canary", "?probe=refuse", "10.0.0.6:200").is(http.StatusOK)
}
