//go:build full

package controller

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// updatesAround changes routes and endpoints immediately before and after a fault, under traffic, and
// checks that every change arrives.
func (s *scenario) updatesAround(fault func()) {
	s.traffic("steady", "a")
	pod := "a"
	rounds := short.Tiers{Full: 1, Soak: 4}
	for round := range rounds.Count(s) {
		name := func(prefix string) string { return fmt.Sprint(prefix, "-", round) }
		s.route(name("deleted"), to("a"))
		s.wantResponse(name("deleted"), pod)
		s.wantCondition("HTTPRoute/"+name("deleted"), "Accepted=True")
		pod = name("a")
		s.route(name("before"), to("b"))
		s.slice("a", startPod(pod, podPort).endpoint(ready))
		fault()
		s.route(name("after"), to("b"))
		s.slice("b", startPod(name("b"), podPort).endpoint(ready))
		s.delete("HTTPRoute/" + name("deleted"))

		s.wantResponse("steady", pod)
		s.wantResponse(name("deleted"), "404")
		for _, route := range []string{name("before"), name("after")} {
			s.wantResponse(route, name("b"))
			s.wantCondition("HTTPRoute/"+route, "Accepted=True")
		}
	}
	s.wantHeld("")
}

// This test is not parallel, because the others need the API server.
func TestAPIServerKilled(t *testing.T) {
	s := newScenario(t, sharedNodes).run()
	s.updatesAround(func() {
		kube.Kill()
		if short.Soaking() {
			testkit.Until(t, "the controller has lost its Lease", func() bool { return s.controller.metric("leader") == 0 })
		}
		s.ok(nil, kube.Start(t.Context()))
	})
}

func TestControllerKilled(t *testing.T) {
	s := running(t)
	s.updatesAround(func() {
		leader := s.controller
		s.start()
		s.await("the standby's readiness", "", func() string { return s.controller.read("/readyz") })
		s.route("last-moment", to("b"))
		leader.Kill()
	})
	s.wantCondition("HTTPRoute/last-moment", "Accepted=True")
}

func TestRaftLeaderKilled(t *testing.T) {
	t.Parallel()
	s := newScenario(t, local.TestCluster(t, nodeOptions(t.TempDir()))).run()
	s.updatesAround(func() {
		s.ok(nil, s.nodes.Start(t.Context())) // the leader of the previous round
		leader := -1
		testkit.Until(t, "a leader with two other voters", func() bool {
			cluster, err := s.api.Cluster(t.Context())
			if err != nil || cluster.Plan != "" || len(cluster.Nodes) != 3 {
				return false
			}
			leader = slices.IndexFunc(s.nodes.Options, func(o launch.NodeOptions) bool { return o.ID == cluster.Leader })
			return leader >= 0
		})
		s.nodes.Nodes[leader].Kill()
	})
}

// wantNothingDeleted starts a controller whose cache must stay incomplete, and waits until it has
// noticed. repair must let it complete the cache.
func (s *scenario) wantNothingDeleted(noticed func() bool, repair func()) {
	snapshot := func() string { return fmt.Sprint(s.state().Revision, s.endpoints(), s.secrets()) }
	before := snapshot()
	s.traffic("steady", "a")
	s.start()
	testkit.Until(s, "the controller has noticed", noticed)
	time.Sleep(time.Second)
	if after := snapshot(); after != before {
		s.Errorf("the tenant has changed from %s to %s", before, after)
	}
	repair()
	s.addRoute("repaired")
}

// allow sets the API groups, besides the core one and Leases, that the ServiceAccount may use.
func (s *scenario) allow(groups string) {
	s.apply("ClusterRole/$NS", "rules: [{apiGroups: ['', coordination.k8s.io, "+groups+"], resources: ['*'], verbs: ['*']}]")
}

// useServiceAccount limits the next controller to the groups of [scenario.allow].
func (s *scenario) useServiceAccount() {
	s.apply("ServiceAccount/controller", "")
	s.apply("ClusterRoleBinding/$NS", "roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: $NS}, "+
		"subjects: [{kind: ServiceAccount, namespace: $NS, name: controller}]")
	path, _, _, _ := s.locate("ServiceAccount/controller")
	var issued struct{ Status struct{ Token string } }
	s.ok(nil, json.Unmarshal(s.send(http.MethodPost, path+"/token", "application/json", "{}"), &issued))
	s.token = issued.Status.Token
}

func TestKindThatCannotBeListed(t *testing.T) {
	s := running(t)
	s.stop()
	s.allow("gateway.networking.k8s.io, gateway.envoyproxy.io")
	s.useServiceAccount()

	s.wantNothingDeleted(
		func() bool { return strings.Contains(s.controller.read("/readyz"), "endpointslices") },
		func() { s.allow("gateway.networking.k8s.io, gateway.envoyproxy.io, discovery.k8s.io") })
}

// No other test has UDPRoutes, so their controllers work without that kind.
func TestMissingCRD(t *testing.T) {
	s := running(t)
	s.apply("UDPRoute/dns", "spec: {parentRefs: [{name: edge}], rules: [{"+to("a")+"}]}")
	s.wantCondition("UDPRoute/dns", "Accepted=False")
	s.stop()

	// Unlike deleting the CRD, this keeps the objects.
	const definition = "CustomResourceDefinition/udproutes.gateway.networking.k8s.io"
	path, _, _, _ := s.locate(definition)
	versions := get[struct {
		Spec struct{ Versions []struct{ Served bool } }
	}](s, definition).Spec.Versions
	serve := func(served bool) {
		var patch []string
		for i, v := range versions {
			patch = append(patch, fmt.Sprintf(`{"op": "replace", "path": "/spec/versions/%d/served", "value": %t}`, i, served && v.Served))
		}
		s.send(http.MethodPatch, path, "application/json-patch+json", "["+strings.Join(patch, ",")+"]")
	}
	serve(false)
	t.Cleanup(func() { serve(true) })
	testkit.Until(t, "UDPRoutes are not served", func() bool {
		_, err := kube.Do(t.Context(), http.MethodGet, "/apis/"+gatewayAPI+"/udproutes", "", "")
		return err != nil
	})

	s.wantNothingDeleted(
		func() bool { return s.controller.metric(`errors_total{queue="fleets"}`) > 0 },
		func() {
			s.slice("a", startPod("a-2", podPort).endpoint(ready))
			s.wantResponse("steady", "a-2") // endpoints stay current meanwhile
			s.backend("a")
			serve(true)
		})
	if got := s.documents("UDPRoute"); got != "dns" {
		t.Errorf("the fleet has the UDPRoutes %q", got)
	}
}
