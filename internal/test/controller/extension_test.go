//go:build full

package controller

import (
	"fmt"
	"testing"
)

// extension applies an EnvoyExtensionPolicy for one target, such as "kind: Gateway, name: edge".
func (s *scenario) extension(name, target, fields string) {
	s.Helper()
	s.apply("EnvoyExtensionPolicy/"+name, "spec: {targetRefs: [{group: gateway.networking.k8s.io, "+target+"}], "+fields+"}")
}

func (s *scenario) ignore(id, policy string) {
	s.Helper()
	s.patch(id, "", "metadata: {annotations: {ecp.internal/ignore: "+policy+"}}")
}

func (s *scenario) wantSkipped(count int) {
	s.Helper()
	s.await("the metric", fmt.Sprint(count), func() string { return fmt.Sprint(s.controller.metric(`skipped_extensions{fleet="` + s.fleet + `"}`)) })
}

// testExtensionPolicies begins with the fleet of a release that served routes without their extensions.
func testExtensionPolicies(t *testing.T) {
	const script = "lua: [{type: Inline, inline: 'function envoy_on_request(h) end'}]"
	s := newScenario(t, sharedNodes)
	s.bootstrap = nil // protected rules have longer regular expressions than smallRegexes allows
	s.extension("old", "kind: Gateway, name: edge", script)
	s.storeFleetBeforePolicies()
	s.startProxy("proxy")
	s.wantResponse("steady", "a")
	stop := s.traffic("steady", "a")

	// The ClusterRole of that release keeps working. Only the routes that were served stay open once the
	// controller can see the policy, also after an edit and a restart.
	s.route("unseen", to("b"))
	s.apply("ClusterRole/$NS", "rules: [{apiGroups: ['', coordination.k8s.io, gateway.networking.k8s.io, discovery.k8s.io, networking.k8s.io], "+
		"resources: ['*'], verbs: ['*']}, {apiGroups: [gateway.envoyproxy.io], resources: [securitypolicies, backends], verbs: ['*']}]")
	s.useServiceAccount()
	restricted := s.token
	s.start()
	s.wantResponse("unseen", "b")
	s.stop()
	s.route("fresh", to("b"))
	s.token = s.kube.Token
	s.start()
	s.wantSkipped(2)
	s.delete("HTTPRoute/unseen")
	s.wantResponse("fresh", "500")
	s.wantCondition("HTTPRoute/fresh", "ResolvedRefs=False UnsupportedPolicy", "EnvoyExtensionPolicy/"+s.name+"/old", "ecp.internal/ignore")
	s.wantCondition("HTTPRoute/fresh", "Accepted=True")
	s.wantSkipped(1)
	s.wantEvent("edge", "ServedWithoutPolicy", "HTTPRoute/"+s.name+"/steady")
	s.stop()

	// Without the permission, the controller cannot tell whether a closed route may open.
	s.route("steady", to("a")+", timeouts: {request: 1m}")
	s.token = restricted
	s.start()
	s.wantCondition("HTTPRoute/steady", "PartiallyInvalid=True MissingPermission", "envoyextensionpolicies")
	s.wantResponse("fresh", "500")
	s.stop()

	s.token = s.kube.Token
	s.start("--ingress-gateways", s.name+"/edge")
	s.ignore("HTTPRoute/fresh", "old")
	s.wantResponse("fresh", "b")
	s.wantSkipped(1)
	s.ignore("HTTPRoute/fresh", "null")
	s.wantResponse("fresh", "500")
	stop()

	s.certificate("$NS", "default")
	s.ingressGateway("All", "")
	s.ingress("app", "app", "a", "")
	s.wantResponse("app", "500")
	s.ignore("Gateway/edge", "old")
	s.wantResponse("app", "a")
	s.wantResponse("fresh", "b")
	s.wantSkipped(0)

	// A rule is closed although it redirects and has a SecurityPolicy, and the other rules stay open.
	s.policy("fresh", "authorization: {defaultAction: Allow}")
	s.extension("admin", "kind: HTTPRoute, name: fresh, sectionName: admin", script)
	s.route("fresh", to("b")+"}, {name: admin, matches: [{path: {value: /admin}}], filters: [{type: RequestRedirect, requestRedirect: {port: 81}}]")
	s.wantStatus("fresh/admin", "", "500")
	s.wantStatus("fresh", "", "200")
	s.extension("admin", "kind: HTTPRoute, name: fresh, sectionName: admin", "wasm: [{failOpen: true}]")
	s.wantStatus("fresh/admin", "", "302")

	// A new policy closes a route that is being served.
	s.apply("EnvoyExtensionPolicy/waf", "spec: {targetSelectors: [{kind: HTTPRoute, matchLabels: {waf: strict}}], extProc: [{}]}")
	s.patch("HTTPRoute/steady", "", "metadata: {labels: {waf: strict}}")
	s.wantResponse("steady", "500")
	s.delete("EnvoyExtensionPolicy/waf")
	s.wantResponse("steady", "a")
}
