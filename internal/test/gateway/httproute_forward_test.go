package gateway

import "testing"

func TestHTTPRouteForwarding(t *testing.T) { run(t, forwardingScenarios()) }

func forwardingScenarios() []scenario {
	return []scenario{{
		name: "weights",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- backendRefs: [{name: a, port: 80, weight: 800000}, {name: b, port: 80, weight: 200000}, {name: c, port: 80, weight: 0}]
- {matches: [{path: {value: /twice}}], backendRefs: [{name: a, port: 80}, {name: b, port: 80}, {name: a, port: 80, weight: 2}]}
- {matches: [{path: {value: /zero}}], backendRefs: [{name: a, port: 80, weight: 0}]}`,
		calls: []call{
			{url: "http://x.test/", shares: map[string]int{"a": 80, "b": 20}},
			{url: "http://x.test/twice", shares: map[string]int{"a": 75, "b": 25}},
			{url: "http://x.test/zero", want: "500"},
		},
	}, {
		name: "invalid backends", kubernetes: true,
		documents: httpGateway + services("a", "b", "empty") + `
--- HTTPRoute fallback
rules: [{to: b}]
--- HTTPRoute missing
rules: [{matches: [{path: {value: /missing}}], to: c}]
--- HTTPRoute port
rules: [{matches: [{path: {value: /port}}], backendRefs: [{name: a, port: 81}]}]
--- HTTPRoute kind
rules: [{matches: [{path: {value: /kind}}], backendRefs: [{group: example.test, kind: Bucket, name: a}]}]
--- HTTPRoute none
rules: [{matches: [{path: {value: /omitted}}]}, {matches: [{path: {value: /none}}], backendRefs: []}]
--- HTTPRoute empty
rules: [{matches: [{path: {value: /empty}}], to: empty}]
--- HTTPRoute share
rules:
- matches: [{path: {value: /share}}]
  backendRefs: [{name: a, port: 80}, {name: missing, port: 80, weight: 2}, {name: b, port: 80}]
--- HTTPRoute filter
rules:
- matches: [{path: {value: /filter}}]
  to: a
  filters: [{type: ExtensionRef, extensionRef: {group: example.test, kind: Login, name: staff}}]`,
		status: `
			HTTPRoute/missing#0 Accepted=True ResolvedRefs=False/BackendNotFound
			HTTPRoute/port#0 Accepted=True ResolvedRefs=False/BackendNotFound
			HTTPRoute/kind#0 Accepted=True ResolvedRefs=False/InvalidKind
			HTTPRoute/none#0 Accepted=True ResolvedRefs=True
			HTTPRoute/empty#0 Accepted=True ResolvedRefs=True
			HTTPRoute/filter#0 ResolvedRefs=False/InvalidKind`,
		calls: []call{
			{url: "http://x.test/missing", want: "500"},
			{url: "http://x.test/port", want: "500"},
			{url: "http://x.test/kind", want: "500"},
			{url: "http://x.test/omitted", want: "500"},
			{url: "http://x.test/none", want: "500"},
			{url: "http://x.test/empty", want: "503"},
			{url: "http://x.test/filter", want: "500"},
			{url: "http://x.test/share", shares: map[string]int{"a": 25, "b": 25, "500": 50}},
		},
	}, {
		name: "timeouts",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- {matches: [{path: {value: /request}}], timeouts: {request: 50ms}, to: a}
- {matches: [{path: {value: /backend}}], timeouts: {backendRequest: 50ms}, to: a}
- {matches: [{path: {value: /both}}], timeouts: {request: 1h, backendRequest: 50ms}, to: a}
- {matches: [{path: {value: /long}}], timeouts: {request: 1h30m, backendRequest: 10m}, to: a}
- {matches: [{path: {value: /off}}], timeouts: {request: 0s, backendRequest: 0s}, to: a}`,
		calls: []call{
			{url: "http://x.test/request", header: headers{"Test-Hang: 1"}, want: "504"},
			{url: "http://x.test/backend", header: headers{"Test-Hang: 1"}, want: "504"},
			{url: "http://x.test/both", header: headers{"Test-Hang: 1"}, want: "504"},
			{url: "http://x.test/long", header: headers{"Test-Delay: 100ms"}, want: "a"},
			{url: "http://x.test/off", header: headers{"Test-Delay: 100ms"}, want: "a"},
		},
	}, {
		name: "retries",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- {matches: [{path: {value: /codes}}], retry: {codes: [500, 429], attempts: 3, backoff: 2ms}, to: a}
- {matches: [{path: {value: /reset}}], retry: {}, to: a}
- {matches: [{path: {value: /down}}], retry: {codes: [500], attempts: 3}, to: half-down}
- {matches: [{path: {value: /slow}}], retry: {attempts: 100}, timeouts: {backendRequest: 200ms}, to: a}
- {matches: [{path: {value: /deadline}}], retry: {attempts: 100}, timeouts: {request: 50ms}, to: a}
- to: a`,
		calls: []call{
			{url: "http://x.test/codes", header: headers{"Test-Fail: 500 3"}, want: "a"},
			{url: "http://x.test/codes", header: headers{"Test-Fail: 429 1"}, method: "POST", body: 1000, want: "a"},
			{url: "http://x.test/codes", header: headers{"Test-Fail: 500 4"}, want: "500"},
			{url: "http://x.test/codes", header: headers{"Test-Fail: 503 1"}, want: "503"},
			{url: "http://x.test/reset", header: headers{"Test-Fail: 0 1"}, want: "a"},
			{url: "http://x.test/down", want: "a"},
			{url: "http://x.test/down", want: "a"},
			{url: "http://x.test/slow", header: headers{"Test-Hang: 1"}, want: "a"},
			{url: "http://x.test/deadline", header: headers{"Test-Hang: 1"}, want: "504"},
			// By default, a request that reached the backend is never sent twice.
			{url: "http://x.test/", header: headers{"Test-Fail: 503 1"}, want: "503"},
			{url: "http://x.test/", header: headers{"Test-Fail: 0 1"}, method: "POST", want: "503"},
		},
		then: func(t *testing.T, f *fleet) { f.configured(t, "dynamic_route_configs", `"base_interval": "0.002s"`) },
	}}
}
