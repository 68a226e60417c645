//go:build full

package gateway

import (
	"context"
	"net/http"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	authv3 "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// httpAuthorizer decides by the header X-Token, and shows the path that it was asked about.
func httpAuthorizer(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Checked", r.Host+r.RequestURI)
	switch r.Header.Get("X-Token") {
	case "ann":
		w.Header().Set("Remote-User", "ann")
	case "anonymous":
	case "slow":
		<-r.Context().Done()
	default:
		w.Header().Set("Set-Cookie", "state=1")
		http.Redirect(w, r, "https://login.test/", http.StatusFound)
	}
}

type grpcAuthorizer struct {
	authv3.UnimplementedAuthorizationServer
}

func (grpcAuthorizer) Check(_ context.Context, r *authv3.CheckRequest) (*authv3.CheckResponse, error) {
	if r.GetAttributes().GetRequest().GetHttp().GetHeaders()["x-token"] != "ann" {
		return &authv3.CheckResponse{Status: status.New(codes.PermissionDenied, "").Proto()}, nil
	}
	user := &corev3.HeaderValueOption{Header: &corev3.HeaderValue{Key: "remote-user", Value: "ann"}}
	return &authv3.CheckResponse{Status: status.New(codes.OK, "").Proto(), HttpResponse: &authv3.CheckResponse_OkResponse{
		OkResponse: &authv3.OkHttpResponse{Headers: []*corev3.HeaderValueOption{user}},
	}}, nil
}

func (policies) ExtAuth() []scenario {
	const server, down = "backendRefs: [{name: auth, port: 80}]", "backendRefs: [{name: empty, port: 80}]"
	policy := func(name, spec string) string { return routeWith("SecurityPolicy", name, "extAuth: {"+spec+"}") }
	ann := headers{"X-Token: ann"}
	forged := headers{"Remote-User: root", "Remote_User: root", "X-Auth-Groups: ops", "X-Auth_Groups: ops", "Cookie: a=b"}
	return []scenario{{
		name: "HTTP and gRPC",
		setup: func(t *testing.T, f *fleet) {
			f.serve(t, "auth", http.HandlerFunc(httpAuthorizer))
			authorizer := grpc.NewServer()
			authv3.RegisterAuthorizationServer(authorizer, grpcAuthorizer{})
			f.serve(t, "grpc-auth", authorizer)
		},
		documents: httpGateway + `metadata: {annotations: {ecp.internal/allow: "underscores,escaped-slashes"}}
--- Backend grpc-auth
endpoints: [{ip: {address: 127.0.0.1, port: <port of grpc-auth>}}]
` + policy("http", "headersToExtAuth: [X-Token], http: {"+server+", path: /check, headersToBackend: [Remote-User, X-Auth-Groups, Cookie]}") +
			policy("unlisted", "http: {"+server+", headersToBackend: [X-*]}") +
			policy("slow", "headersToExtAuth: [X-Token], timeout: 50ms, http: {"+server+", path: /check}") +
			policy("down", "headersToExtAuth: [Content-Type], http: {"+down+", path: /check}") +
			policy("open", "failOpen: true, http: {"+down+", path: /check, headersToBackend: [Remote-User]}") +
			policy("grpc", "grpc: {backendRefs: [{"+toBackend+"grpc-auth}]}"),
		warnings: []string{"headersToBackend[0]", "without a path prefix"},
		await: []call{
			{url: "http://http.test/", header: ann, want: "a"},
			{url: "http://grpc.test/", header: ann, want: "a", sawHeader: headers{"Remote-User: ann"}},
		},
		calls: []call{
			{url: "http://http.test/x?y", want: "302", gotHeader: headers{
				"Location: https://login.test/", "Set-Cookie: state=1", "X-Checked: http.test/check/x?y",
			}},
			{url: "http://http.test/", header: append(forged, "X-Token: ann"), want: "a", sawHeader: headers{"Remote-User: ann", "X-Checked"}},
			{url: "http://http.test/", header: append(forged, "X-Token: anonymous"), want: "a", sawHeader: headers{
				"Remote-User", "Remote_User", "X-Auth-Groups", "X-Auth_Groups", "Cookie: a=b",
			}},
			{url: "http://http.test/admin/x/..%2f..%2f..%2fhealthz", header: ann, want: "400"},
			{url: "http://http.test/%2e%2E%5Chealthz", header: ann, want: "400"},
			{url: "http://http.test/%2f..;/healthz", header: ann, want: "400"},
			{url: "http://http.test/%252e%252e/healthz", header: ann, want: "400"},
			{url: "http://http.test/%2F..?x", header: ann, want: "400"},
			{url: "http://http.test/a%2Fb/1..2/...?x=/../", header: ann, want: "a"},
			{url: "http://down.test/", method: "POST", header: headers{"Content-Type: application/grpc"}, want: "200", gotHeader: headers{"Grpc-Status: 7"}},
			{url: "ws://down.test/", want: "403"},
			{url: "ws://http.test/", header: ann, want: "a"},
			{url: "http://unlisted.test/", header: ann, want: "302"},
			{url: "http://slow.test/", header: headers{"X-Token: slow"}, want: "403"},
			{url: "http://down.test/", want: "403"},
			{url: "http://open.test/", header: forged, want: "a", sawHeader: headers{"Remote-User"}},
			{url: "http://grpc.test/", want: "403"},
		},
		refused: []refusal{
			{policy("x", "http: {backendRefs: [{name: auth}]}"), "extAuth.http.backendRefs[0]"},
			{policy("x", "grpc: {backendRefs: [{name: a, namespace: team, port: 80}]}"), "RefNotPermitted"},
			{policy("x", "timeout: 0s, http: {"+server+"}"), "extAuth.timeout"},
		},
	}}
}
