//go:build full

package controller

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
)

func TestPodThatRejectsItsConfiguration(t *testing.T) {
	t.Parallel()
	s := newManaged(newScenario(t, sharedNodes))
	s.route("regex", to("a")+rejectedByEnvoy)
	s.manage("all")
	s.bootstrap = nil
	old := s.startProxy("edge-ecp-old")
	s.setStrategy("1ms")
	s.wantObjects("edge", allObjects)
	s.await("the replicas", "2", s.replicas)
	s.setPods(twoReadyPods)
	s.wantCondition("Gateway/edge", "Programmed=True")
	s.wantCondition("HTTPRoute/regex", "Accepted=True")
	s.waitUntilStable()

	s.setPods("replicas: 3, updatedReplicas: 1")
	s.bootstrap = smallRegexes
	rejecting := s.startProxy("edge-ecp-new")
	s.wantCondition("Gateway/edge", proxiesReady+"=False ConfigurationRejected", "edge-ecp-new", "RE2 program size")
	s.wantCondition("Gateway/edge", "Programmed=True", "RE2 program size")
	s.wantEvent("edge", "ConfigurationRejected")

	// A change that fails because of the pod is held only until the pod is gone.
	old.Kill() // or the rollout would tolerate the rejection
	s.wantProxies(1)
	s.route("second", to("b"))
	s.wantCondition("HTTPRoute/second", "Accepted=False RolloutFailed", "once no pod rejects")

	s.setPods("readyReplicas: 0, availableReplicas: 0")
	s.wantCondition("Gateway/edge", "Programmed=False Pending", "no ready pod", "RE2 program size")
	s.bootstrap = nil
	s.startProxy("edge-ecp-fixed")
	rejecting.Kill()
	s.wantResponse("second", "b")
	s.wantCondition("Gateway/edge", proxiesReady+"=False PodsUnavailable")
}

func TestRemovedPodsAreNotLost(t *testing.T) {
	t.Parallel()
	s := newManaged(newScenario(t, sharedNodes))
	s.manage("all")
	s.wantObjects("edge", allObjects)
	s.startProxy("edge-ecp-serving")
	s.setStrategy("1ms")
	s.waitUntilStable()
	var stops []func()
	for _, id := range []string{"a-machine", "edge-ecp-crashed", "edge-ecp-removed"} {
		stops = append(stops, s.startProxy(id).Kill)
	}
	s.wantProxies(4)
	for _, stop := range stops {
		stop()
	}
	s.wantProxies(1)
	s.apply("EndpointSlice/pods", "metadata: {labels: {kubernetes.io/service-name: edge-envoy}}, addressType: IPv4, endpoints: "+
		"[{addresses: [10.244.0.9], conditions: {ready: false}, targetRef: {kind: Pod, name: edge-ecp-crashed}}]")
	s.await("the proxies", "a-machine edge-ecp-crashed edge-ecp-serving", func() string {
		var ids []string
		for _, p := range collect(s.scenario, s.api.Proxies(t.Context(), client.ProxyQuery{})) {
			ids = append(ids, p.ID)
		}
		return strings.Join(ids, " ")
	})
}
