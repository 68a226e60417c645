package gateway

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
)

func TestPathSpellings(t *testing.T) { run(t, pathScenarios()) }

const (
	deny = "{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: deny}}"
	mark = `{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-mark, value: "1"}]}}`
)

const passThroughGateway = httpGateway + `
metadata: {labels: {ecp.internal/pass-through: "true"}}
`

// gets returns GET requests for a host that must all have the same result.
func gets(host, want string, paths ...string) (calls []call) {
	for _, path := range paths {
		calls = append(calls, call{url: "http://" + host + path, want: want})
	}
	return calls
}

// unchanged returns GET requests whose paths must reach the backend a as they were sent.
func unchanged(host string, paths ...string) []call {
	calls := gets(host, "a", paths...)
	for i, path := range paths {
		calls[i].saw.URI = path
	}
	return calls
}

func pathScenarios() []scenario {
	longest := strings.Repeat("/:", 512)
	return []scenario{{
		name: "other spellings do not evade a filter",
		documents: httpGateway + denyFilter + `
--- HTTPRoute app
hostnames: [x.test]
rules:
- to: a
- {matches: [{path: {value: /admin/public}}], to: a}
- to: a
  filters: [` + deny + `]
  matches:
  - path: {value: /admin}
  - path: {value: /api/v1.0/keys}
  - path: {value: /caf%C3%a9}
  - path: {value: "/users/@me:all%2B"}
  - path: {type: Exact, value: /metrics}
  - path: {value: "` + longest + `"}
  - {path: {value: /orders}, method: DELETE}
- {matches: [{path: {value: /backend}}], backendRefs: [{name: b, port: 80, filters: [` + deny + `]}]}
- {matches: [{path: {value: /marked}}], to: b, filters: [` + mark + `]}
- {matches: [{path: {value: /closed}}]}
--- HTTPRoute plain
hostnames: [plain.test]
rules: [{to: a}, {matches: [{path: {value: /admin}}], to: b}]`,
		calls: slices.Concat(
			gets("x.test", "403", "/admin", "/admin;x/y", "/admin;", "/admin;a=1;b=2?c", "/admin%3B/../admin;x", "/api;x/v1.0;y/keys/1",
				"/caf%C3%A9", "/caf%c3%a9/menu", "/caf%c3%A9;x", "/users/%40me%3aall+", "/metrics;x", "/backend;x/y", longest+";x"),
			gets("x.test", "400", "/;x/admin"),
			gets("x.test", "500", "/closed;x"),
			unchanged("x.test", "/admin/public/a;x", "/admins;x", "/cart;jsessionid=1", "/;jsessionid=1", "/a;x/b;y", "/metrics;x/y",
				"/api;x/v1x0/keys", "/orders;x", "/a?b=/..;/"),
			unchanged("plain.test", "/admin;x/y", "/;x/admin"),
			[]call{
				{url: "http://x.test/orders;x", method: "DELETE", want: "403"},
				{url: "http://x.test/marked;x/y", want: "b", saw: seen{URI: "/marked;x/y"}, sawHeader: headers{"X-Mark: 1"}},
			},
		),
		then: func(t *testing.T, f *fleet) {
			// Recent versions of Envoy resolve dot segments with parameters, and older ones reach the 400.
			for _, path := range []string{
				"/public/..;/admin", "/admin/public/%2e%2E;x/y", "/.;/admin", "/admin;\xff/\xfe", "/admin;é/\x7f", `/admin;x\y`, "/admin;\t/ y",
			} {
				if status := f.rawStatus(t, path); status != http.StatusBadRequest && status != http.StatusForbidden {
					t.Errorf("%q got the status %d", path, status)
				}
			}
		},
	}, {
		name: "other spellings are rewritten and redirected",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- to: b
- {matches: [{path: {value: /old}}], to: a, filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}]}
- {matches: [{path: {value: /strip}}], to: a, filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]}
- matches: [{path: {value: /moved}}]
  filters: [{type: RequestRedirect, requestRedirect: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}]`,
		calls: []call{
			rewrite("/old;x/y;z?q", "/new/y;z?q"), rewrite("/old;x", "/new"), rewrite("/strip;x/y", "/y"), rewrite("/strip;x", "/"),
			redirect("http://x.test/moved;x/y?q", "302", "http://x.test/new/y?q"),
		},
	}, {
		name: "parameters beside regular expressions and raw filters",
		documents: httpGateway + denyFilter + `
--- HTTPRoute closed
hostnames: [closed.test]
rules: [{to: a}, {matches: [{path: {type: RegularExpression, value: "/admin/.*"}}], to: a, filters: [` + deny + `]}]
--- HTTPRoute open
hostnames: [open.test]
rules: [{to: a, filters: [` + deny + `]}, {matches: [{path: {type: RegularExpression, value: '.*\.css'}}], to: a}]
--- HTTPRoute aware
hostnames: [aware.test]
rules: [{to: a}, {matches: [{path: {type: RegularExpression, value: "/admin([;/].*)?"}}], to: a, filters: [` + deny + `]}]`,
		calls: slices.Concat(
			gets("closed.test", "400", "/admin;x/y"), gets("open.test", "400", "/admin;.css"), unchanged("open.test", "/a.css?b;c"),
			gets("aware.test", "403", "/admin;x/y"), unchanged("aware.test", "/cart;jsessionid=1"),
		),
	}, {
		name: "pass-through",
		documents: denyFilter + `
--- Gateway edge
metadata: {labels: {ecp.internal/pass-through: "true"}}
listeners: [{name: http, port: 80, protocol: HTTP}]
--- Gateway allowing
metadata: {labels: {ecp.internal/pass-through: "true"}, annotations: {ecp.internal/allow: "escaped-slashes,underscores"}}
listeners: [{name: http, port: 81, protocol: HTTP}]
--- HTTPRoute login
parentRefs: [{name: edge}, {name: allowing}]
hostnames: [login.test, "*.wild.test"]
rules: [{to: a}, {matches: [{path: {value: /admin}}], to: a, filters: [` + deny + `]}]
--- HTTPRoute below-wildcard
hostnames: [x.wild.test]
rules: [{matches: [{path: {value: /x}}], to: a}]
--- HTTPRoute exception
hostnames: [exception.test]
rules: [{to: a, filters: [` + deny + `]}, {matches: [{path: {value: /public}}], to: a}]
--- HTTPRoute marked
hostnames: [marked.test]
rules: [{to: a}, {matches: [{path: {value: /admin}}], to: a, filters: [` + mark + `]}]
--- HTTPRoute rewritten
hostnames: [rewritten.test]
rules:
- to: a
- {matches: [{path: {value: /old}}], to: b, filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /new}}}]}
- {matches: [{path: {value: /moved}}], filters: [{type: RequestRedirect, requestRedirect: {hostname: y.test}}]}
--- HTTPRoute uniform
hostnames: [uniform.test]
rules: [{to: a, filters: [` + mark + `]}, {matches: [{path: {value: /admin}}], to: b, filters: [` + mark + `]}]
--- HTTPRoute split
hostnames: [split.test]
rules: [{to: a, filters: [` + mark + `]}, {matches: [{path: {value: /api}}], to: b}]`,
		calls: slices.Concat(
			gets("login.test", "400", "//admin", "/%2Fadmin", "/admin%2fx", "/x/..%5Cadmin", "/x%2F..%2Fadmin", "/.%2Fadmin", "//host/admin"),
			unchanged("login.test", "/job/feature%2Fx", "/static//a.js", "/cart;jsessionid=1", "//admins", "/x%2Fadmin", "/v1..%2Fv2"),
			gets("login.test", "403", "/admin;a", "/admin/a%2Fb"), unchanged("exception.test", "/public/a%2Fb//c;d"),
			unchanged("marked.test", "/admin/a%2Fb", "/a%2Fb"), unchanged("rewritten.test", "//old", "/a%2Fb"),
			gets("rewritten.test", "400", "//moved"),
			gets("login.test", "403", "/x/../admin"), unchanged("login.test", "/a?next=https://x.test/%2F"),
			gets("x.wild.test", "400", "//admin"), gets("exception.test", "400", "/public/..%2Fadmin"), gets("marked.test", "400", "//admin"),
			unchanged("uniform.test", "//a/%2F"), unchanged("split.test", "//a/%2F"),
			unchanged("login.test:81", "/a%2Fb"), gets("login.test:81", "400", "//admin"),
			[]call{{url: "http://login.test:81/", header: headers{"X_Forwarded_Proto: a"}, want: "a", sawHeader: headers{"X_Forwarded_Proto: a"}}},
		),
	}, {
		name: "regular expressions on a pass-through Gateway",
		documents: passThroughGateway + denyFilter + `
--- HTTPRoute prefix
hostnames: [prefix.test]
rules: [{to: a}, {matches: [{path: {type: RegularExpression, value: "/admin(/.*)?"}}], to: a, filters: [` + deny + `]}]
--- HTTPRoute class
hostnames: [class.test]
rules: [{to: a}, {matches: [{path: {type: RegularExpression, value: "/users/[^/]+/keys"}}], to: a, filters: [` + deny + `]}]
--- HTTPRoute open
hostnames: [open.test]
rules:
- {to: a, filters: [` + deny + `]}
- {matches: [{path: {type: RegularExpression, value: "/avatars/[^/]+"}}], to: a}
- {matches: [{path: {value: /pub}}], to: a, filters: [` + mark + `]}`,
		calls: slices.Concat(
			gets("prefix.test", "400", "//admin", "/admin;a", "/admin%2Fa"), unchanged("prefix.test", "/job/a%2Fb", "/cart;a", "/admins//a", "/ADMIN"),
			gets("class.test", "400", "/users/1%2Fkeys", "/users/1/keys;a", "//users/1/keys"), unchanged("class.test", "/job/a%2Fb;c", "/users/1?a=//"),
			gets("open.test", "400", "/avatars/1%2Fkeys", "/pub;a"), gets("open.test", "403", "/job/a%2Fb"), unchanged("open.test", "/avatars/1", "/pub/a;b"),
		),
		then: func(t *testing.T, f *fleet) {
			for pattern, notices := range map[string]int{"/admin/.*": 0, "/admin/[0-9]+": 1} {
				changed := must(api.Change(t.Context(), f.name, f.update(`--- HTTPRoute new
hostnames: [new.test]
rules: [{to: a}, {matches: [{path: {type: RegularExpression, value: "`+pattern+`"}}], to: a, filters: [`+deny+`]}]`), client.ChangeOptions{DryRun: true}))
				if got := strings.Count(fmt.Sprint(changed.Notices), "paths that start with /admin/ may get 400"); got != notices {
					t.Errorf("%s has the notices %v", pattern, changed.Notices)
				}
			}
		},
	}, {
		name: "a rewrite creates no dot segment",
		documents: passThroughGateway + `
--- HTTPRouteFilter public
urlRewrite: {path: {type: ReplaceRegexMatch, replaceRegexMatch: {pattern: "^/pub", substitution: /public/}}}
--- HTTPRoute app
rules: [{to: a, filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: public}}]}]`,
		calls: append(gets("x.test", "400", "/pub../admin", "/pub..", "/pub..?a", "/pub%2e%2E/admin", "/pub..%2Fadmin", "/pub..;/admin", "/pub./a"),
			rewrite("/pub..a/v1..v2", "/public/..a/v1..v2"), rewrite("/pub.well-known?a=/pub../", "/public/.well-known?a=/pub../")),
	}}
}

// rawStatus returns the status for a path that net/http would refuse or escape.
func (f *fleet) rawStatus(t *testing.T, path string) int {
	t.Helper()
	conn := f.connect(t, "tcp", 80)
	must(fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: x.test\r\n\r\n", path))
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode
}

func TestExposePassesRequestsAsSent(t *testing.T) {
	f := startEdgeProxy(t, "exposed-"+strings.ToLower(rand.Text()), "")
	for _, host := range []string{"x.test", "y.test"} {
		output(t, filepath.Join(bin, "ecpctl"), "--server", cluster.URLs()[0], "expose", host, backends["a"].address,
			"--fleet", f.name, "--no-tls", "--bind", f.ip, "--http-port", strconv.Itoa(80+portOffset), "--wait")
	}
	f.eventually(t, gets("y.test", "a", "/")...)
	f.check(t, unchanged("x.test", "/img/https://cdn.test/a.png", "//a", "/a%5Cb")...)
	f.check(t, rewrite("/a/../b/./c", "/b/c"))
	forged := headers{
		"X_Forwarded_For", "X-Forwarded_Proto", "X_Forwarded-Host", "X_Forwarded_Port", "X_Forwarded_Prefix", "X_Real_IP", "X-Real_IP",
		"X_Real-IP", "X-Forwarded-Client_Cert", "X_Envoy_External_Address",
	}
	sent := headers{"X-Amz-Meta-Uploaded_by: ann", "X-Forwarded-Host: forged"}
	for _, name := range forged {
		sent = append(sent, name+": forged")
	}
	for _, http2 := range []bool{false, true} {
		f.check(t, call{
			url: "http://x.test/api/queues/%2F/jobs", method: "DELETE", header: sent, http2: http2, want: "a",
			saw: seen{URI: "/api/queues/%2F/jobs"}, sawHeader: append(headers{sent[0], "X-Forwarded-Host: x.test"}, forged...),
		})
	}

	f.change(t, f.update(denyFilter+`
--- HTTPRoute login
parentRefs: [{kind: ListenerSet, name: x.test}]
rules: [{matches: [{path: {value: /admin}}], to: a, filters: [`+deny+`]}]`))
	f.eventually(t, gets("x.test", "403", "/admin")...)
	f.check(t, gets("x.test", "400", "//admin", "/%2Fadmin", "/x/..%2fadmin")...)
	f.check(t, unchanged("x.test", "/job/feature%2Fx", "/static//a.js", "/cart;jsessionid=1")...)
	f.check(t, unchanged("y.test", "//admin", "/%2Fadmin")...)
}
