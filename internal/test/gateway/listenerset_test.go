package gateway

import "testing"

func TestListenerSet(t *testing.T) { run(t, listenerSetScenarios()) }

func listenerSetScenarios() []scenario {
	return []scenario{{
		name: "routes attach to their own parent", kubernetes: true,
		documents: services("a", "b", "c", "team/a") + `
--- Gateway edge
allowedListeners: {namespaces: {from: All}}
listeners: [{name: main, port: 80, protocol: HTTP, hostname: gateway.test}]
--- ListenerSet more
parentRef: {group: gateway.networking.k8s.io, kind: Gateway, name: edge}
listeners:
- {name: main, port: 80, protocol: HTTP, hostname: one.test}
- {name: extra, port: 80, protocol: HTTP, hostname: two.test}
- name: secure
  port: 443
  protocol: HTTPS
  hostname: shop.test
  tls: {mode: Terminate, certificateRefs: [{group: "", kind: Secret, name: site}]}
--- ListenerSet team/own
parentRef: {name: edge, namespace: default}
listeners:
- {name: main, port: 80, protocol: HTTP, hostname: team.test}
- {name: secure, port: 443, protocol: HTTPS, hostname: team.test, tls: {certificateRefs: [{name: site}]}}
--- HTTPRoute gateway
rules: [{matches: [{path: {value: /gateway}}], to: a}]
--- HTTPRoute set
parentRefs: [{kind: ListenerSet, name: more}]
rules: [{matches: [{path: {value: /set}}], to: b}]
--- HTTPRoute section
parentRefs: [{name: edge, sectionName: extra}, {kind: ListenerSet, name: more, sectionName: extra}]
rules: [{matches: [{path: {value: /section}}], to: c}]
--- HTTPRoute team/app
parentRefs: [{kind: ListenerSet, name: own}]
rules: [{matches: [{path: {value: /app}}], to: a}]
--- HTTPRoute outsider
parentRefs: [{kind: ListenerSet, name: own, namespace: team}]
rules: [{to: a}]`,
		status: `
			Gateway/edge listenerSets=2
			Gateway/edge#main routes=1
			ListenerSet/more Accepted=True/Accepted Programmed=True/Programmed
			ListenerSet/more#main Accepted=True Programmed=True ResolvedRefs=True routes=1 kinds=GRPCRoute,HTTPRoute
			ListenerSet/more#extra routes=2
			ListenerSet/team/own#main routes=1
			HTTPRoute/set parents=1
			HTTPRoute/section#0 Accepted=False/NoMatchingParent
			HTTPRoute/section#1 Accepted=True
			HTTPRoute/outsider#0 Accepted=False/NotAllowedByListeners`,
		calls: []call{
			{url: "http://gateway.test/gateway", want: "a"},
			{url: "http://gateway.test/set", want: "404"},
			{url: "http://gateway.test/section", want: "404"},
			{url: "http://one.test/set", want: "b"},
			{url: "http://one.test/gateway", want: "404"},
			{url: "http://one.test/section", want: "404"},
			{url: "http://two.test/section", want: "c"},
			{url: "https://shop.test/set", want: "b", serverCert: "site"},
			{url: "http://team.test/app", want: "b"},
			{url: "http://team.test/", want: "404"},
			{url: "https://team.test/app", want: "b", serverCert: "second"},
		},
	}, {
		name: "allowedListeners", kubernetes: true,
		documents: services("a") + `
--- Namespace team
metadata: {labels: {tier: web}}
--- Gateway unset
listeners: [{name: main, port: 80, protocol: HTTP, hostname: gateway.test}]
--- Gateway none
allowedListeners: {namespaces: {from: None}}
listeners: [{name: main, port: 81, protocol: HTTP}]
--- Gateway same
allowedListeners: {namespaces: {from: Same}}
listeners: [{name: main, port: 82, protocol: HTTP}]
--- Gateway selector
allowedListeners: {namespaces: {from: Selector, selector: {matchLabels: {tier: web}}}}
listeners: [{name: main, port: 83, protocol: HTTP}]
--- ListenerSet unset
parentRef: {name: unset}
listeners: [{name: main, port: 80, protocol: HTTP, hostname: set.test}]
--- ListenerSet none
parentRef: {name: none}
listeners: [{name: main, port: 91, protocol: HTTP}]
--- ListenerSet team/same
parentRef: {name: same, namespace: default}
listeners: [{name: main, port: 92, protocol: HTTP}]
--- ListenerSet selector
parentRef: {name: selector}
listeners: [{name: main, port: 93, protocol: HTTP}]
--- ListenerSet team/selector
parentRef: {name: selector, namespace: default}
listeners:
- name: main
  port: 94
  protocol: HTTP
  allowedRoutes:
    kinds: [{group: gateway.networking.k8s.io, kind: HTTPRoute}]
    namespaces:
      from: Selector
      selector:
        matchLabels: {kubernetes.io/metadata.name: default}
        matchExpressions: [{key: tier, operator: NotIn, values: [web]}]
- {name: kinds, port: 95, protocol: TLS, tls: {mode: Passthrough}, allowedRoutes: {kinds: [{kind: HTTPRoute}]}}
--- HTTPRoute app
parentRefs: [{kind: ListenerSet, name: unset}, {kind: ListenerSet, name: selector, namespace: team}]
rules: [{to: a}]`,
		status: `
			Gateway/unset Accepted=True listenerSets=0
			Gateway/selector listenerSets=1
			ListenerSet/unset Accepted=False/NotAllowed Programmed=False/NotAllowed
			ListenerSet/none Accepted=False/NotAllowed Programmed=False/NotAllowed
			ListenerSet/team/same Accepted=False/NotAllowed
			ListenerSet/selector Accepted=False/NotAllowed
			ListenerSet/team/selector Accepted=True
			ListenerSet/team/selector#kinds ResolvedRefs=False/InvalidRouteKinds kinds=
			HTTPRoute/app#0 !Accepted=True`,
		calls: []call{
			{url: "http://set.test/", want: "404"},
			{url: "http://set.test:91/", want: "refused"},
			{url: "http://set.test:93/", want: "refused"},
			{url: "http://set.test:94/", want: "a"},
		},
	}, {
		name: "the Gateway wins conflicts, then the oldest set, then the first by name", kubernetes: true,
		documents: services("a", "b", "c") + `
--- Gateway edge
allowedListeners: {namespaces: {from: Same}}
listeners: [{name: main, port: 80, protocol: HTTP, hostname: gateway.test}]
--- ListenerSet z-old
metadata: {creationTimestamp: "2024-01-01T00:00:00Z"}
parentRef: {name: edge}
listeners:
- {name: taken, port: 80, protocol: HTTP, hostname: gateway.test}
- {name: tcp, port: 80, protocol: TCP}
- {name: age, port: 80, protocol: HTTP, hostname: age.test}
--- ListenerSet m-new
metadata: {creationTimestamp: "2025-01-01T00:00:00Z"}
parentRef: {name: edge}
listeners:
- {name: age, port: 80, protocol: HTTP, hostname: age.test}
- {name: name, port: 80, protocol: HTTP, hostname: name.test}
--- ListenerSet n-new
metadata: {creationTimestamp: "2025-01-01T00:00:00Z"}
parentRef: {name: edge}
listeners: [{name: name, port: 80, protocol: HTTP, hostname: name.test}]
--- HTTPRoute z
parentRefs: [{kind: ListenerSet, name: z-old}]
rules: [{to: a}]
--- HTTPRoute m
parentRefs: [{kind: ListenerSet, name: m-new}]
rules: [{to: b}]
--- HTTPRoute a
parentRefs: [{kind: ListenerSet, name: n-new}]
rules: [{to: c}]`,
		status: `
			Gateway/edge Accepted=True/Accepted listenerSets=2
			Gateway/edge#main Accepted=True Programmed=True ResolvedRefs=True
			ListenerSet/z-old Accepted=True Programmed=True/Programmed
			ListenerSet/z-old#taken Accepted=False/HostnameConflict Programmed=False/HostnameConflict Conflicted=True/HostnameConflict
			ListenerSet/z-old#tcp Accepted=False/ProtocolConflict Programmed=False/ProtocolConflict Conflicted=True/ProtocolConflict
			ListenerSet/z-old#age Accepted=True Programmed=True
			ListenerSet/m-new#age Conflicted=True/HostnameConflict
			ListenerSet/m-new#name Accepted=True
			ListenerSet/n-new Accepted=False/ListenersNotValid Programmed=False/ListenersNotValid
			ListenerSet/n-new#name Conflicted=True/HostnameConflict`,
		calls: []call{
			{url: "http://gateway.test/", want: "404"},
			{url: "http://age.test/", want: "a"},
			{url: "http://name.test/", want: "b"},
		},
	}}
}
