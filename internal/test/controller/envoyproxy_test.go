//go:build full

package controller

import (
	"fmt"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

const edgeService = "Service/edge-envoy"

// tune applies an EnvoyProxy with the fields of provider.kubernetes.
func (s *managed) tune(name, fields string) {
	s.Helper()
	s.apply("EnvoyProxy/"+name, "spec: {provider: {type: Kubernetes, kubernetes: {"+fields+"}}}")
}

// tuned returns a scenario whose Gateway has a proxy, and the EnvoyProxy "own" with three replicas.
func tuned(t *testing.T) *managed {
	t.Parallel()
	s := newManaged(newScenario(t, sharedNodes))
	s.define("EnvoyProxy", "envoyproxies")
	s.tune("own", "envoyDeployment: {replicas: 3}")
	s.patch("Gateway/edge", "", "spec: {infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: own}}}")
	s.manage("all")
	s.wantObjects("edge", allObjects)
	s.await("the replicas", "3", s.replicas)
	s.startProxy("proxy")
	s.setPods(twoReadyPods)
	s.wantCondition("Gateway/edge", "Programmed=True")
	return s
}

func TestOnlyAdministratorsChooseWhatProxiesRun(t *testing.T) {
	s := tuned(t)
	const image = "envoyDeployment: {container: {image: example.com/envoy:v1}}"
	generation := get[object](s.scenario, deployment).Generation
	for path, fields := range map[string]string{
		"envoyDeployment.container.image: only":      image,
		"envoyDeployment.patch: only":                "envoyDeployment: {patch: {value: {spec: {template: {spec: {serviceAccountName: admin}}}}}}",
		"envoyService.patch: only":                   "envoyService: {patch: {value: {spec: {externalIPs: [192.0.2.1]}}}}",
		"envoyDeployment.pod.volumes: not supported": "envoyDeployment: {pod: {volumes: [{name: host, hostPath: {path: /}}]}}",
		"envoyServiceAccount: not supported":         "envoyServiceAccount: {name: admin}",
	} {
		s.tune("own", fields)
		s.wantCondition("Gateway/edge", "Accepted=False InvalidParameters", path)
		s.wantCondition("Gateway/edge", proxiesReady+"=False InvalidParameters", path, "stays unchanged")
	}
	if got := get[object](s.scenario, deployment).Generation; got != generation {
		t.Errorf("the Deployment's generation has changed from %d to %d", generation, got)
	}
	s.addRoute("second")

	s.tune("shared", image)
	s.patch("GatewayClass/$NS", "", "spec: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: $NS, name: shared}}")
	s.tune("own", "envoyDeployment: {replicas: 4}")
	s.await("the image and the replicas", "example.com/envoy:v1 4", func() string {
		spec := get[appsv1.Deployment](s.scenario, deployment).Spec
		return fmt.Sprint(spec.Template.Spec.Containers[0].Image, " ", *spec.Replicas)
	})
	s.wantCondition("Gateway/edge", "Accepted=True")
}

func TestStatusWhileSettingsCannotBeApplied(t *testing.T) {
	s := tuned(t)

	// Clients cannot reach a listener until the Service has its port.
	s.delete("EnvoyProxy/own")
	s.wantCondition("Gateway/edge", "Accepted=False InvalidParameters", "does not exist")
	s.patch("Gateway/edge", "", "spec: {listeners: ["+listener("http", s.port, "")+", "+listener("more", s.spare[0], "")+"]}")
	s.wantCondition("Gateway/edge", "more.Programmed=False Pending", "Service edge-envoy")
	s.wantCondition("Gateway/edge", "http.Programmed=True")

	s.patch(deployment, "", "metadata: {finalizers: [foregroundDeletion]}")
	s.tune("own", "")
	s.wantCondition("Gateway/edge", "more.Programmed=True")
	s.delete(deployment)
	s.wantCondition("Gateway/edge", proxiesReady+"=False Pending", "is being deleted")

	// The proxy is still connected, like a terminating pod.
	s.delete("EnvoyProxy/own")
	s.wantCondition("Gateway/edge", "Accepted=False InvalidParameters")
	s.patch(deployment, "", "metadata: {finalizers: null}")
	s.wantCondition("Gateway/edge", "Programmed=False Pending", "no ready pod")

	s.tune("own", "envoyService: {type: LoadBalancer}")
	s.wantCondition("Gateway/edge", "Programmed=False AddressNotAssigned", "no address yet")
	s.tune("own", "envoyService: {type: LoadBalancer, loadBalancerClass: example.com/internal}")
	s.wantCondition("Gateway/edge", "Programmed=False AddressNotAssigned", "loadBalancerClass", "delete the Service")
}

// A starting Envoy acknowledges such a listener, and only then fails to listen.
func TestServiceOmitsPortsOfManagedPods(t *testing.T) {
	t.Parallel()
	s := newManaged(newScenario(t, sharedNodes))
	s.gateway(listener("status", 19001, ""))
	s.manage("all")
	s.wantCondition("Gateway/edge", "Programmed=False Invalid", "19001", "another port")
	s.wantCondition("Gateway/edge", "status.Programmed=False", "lacks port 19001")
	if ports := get[corev1.Service](s.scenario, edgeService).Spec.Ports; len(ports) != 1 || int(ports[0].Port) != s.port {
		t.Errorf("the Service has the ports %v, want only %d", ports, s.port)
	}
}
