//go:build full

package controller

import (
	"encoding/json"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

func TestManualChangesAreOverwritten(t *testing.T) {
	s := running(t)
	first, stray := s.state().Revision, startPod("stray", podPort)
	s.addRoute("second")
	routes := func() string { return s.documents("HTTPRoute") }
	force := client.ChangeOptions{Force: true}

	s.ok(s.api.Rollback(t.Context(), s.fleet, wire.Rollback{To: first}, force))
	s.await("the routes after a rollback", "second steady", routes)

	s.putRawCluster(s.fleet, stray)
	document := func(name string) json.RawMessage {
		return must(yaml.YAMLToJSON([]byte(s.expand("{apiVersion: " + gatewayAPI + ", kind: HTTPRoute, metadata: {namespace: $NS, name: " + name +
			"}, spec: {parentRefs: [{name: edge}], hostnames: [manual.test]}}"))))
	}
	s.ok(s.api.Change(t.Context(), s.fleet, wire.ChangeSet{
		Documents: []json.RawMessage{document("manual"), document("steady")}, DeleteDocuments: []string{"HTTPRoute/" + s.name + "/second"},
	}, force))
	s.await("the routes after an edit", "second steady", routes)
	s.wantResponse("steady", "a")
	s.wantResponse("manual", "404")

	// Endpoints are compared at each audit, the first of which is at the start.
	s.stop()
	s.ok(s.api.PutEndpoints(t.Context(), s.name+"/a:80", stray.assignment(s.name+"/a:80")))
	s.ok(s.api.PutEndpoints(t.Context(), s.name+"/gone:80", stray.assignment(s.name+"/gone:80")))
	s.ok(s.api.PutEndpoints(t.Context(), "manual", stray.assignment("manual")))
	s.wantResponse("steady", "stray")
	s.start()
	s.wantResponse("steady", "a")
	s.await("the endpoints", "manual $NS/a:80", s.endpoints)

	// The raw cluster outlasts even the Gateway.
	s.delete("Gateway/edge")
	s.wantResponse("steady", closed)
	s.ok(s.api.GetResource(t.Context(), s.fleet, wire.ResourceKey{Type: "cluster", Name: "raw"}, 0))
}

func TestUnlabelledFleetIsLeftAlone(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	indexes := map[string]uint64{s.fleet: 0, s.name + ".no-gateway": 0}
	for fleet := range indexes {
		indexes[fleet] = must(s.api.PutFleet(t.Context(), fleet, wire.FleetPut{})).Index
	}
	s.start()
	s.wantCondition("Gateway/edge", "Accepted=False FleetNotManaged", managedBy)
	s.wantCondition("Gateway/edge", "Programmed=False")
	for fleet, index := range indexes {
		if got := must(s.api.GetFleet(t.Context(), fleet)); got.Index != index {
			t.Errorf("the fleet has been changed: %+v", got)
		}
	}

	s.ok(s.api.PatchFleet(t.Context(), s.fleet, wire.FleetPatch{Labels: map[string]string{managedBy: s.expand("$CONTROLLER")}}))
	s.wantCondition("Gateway/edge", "Accepted=True")
	s.wantCondition("HTTPRoute/steady", "Accepted=True")
}

func TestStatusOfOtherControllersIsPreserved(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	const condition = "status: 'True', reason: Other, message: '', observedGeneration: 1, lastTransitionTime: '2020-01-01T00:00:00Z'"
	s.apply("GatewayClass/$OTHER", "spec: {controllerName: example.com/other}")
	s.apply("Gateway/foreign", "spec: {gatewayClassName: $OTHER, listeners: ["+listener("http", 80, "")+"]}")
	s.apply("HTTPRoute/shared", "spec: {parentRefs: [{name: edge}, {name: foreign}]}")
	s.patch("HTTPRoute/shared", "/status",
		"status: {parents: [{controllerName: example.com/other, parentRef: {name: foreign}, conditions: [{type: Accepted, "+condition+"}]}]}")
	s.patch("Gateway/edge", "/status", "status: {conditions: [{type: example.com/Audited, "+condition+"}]}")
	foreign := get[object](s, "Gateway/foreign").ResourceVersion
	controllers := func() string {
		var names []string
		for _, parent := range get[object](s, "HTTPRoute/shared").Status.Parents {
			names = append(names, string(parent.ControllerName)+":"+string(parent.ParentRef.Name))
		}
		return strings.Join(names, " ")
	}

	s.start()
	s.await("the route's parents", "example.com/other:foreign $CONTROLLER:edge", controllers)
	s.wantCondition("Gateway/edge", "Accepted=True")
	s.wantCondition("Gateway/edge", "example.com/Audited=True")
	s.apply("HTTPRoute/shared", "spec: {parentRefs: [{name: foreign}]}")
	s.await("the route's parents", "example.com/other:foreign", controllers)
	if fleets := collect(s, s.api.Fleets(t.Context())); len(fleets) != 1 || get[object](s, "Gateway/foreign").ResourceVersion != foreign {
		t.Errorf("the controller has touched the Gateway of another one; its fleets are %+v", fleets)
	}
}
