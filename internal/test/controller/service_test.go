//go:build full

package controller

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func (s *scenario) addresses() string {
	var values []string
	for _, address := range get[object](s, "Gateway/edge").Status.Addresses {
		values = append(values, address.Value)
	}
	return strings.Join(values, " ")
}

func TestServiceOfGateway(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	s.patch("Gateway/edge", "", "spec: {addresses: [{value: 192.0.2.7}], infrastructure: {labels: {team: shop}, annotations: {note: hello}}}")
	s.start("--service-type", "LoadBalancer")
	s.wantCondition("GatewayClass/$NS", "Accepted=True")
	s.wantCondition("Gateway/edge", "Programmed=False AddressNotUsable", "192.0.2.7")
	service := get[corev1.Service](s, "Service/edge-envoy")
	got := fmt.Sprintln(service.Spec.Selector, service.Spec.Ports[0].Port, service.Spec.LoadBalancerIP, service.Spec.ExternalIPs,
		service.Labels["team"], service.Annotations["note"], service.Annotations["ecp.internal/fleet"], service.OwnerReferences[0].Name)
	if want := fmt.Sprintln("map[gateway.networking.k8s.io/gateway-name:edge]", s.port, "192.0.2.7 [] shop hello", s.fleet, "edge"); got != want {
		t.Errorf("the Service has\n%swant\n%s", got, want)
	}

	// An address is not enough: a proxy must acknowledge the revision.
	s.patch("Service/edge-envoy", "/status", "status: {loadBalancer: {ingress: [{ip: 192.0.2.7}]}}")
	s.wantCondition("Gateway/edge", "Programmed=False Pending", "no proxy")
	s.startProxy("proxy")
	s.wantCondition("Gateway/edge", "Programmed=True")
	s.await("the addresses", "192.0.2.7", s.addresses)

	s.patch("Gateway/edge", "", "spec: {infrastructure: null}")
	s.await("the label", "", func() string { return get[object](s, "Service/edge-envoy").Labels["team"] })

	s.apply("GatewayClass/$OTHER", "spec: {controllerName: example.com/other}")
	s.patch("Gateway/edge", "", "spec: {gatewayClassName: $OTHER}")
	s.await("the Services", "2", func() string { return fmt.Sprint(len(get[corev1.ServiceList](s, "Service/").Items)) }) // the backends
}

// A new Service preserves the clients' addresses, and later writes keep whichever policy it has.
func TestServiceKeepsItsTrafficPolicy(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	s.start("--service-type", "LoadBalancer")
	s.wantCondition("Gateway/edge", "Programmed=False AddressNotAssigned", "no address yet")
	wantAfterWrite := func(label, policy string) {
		t.Helper()
		s.patch("Gateway/edge", "", "spec: {infrastructure: {labels: {write: "+label+"}}}")
		s.await("the label and the policy", label+" "+policy, func() string {
			service := get[corev1.Service](s, "Service/edge-envoy")
			return service.Labels["write"] + " " + string(service.Spec.ExternalTrafficPolicy)
		})
	}
	wantAfterWrite("first", "Local")
	s.patch("Service/edge-envoy", "", "spec: {externalTrafficPolicy: Cluster}")
	// The status shows that the controller has seen the Service's new policy.
	s.patch("Service/edge-envoy", "/status", "status: {loadBalancer: {ingress: [{ip: 192.0.2.7}]}}")
	s.await("the addresses", "192.0.2.7", s.addresses)
	wantAfterWrite("second", "Cluster")
}

func TestUnsupportedGateways(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	spec := "spec: {gatewayClassName: $NS, listeners: [" + listener("http", 80, "") + "], "
	long := strings.Repeat("long.", 20) + "name"
	s.apply("Gateway/parameters", spec+"infrastructure: {parametersRef: {group: example.com, kind: Settings, name: x}}}")
	s.apply("Gateway/address", spec+"addresses: [{type: example.com/custom, value: x}]}")
	s.apply("Gateway/"+long, spec+"}")
	s.start()
	s.wantCondition("Gateway/parameters", "Accepted=False InvalidParameters")
	s.wantCondition("Gateway/address", "Accepted=False UnsupportedAddress")
	// This one has a fleet and a Service, although neither can have its name.
	s.wantCondition("Gateway/"+long, "Programmed=False Pending", "no proxy")
}

func TestProxiesOutsideTheCluster(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	s.patch("Gateway/edge", "", "spec: {addresses: [{value: 192.0.2.7}]}")
	s.patch("Service/a", "", "spec: {type: NodePort}")
	nodePort := int(get[corev1.Service](s, "Service/a").Spec.Ports[0].NodePort)
	addNode := func(name string) string {
		id := "Node/$NS-" + name
		s.apply(id, "")
		s.patch(id, "/status", fmt.Sprintf(
			"status: {addresses: [{type: InternalIP, address: %s}], conditions: [{type: Ready, status: 'True'}]}", startPod(name, nodePort).ip))
		t.Cleanup(func() { s.delete(id) })
		return id
	}
	first := addNode("node-1")
	s.start("--service-type", "none", "--reach", "nodes")
	s.startProxy("proxy")
	s.wantCondition("Gateway/edge", "Programmed=True")
	s.await("the addresses", "192.0.2.7", s.addresses)
	s.wantResponse("steady", "node-1")
	if services := get[corev1.ServiceList](s, "Service/").Items; len(services) != 2 {
		t.Errorf("want only the two backends, got %d Services", len(services))
	}

	stop := s.traffic("steady", "node-")
	second := addNode("node-2")
	s.wantResponse("steady", "node-2")
	stop()
	for _, node := range []string{first, second} {
		s.patch(node, "/status", "status: {conditions: [{type: Ready, status: 'False'}]}")
	}
	s.wantResponse("steady", "503 no healthy upstream")
}
