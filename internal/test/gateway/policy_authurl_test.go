//go:build full

package gateway

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// urlAuthorizer responds with the status in X-Status, or 401, and repeats the check in its headers.
func urlAuthorizer(w http.ResponseWriter, r *http.Request) {
	for name, values := range r.Header {
		w.Header()["Saw-"+name] = values
	}
	w.Header().Set("X-Checked", r.Method+" "+r.Host+r.RequestURI)
	w.Header()["Set-Cookie"], w.Header()["Remote-User"] = []string{"a=1", "b=2"}, strings.Fields(r.Header.Get("X-Name"))
	if r.Header.Get("X-Status") == "none" {
		<-r.Context().Done()
		return
	}
	w.WriteHeader(must(strconv.Atoi(cmp.Or(r.Header.Get("X-Status"), "401"))))
}

// dropFirstAttempt closes the connection when it first sees a request that has X-Drop.
func dropFirstAttempt(next http.HandlerFunc) http.HandlerFunc {
	var ids sync.Map
	return func(w http.ResponseWriter, r *http.Request) {
		if _, retry := ids.LoadOrStore(r.Header.Get("X-Request-Id"), true); !retry && r.Header.Get("X-Drop") != "" {
			panic(http.ErrAbortHandler)
		}
		next(w, r)
	}
}

func withSettings(kind, name, settings, spec string) string {
	return routeWith(kind, name, fmt.Sprintf("metadata: {annotations: {ecp.internal/settings: %q}}\n%s", settings, spec))
}

func (policies) AuthURL() []scenario {
	const (
		spec = "extAuth: {http: {backendRefs: [{" + toBackend + "ecp.internal/settings}, {name: url-auth, port: 80}], " +
			"headersToBackend: [Remote-User]}}"
		url = `"url": "http://auth.test:81/a%2Fb?c=%REQ(x)%&d=']]"`
	)
	policy := func(name, settings string, edits ...string) string {
		return withSettings("SecurityPolicy", name, `{"extAuth": {`+settings+`}}`, strings.NewReplacer(edits...).Replace(spec))
	}
	setup := func(t *testing.T, f *fleet) { f.serve(t, "url-auth", dropFirstAttempt(urlAuthorizer)) }
	ok, cookies := headers{"X-Status: 200"}, headers{"Set-Cookie: a=1,b=2"}
	forged := headers{"Cookie: s=1"}
	for name := range strings.FieldsSeq("Remote-User Remote_User X-Forwarded-Uri X_Forwarded_Uri X-Forwarded-Method X-Forwarded-Host " +
		"X-Forwarded-Proto X-Forwarded-For X-Original-Url X-Original-Uri X-Original-Method X-Real-Ip X-Envoy-Ecp-Path X-Envoy-Ecp-Sign-In") {
		forged = append(forged, name+": /forged")
	}
	return []scenario{{
		name: "protocol", setup: setup,
		documents: httpGateway + `metadata: {annotations: {ecp.internal/allow: "underscores,escaped-slashes"}}` + policy("app", url) +
			policy("portal", url+`, "signIn": "https://login.test/?a=%20"`) + policy("local", url+`, "signIn": "/start"`) +
			policy("fixed", url+`, "signIn": "/start?rd=/"`) + policy("down", url, "url-auth", "empty") +
			policy("self", `"url": "http://self.test/verify", "signIn": "http://self.test/start"`, ", headersToBackend: [Remote-User]", "") +
			policy("token", url, "Remote-User", "Authorization, Cookie") +
			policy("slow", url, "{http:", "{timeout: 50ms, http:"),
		await: []call{{url: "http://app.test/", header: ok, want: "a"}},
		calls: []call{
			{url: "http://app.test/ping?x", method: "POST", body: 10, header: forged, from: "127.0.0.9", want: "401", gotHeader: headers{
				"X-Checked: GET auth.test:81/a%2Fb?c=%REQ(x)%&d=']]", "Saw-Cookie: s=1", "Saw-X-Forwarded-Uri: /ping?x",
				"Saw-X-Forwarded-Method: POST", "Saw-X-Forwarded-Host: app.test", "Saw-X-Forwarded-Proto: http",
				"Saw-X-Forwarded-For: 127.0.0.9", "Saw-X-Real-Ip: 127.0.0.9", "Saw-X-Original-Url: http://app.test/ping?x",
				"Saw-X-Original-Method: POST", "Saw-X-Original-Uri", "Saw-X_forwarded_uri", "Saw-Remote-User", "Saw-X-Envoy-Ecp-Path",
				"Saw-Content-Length", "Location",
			}},
			{
				url: "http://app.test/x", method: "POST", body: 3 << 20, header: headers{"X-Status: 202", "X-Name: ann", "Remote-User: root"},
				want: "a", saw: seen{Method: "POST", URI: "/x"}, sawHeader: headers{"Remote-User: ann", "X-Checked"}, gotHeader: cookies,
			},
			{url: "http://app.test/", header: append(forged, "X-Status: 204"), want: "a", sawHeader: headers{"Remote-User", "Remote_User"}},
			{url: "http://app.test/", method: "HEAD", header: ok, want: "a"},
			{url: "ws://app.test/", header: ok, want: "a"},
			{url: "ws://app.test/", want: "401"},
			{url: "http://portal.test/x?y=1&z", want: "302", gotHeader: append(cookies,
				"Location: https://login.test/?a=%20&rd=http%3A%2F%2Fportal.test%2Fx%3Fy%3D1%26z")},
			{url: "http://local.test/", want: "302", gotHeader: headers{"Location: /start?rd=http%3A%2F%2Flocal.test%2F"}},
			{url: "http://fixed.test/x", want: "302", gotHeader: headers{"Location: /start?rd=/"}},
			{url: "http://portal.test/", header: headers{"X-Status: 403"}, want: "403"},
			{url: "http://app.test/", header: headers{"X-Status: 503"}, want: "500"},
			{url: "http://app.test/public/..%2fadmin", header: ok, want: "400"},
			{url: "http://app.test/", host: "app.test:x", header: ok, want: "400"}, // a script error
			{url: "http://app.test/", host: "APP.test", want: "401", gotHeader: headers{"Saw-X-Forwarded-Host: app.test"}},
			{url: "http://app.test/", header: append(ok, "X-Name: ann bob"), want: "a", sawHeader: headers{"Remote-User: ann,bob"}},
			{url: "http://app.test/", header: append(ok, "Authorization: x"), want: "a", sawHeader: headers{"Authorization: x"}},
			{url: "http://token.test/", header: append(ok, "Authorization: x", "Cookie: s=1"), want: "a", sawHeader: headers{"Authorization", "Cookie"}},
			{url: "http://app.test/", method: "POST", body: 10, header: append(ok, "X-Drop: 1"), want: "a"},
			{url: "http://fixed.test/x", method: "POST", header: headers{"X-Drop: 1"}, want: "302", gotHeader: headers{
				"X-Checked: GET auth.test:81/a%2Fb?c=%REQ(x)%&d=']]", "Saw-X-Forwarded-Uri: /x", "Saw-X-Forwarded-Method: POST",
			}},
			{url: "http://local.test/start?rd=x", want: "401"},
			{url: "http://fixed.test/start?rd=/", want: "401"},
			{url: "http://self.test/start?rd=x", want: "401"},
			{url: "http://self.test/started", want: "302"},
			{url: "http://self.test/verify", header: ok, want: "a"},
			{url: "http://self.test/verify", header: append(ok, "X-Original-Url: http://self.test/"), want: "403"}, // its own check
			{url: "http://down.test/", want: "500"},
			{url: "grpc://down.test/a.B/C", want: "Unknown"},
			{url: "http://slow.test/", header: headers{"X-Status: none", "X-Envoy-Upstream-Rq-Timeout-Alt-Response: 1"}, want: "500"},
		},
		refused: []refusal{
			{policy("x", `"url": "/verify"`), "extAuth.url must be a URL"},
			{policy("x", url+`, "signIn": "https://$host/start"`), "nginx variables"},
			{policy("x", url, "{http:", "{failOpen: true, http:"), "cannot be combined"},
			{policy("x", url, "ecp.internal/settings", "other"), "backendRefs"},
		},
	}, {
		name: "unusable settings", kubernetes: true, setup: setup,
		documents: httpGateway + "\n--- Service a\nports: [{port: 80}]\n--- Service url-auth\nports: [{port: 80}]\n" +
			policy("valid", url) + policy("unknown", url+`, "later": true`) + routeWith("SecurityPolicy", "dropped", spec) +
			policy("unmarked", url, "{"+toBackend+"ecp.internal/settings}, ", "") + policy("alone", url, spec, "") +
			withSettings("BackendTrafficPolicy", "traffic", `{"extAuth": {`+url+`}}`, ""),
		await: []call{{url: "http://valid.test/", header: ok, want: "a"}},
		calls: []call{
			{url: "http://unknown.test/", header: ok, want: "500"},
			{url: "http://dropped.test/", header: ok, want: "500"},
			{url: "http://unmarked.test/", header: ok, want: "500"},
			{url: "http://alone.test/", header: ok, want: "500"},
			{url: "http://traffic.test/", header: ok, want: "500"},
		},
	}}
}
