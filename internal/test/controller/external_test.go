//go:build full

package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/internal/launch"
)

func TestExternalNameService(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	port := s.spare[0]
	allowed, other := startPod("allowed", port), startPod("other", port)
	named := must(launch.StartUpstream(launch.Loopback(port), launch.UpstreamHandler("named")))
	t.Cleanup(func() { s.ok(nil, named.Stop(context.Background())) })
	name := func(host, ports string) {
		s.apply("Service/api", fmt.Sprintf("spec: {type: ExternalName, externalName: '%s', ports: [%s]}", host, ports))
	}
	wantRefusal := func() {
		t.Helper()
		s.wantResponse("api", "500")
		s.wantCondition("HTTPRoute/api", "ResolvedRefs=False BackendNotFound", "--external-hosts")
	}

	s.slice("api", startPod("allowed-pod", podPort).endpoint(ready)) // has no effect until the type changes

	// No proxy runs yet, because there is no DNS server.
	name("api.example.test.", "")
	s.route("api", fmt.Sprintf("backendRefs: [{name: api, port: %d}]", port))
	s.start("--external-hosts", "API.Example.test,LocalHost.,"+allowed.ip+"/32")
	s.wantCondition("HTTPRoute/api", "ResolvedRefs=True")
	name(allowed.ip+".", "")
	s.await("the name", allowed.ip, func() string {
		text, _ := s.api.GetDocument(t.Context(), s.fleet, "Service/"+s.name+"/api", 0)
		var service corev1.Service
		_ = json.Unmarshal(text, &service) // the name is empty after either error
		return service.Spec.ExternalName
	})
	s.startProxy("proxy")
	s.wantResponse("api", "allowed")
	if names := s.endpoints(); strings.Contains(names, "/api:") {
		t.Errorf("the tenant has endpoints for the Service: %s", names)
	}

	ports := fmt.Sprintf("{name: http, port: %d, targetPort: %d}", port, podPort)
	name("localhost", ports)
	s.wantResponse("api", "named")
	name(other.ip, ports)
	wantRefusal()

	// The type changes in both directions, without a failed request.
	name(allowed.ip, ports)
	s.wantResponse("api", "allowed")
	stop := s.traffic("api", "allowed")
	s.apply("Service/api", "spec: {type: ClusterIP, ports: ["+ports+"]}")
	s.wantResponse("api", "allowed-pod")
	name(allowed.ip, ports)
	s.wantResponse("api", "allowed")
	stop()

	s.restart() // without the flag
	wantRefusal()
	s.wantHeld("")
}
