//go:build full

package gateway

import (
	"context"
	"maps"
	"strings"
	"testing"

	authv3 "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	"google.golang.org/grpc"
)

// contextAuthorizer is a [grpcAuthorizer] that also requires context extensions.
type contextAuthorizer struct {
	grpcAuthorizer

	want map[string]string
}

func (a contextAuthorizer) Check(ctx context.Context, r *authv3.CheckRequest) (*authv3.CheckResponse, error) {
	if !maps.Equal(r.GetAttributes().GetContextExtensions(), a.want) {
		r = nil
	}
	return a.grpcAuthorizer.Check(ctx, r)
}

// EnvoyGateway has the less common forms that Envoy Gateway accepts.
func (policies) EnvoyGateway() []scenario {
	preflight := func(origin string, want ...string) call {
		return call{url: "http://cors.test/", method: "OPTIONS", want: "200", gotHeader: want, header: headers{
			"Origin: " + origin, "Access-Control-Request-Method: PUT", "Access-Control-Request-Headers: x-b",
		}}
	}
	endpoint := func(url string) refusal {
		return refusal{oidcRoute("x", strings.Replace(statedProvider, "https://id.test/auth", url, 1)+"}, "+oidcClient), "provider.authorizationEndpoint"}
	}
	withContext := func(name, items string) string {
		return routeWith("SecurityPolicy", name, "extAuth: {grpc: {backendRefs: [{name: auth, port: 80}]}, contextExtensions: ["+items+"]}")
	}
	const allow = "Access-Control-Allow-"
	ann := headers{"X-Token: ann"}
	return []scenario{{
		name: "wildcards and address families",
		documents: httpGateway + routeWith("SecurityPolicy", "cors",
			`cors: {allowOrigins: ["http://*", "https://*:443"], allowMethods: [GET, "*"], allowHeaders: ["*", X-A], allowCredentials: true}`) +
			routeWith(trafficKind, "both", `rateLimit: {local: {rules: [{limit: {requests: 1, unit: Hour},
  clientSelectors: [{sourceCIDR: {value: 0.0.0.0/0}}, {sourceCIDR: {value: "::/0"}}]}]}}`),
		warnings: []string{"limits nothing"},
		calls: []call{
			preflight("http://localhost:3000", allow+"Origin: http://localhost:3000", allow+"Methods: PUT", allow+"Headers: x-b"),
			preflight("http://[::1]:3000", allow+"Origin: http://[::1]:3000"),
			preflight("https://a.test", allow+"Origin: https://a.test"),
			preflight("https://a.test:8443", allow+"Origin"),
		},
		refused: []refusal{endpoint("https://my_id.test/"), endpoint("https://id.test:99999/"), endpoint("https://id.test:/")},
	}, {
		name: "ws and wss",
		documents: httpGateway + backendRoute("chat", "endpoints: [{ip: {address: 127.0.0.1, port: <port of a>}}]\n"+
			"appProtocols: [gateway.envoyproxy.io/ws, gateway.envoyproxy.io/wss]"),
		calls: []call{{url: "ws://chat.test/", want: "a"}},
	}, {
		name: "context extensions",
		setup: func(t *testing.T, f *fleet) {
			server := grpc.NewServer()
			authv3.RegisterAuthorizationServer(server, contextAuthorizer{want: map[string]string{"app": "\"]]%é\n\\1", "empty": ""}})
			f.serve(t, "auth", server)
		},
		documents: httpGateway + withContext("one", `{name: app, type: Value, value: "\"]]%é\n\\1"}, {name: empty, value: ""}`) +
			withContext("two", "{name: app, value: other}") + withContext("none", ""),
		await: []call{{url: "http://one.test/", header: ann, want: "a"}},
		calls: []call{
			{url: "http://one.test/", header: append(ann, "X-Large: "+strings.Repeat("x", 15000)), want: "a"},
			{url: "http://one.test/", want: "403"},
			{url: "http://two.test/", header: ann, want: "403"},
			{url: "http://none.test/", header: ann, want: "403"},
		},
		refused: []refusal{{withContext("x", "{name: a, type: ValueRef, valueRef: {kind: Secret, name: b, key: c}}"), "valueRef is not supported"}},
	}}
}
