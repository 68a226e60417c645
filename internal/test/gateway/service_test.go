package gateway

import "testing"

func TestService(t *testing.T) { run(t, serviceScenarios()) }

func serviceScenarios() []scenario {
	return []scenario{{
		name: "endpoints and addresses",
		documents: httpGateway + `
--- Service ports
metadata: {annotations: {ecp.internal/endpoints: "80=a,9090=team/a"}}
--- Service static
metadata: {annotations: {ecp.internal/addresses: "127.0.0.1:<port of a>,127.0.0.1:<port of b>"}}
--- Service dns
metadata: {annotations: {ecp.internal/addresses: "localhost:<port of c>"}}
--- Service external
type: ExternalName
externalName: localhost
--- Service c
clusterIP: None
selector: {app: c}
ports: [{port: 8080, targetPort: 3000}]
--- HTTPRoute app
rules:
- {matches: [{path: {value: /80}}], to: ports}
- {matches: [{path: {value: /9090}}], backendRefs: [{name: ports, port: 9090}]}
- {matches: [{path: {value: /static}}], to: static}
- {matches: [{path: {value: /dns}}], to: dns}
- {matches: [{path: {value: /external}}], backendRefs: [{name: external, port: <port of b>}]}
- {matches: [{path: {value: /headless}}], backendRefs: [{name: c, port: 8080}]}`,
		calls: []call{
			{url: "http://x.test/80", want: "a"},
			{url: "http://x.test/9090", want: "b"},
			{url: "http://x.test/static", shares: map[string]int{"a": 50, "b": 50}},
			{url: "http://x.test/dns", want: "c"},
			{url: "http://x.test/external", want: "b"},
			{url: "http://x.test/headless", want: "c"},
		},
	}, {
		name: "appProtocol",
		documents: httpGateway + `
--- Service app
metadata: {annotations: {ecp.internal/endpoints: "1=a,2=a,3=a,4=a"}}
ports:
- {name: plain, port: 1, appProtocol: http}
- {name: h2c, port: 2, appProtocol: kubernetes.io/h2c}
- {name: ws, port: 3, appProtocol: kubernetes.io/ws}
- {name: grpc, port: 4, appProtocol: grpc}
--- HTTPRoute app
rules:
- {matches: [{path: {value: /plain}}], backendRefs: [{name: app, port: 1}]}
- {matches: [{path: {value: /h2c}}], backendRefs: [{name: app, port: 2}]}
- {matches: [{path: {value: /ws}}], backendRefs: [{name: app, port: 3}]}
- {matches: [{path: {value: /shop.Cart}}], backendRefs: [{name: app, port: 4}]}`,
		calls: []call{
			{url: "http://x.test/plain", http2: true, want: "a", saw: seen{Proto: "HTTP/1.1"}},
			{url: "http://x.test/h2c", want: "a", saw: seen{Proto: "HTTP/2.0"}},
			{url: "http://x.test/h2c", http2: true, want: "a", saw: seen{Proto: "HTTP/2.0"}},
			{url: "ws://x.test/ws", want: "a"},
			{url: "grpc://x.test/shop.Cart/Add", want: "a"},
		},
	}}
}
