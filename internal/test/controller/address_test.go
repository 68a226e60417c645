//go:build full

package controller

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestIPv6Addresses(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	s.patch("Gateway/edge", "", "metadata: {annotations: null}")
	s.start("--service-type", "LoadBalancer")
	s.startProxy("proxy")
	s.wantCondition("Gateway/edge", "Programmed=False AddressNotAssigned")
	s.wantResponse("steady", "a")

	s.patch("Service/edge-envoy", "/status", "status: {loadBalancer: {ingress: [{ip: 192.0.2.7}, {ip: '2001:db8::7'}]}}")
	s.await("the addresses", "192.0.2.7 2001:db8::7", s.addresses)
	testkit.Eventually(t, "a connection over IPv6", func() error {
		conn, err := net.Dial("tcp", fmt.Sprint("[::1]:", s.port))
		if err != nil {
			return err
		}
		return conn.Close()
	})
	s.wantResponse("steady", "a")

	s.patch("Gateway/edge", "", "spec: {addresses: [{value: '2001:DB8:0::7'}]}")
	s.wantCondition("Gateway/edge", "Programmed=True")

	s.patch("Gateway/edge", "", "metadata: {annotations: {ecp.internal/bind: 0.0.0.0}}")
	s.wantCondition("Gateway/edge", "Programmed=False AddressNotUsable", "2001:db8::7", "ecp.internal/bind")
	s.await("the addresses", "192.0.2.7", s.addresses)
}

// The proxy has the static listener of the example, which is its readiness probe.
func TestDualStackService(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	var example appsv1.Deployment
	s.ok(nil, yaml.Unmarshal(must(os.ReadFile("../../../deploy/examples/kubernetes/gateway/envoy.yaml")), &example))
	container := example.Spec.Template.Spec.Containers[0]
	var own struct {
		Static map[string]any `json:"static_resources"`
	}
	s.ok(nil, yaml.Unmarshal([]byte(container.Args[slices.Index(container.Args, "--config-yaml")+1]), &own))
	own.Static["clusters"] = []any{map[string]any{"name": xdscluster.Name}} // or the merge would drop the listener
	s.bootstrap = map[string]any{"static_resources": own.Static}
	s.patch("Gateway/edge", "", "metadata: {annotations: null}")
	s.run()
	wantOK := func(ip string, port int, path string) {
		t.Helper()
		url := "http://" + net.JoinHostPort(ip, strconv.Itoa(port)) + path
		s.await(url, "200 OK", func() string {
			r := must(http.NewRequest(http.MethodGet, url, http.NoBody))
			r.Host, r.Close = "steady.test", true
			response, err := (&http.Client{Timeout: testkit.Patience}).Do(r)
			if err != nil {
				return err.Error()
			}
			defer response.Body.Close()
			return response.Status
		})
	}
	families := []string{"127.0.0.1", "::1"}
	for _, ip := range families {
		wantOK(ip, int(container.Ports[0].ContainerPort), container.ReadinessProbe.HTTPGet.Path)
	}

	// The controller keeps the policy when it applies the Service again.
	s.patch("Service/edge-envoy", "", "spec: {ipFamilyPolicy: RequireDualStack}")
	ips := get[corev1.Service](s, "Service/edge-envoy").Spec.ClusterIPs
	if len(ips) != 2 {
		t.Fatalf("the Service has the addresses %v", ips)
	}
	s.patch("Gateway/edge", "", "spec: {infrastructure: {labels: {team: shop}}}")
	s.await("the label", "shop", func() string { return get[object](s, "Service/edge-envoy").Labels["team"] })
	s.await("the addresses", strings.Join(ips, " "), s.addresses)
	s.wantCondition("Gateway/edge", "Programmed=True")
	for _, ip := range families {
		wantOK(ip, s.port, "/")
	}

	s.patch("Service/edge-envoy", "", "spec: {ipFamilyPolicy: SingleStack}")
	s.await("the addresses", ips[0], s.addresses)
	s.await("a connection over IPv6", closed, func() string {
		conn, err := net.Dial("tcp", fmt.Sprint("[::1]:", s.port))
		if err != nil {
			return describe(err)
		}
		return fmt.Sprint("open ", conn.Close())
	})
	s.wantResponse("steady", "a")
	s.wantCondition("Gateway/edge", "Programmed=True")
	s.wantHeld("")
}
