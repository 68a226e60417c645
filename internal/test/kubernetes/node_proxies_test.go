//go:build full

package kubernetes

import (
	"fmt"
	"path/filepath"
	"strings"
)

func (g *guide) installPolicyCRD(plural string) {
	g.installCRDs(filepath.Join(policyCRDs(g.t), "gateway.envoyproxy.io_"+plural+".yaml"))
}

// rejectLowPorts takes away the new pods' permission to bind ports 80 and 443.
func (g *guide) rejectLowPorts() {
	g.serve()
	g.wantPodsRejected(`patch: {value: {spec: {template: {spec: {securityContext: {sysctls: `+
		`[{name: net.ipv4.ip_unprivileged_port_start, value: "1024"}]}}}}}}`, "Permission denied")
}

// rejectOldEnvoy gives the new pods an Envoy that is too old for one route's OIDC filter.
func (g *guide) rejectOldEnvoy() {
	const image = "envoyproxy/envoy:v1.36.4"
	loadImage(g.t, image, ".tools/envoy/1.36.4/envoy")
	g.installPolicyCRD("securitypolicies")
	g.serve()
	g.shell(`kubectl create secret generic login --from-literal client-secret=secret
kubectl create -f - <<EOF
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: login}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: login}]
  oidc:
    provider:
      issuer: https://hello.example.com
      authorizationEndpoint: https://hello.example.com/authorize
      tokenEndpoint: https://hello.example.com/token
      backendRefs: [{name: hello, port: 80}]
    clientID: login
    clientSecret: {name: login}
    redirectURL: https://hello.example.com/login/callback
    logoutPath: /login/logout
EOF`)
	g.createRoute("login", "https")
	for _, pod := range g.proxyPods() {
		g.wantResponse("302", "--cacert", filepath.Join(g.dir, "hello.pem"), "--connect-to", "::"+pod.IP+":", "https://"+helloHost+"/login")
	}
	g.await(`ecpctl rollout status --fleet default.public --watch`)
	g.wantPodsRejected("container: {image: '"+image+"'}", "OIDC needs Envoy")
	g.shell("kubectl delete httproute/login securitypolicy/login secret/login")
}

// wantPodsRejected sets a field of envoyDeployment with which Envoy rejects its configuration. The
// conditions must quote the reason, and the working pods must stay. It then undoes the change.
func (g *guide) wantPodsRejected(field, reason string) {
	working := g.proxyPods()
	g.installPolicyCRD("envoyproxies")
	g.shell(`kubectl apply -f - <<EOF
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: broken}
spec: {provider: {type: Kubernetes, kubernetes: {envoyDeployment: {` + field + `}}}}
EOF
kubectl patch gatewayclass ecp --type merge \
  --patch 'spec: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: broken}}'`)
	g.await(fmt.Sprintf(`kubectl get gateway public -o json | jq -e '.status.conditions | ., (map(select(.message | test(%q; "i"))) |
any(.type == "Programmed") and any(.status == "False" and .reason == "ConfigurationRejected"))'`, reason))
	if out, err := try(g.t, "kubectl", "rollout", "status", "deployment", proxies, "--timeout=20s"); err == nil {
		g.t.Errorf("the Deployment has rolled out:\n%s", out)
	}
	now := g.proxyPods()
	for name, pod := range now {
		if _, old := working[name]; pod.Status.ContainerStatuses[0].Ready != old || len(now) != len(working)+1 {
			g.t.Errorf("want the old pods ready, and one new pod unready; %s, one of %d, has %+v", name, len(now), pod.Status.Conditions)
		}
	}
	g.shell(`kubectl patch gatewayclass ecp --type merge --patch 'spec: {parametersRef: null}'`)
	g.awaitProxies()
	g.await(`kubectl get gateway public -o json | jq -e '.status.conditions | ., all(.status == "True")'`)
}

// suspendEnvoy checks that the kubelet restarts an Envoy that no longer responds.
func (g *guide) suspendEnvoy() {
	g.serve()() // requests to the suspended pod would fail
	for name, pod := range g.proxyPods() {
		id := strings.TrimPrefix(pod.Status.ContainerStatuses[0].ContainerID, "containerd://")
		must(g.t, "ctr", "-n", "k8s.io", "tasks", "kill", "--signal", "SIGSTOP", id)
		must(g.t, "kubectl", "wait", "pod/"+name, "--for=jsonpath={.status.containerStatuses[0].restartCount}=1", "--timeout=5m")
		break
	}
	g.awaitProxies()
}

// restartProxies checks that replaced pods do not count as lost.
func (g *guide) restartProxies() {
	g.serve()
	old := g.Pods(proxies + "-")
	g.shell("kubectl rollout restart deployment " + proxies)
	g.waitUntilDeleted(old)
	g.await(`ecpctl proxies --fleet default.public -o json | jq -e '.items | map(.status) | ., . == ["connected", "connected"]'`)
}

// passThrough checks that the Gateway's label reaches the proxies.
func (g *guide) passThrough() {
	g.serve()
	request := []string{"--header", "Host: " + helloHost, "--header", "Uploaded_by: me", g.shell("printf http://$ADDRESS")}
	g.wantResponse("400", request...)
	g.shell("kubectl label gateway public ecp.internal/pass-through=true")
	g.wantResponse(greeting+"200", request...)
}

// deleteGatewayAndCRD checks that a Gateway's fleet is deleted even if the CRD of its policy is gone too.
func (g *guide) deleteGatewayAndCRD() {
	g.installPolicyCRD("securitypolicies")
	g.serve()() // the policy denies the requests
	g.follow("Protect a route")
	g.wantResponse("403", "--header", "Host: "+helloHost, g.shell("printf http://$ADDRESS"))
	old := g.Pods(controller + "-")
	scale := "kubectl -n " + plain + " scale deployment " + controller + " --replicas "
	g.shell(scale + "0")
	g.waitUntilDeleted(old)
	g.shell("kubectl delete crd securitypolicies.gateway.envoyproxy.io; kubectl delete gateway public --wait=false")
	g.shell(scale + "2")
	g.await(`ecpctl get fleets -o json | jq -e '., (tostring | contains("default.public") | not)'`)
}
