package gateway

import (
	"fmt"
	"strings"
	"testing"
)

func TestRedirectLoopNotice(t *testing.T) {
	const gateway = `{kind: Gateway, metadata: {name: edge}, spec: {gatewayClassName: any, listeners: [
  {name: http, protocol: HTTP, port: 80}, {name: other, protocol: HTTP, port: 8080},
  {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: c}]}}]}}`
	redirect := func(match, target string) string {
		return fmt.Sprintf("{matches: [{%s}], filters: [{type: RequestRedirect, requestRedirect: {%s}}]}", match, target)
	}
	serve := func(match string) string {
		return ", {matches: [{" + match + "}], backendRefs: [{name: web, port: 80}]}"
	}
	const (
		docs    = "path: {value: /docs}"
		toIndex = "path: {type: ReplaceFullPath, replaceFullPath: /docs/index}"
		index   = "path: {type: Exact, value: /docs/index}"
	)
	for name, c := range map[string]struct{ listener, hostnames, rules, want string }{
		"no change":      {"http", "a.test", redirect("", "statusCode: 301"), "http://a.test/"},
		"any host":       {"other", "", redirect(docs, "statusCode: 301"), "http://*:8080/docs"},
		"own host":       {"other", "www.test, a.test", redirect("", "hostname: a.test"), "http://a.test:8080/"},
		"own scheme":     {"https", "a.test", redirect("", "scheme: https"), "https://a.test/"},
		"own port":       {"other", "a.test", redirect("", "scheme: http, port: 8080"), "http://a.test:8080/"},
		"own prefix":     {"http", "a.test", redirect(docs, "path: {type: ReplacePrefixMatch, replacePrefixMatch: /docs}"), "http://a.test/docs"},
		"a path below":   {"http", "a.test", redirect(docs, toIndex) + serve(""), "http://a.test/docs/index"},
		"served for PUT": {"http", "a.test", redirect(docs, toIndex) + serve(index+", method: PUT"), "http://a.test/docs/index"},

		"another scheme":    {"http", "a.test", redirect("", "scheme: https"), ""},
		"another port":      {"http", "a.test", redirect("", "port: 8080"), ""},
		"the default port":  {"other", "", redirect("", "port: 80"), ""},
		"the scheme's port": {"other", "a.test", redirect("", "scheme: http"), ""},
		"another host":      {"http", "", redirect("", "hostname: a.test"), ""},
		"another path":      {"http", "a.test", redirect("path: {type: Exact, value: /docs}", toIndex), ""},
		"another prefix":    {"http", "a.test", redirect(docs, "path: {type: ReplacePrefixMatch, replacePrefixMatch: /manual}"), ""},
		"another rule":      {"http", "a.test", redirect(docs, toIndex) + serve(index), ""},
		"served for GET":    {"http", "a.test", redirect(docs, toIndex) + serve(index+", method: GET"), ""},
		"an expression":     {"http", "a.test", redirect(docs, toIndex) + serve("path: {type: RegularExpression, value: '.*/index'}"), ""},
		"after a POST":      {"http", "a.test", redirect("method: POST", "statusCode: 303"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			route := fmt.Sprintf("\n---\n{kind: HTTPRoute, metadata: {name: r}, spec: {parentRefs: [{name: edge, sectionName: %s}], "+
				"hostnames: [%s], rules: [%s]}}", c.listener, c.hostnames, c.rules)
			var urls []string
			for _, p := range translate(t, writing(admit(t, gateway+route))).Problems {
				if p.Severity == Notice && p.Reason == "" { // about path checks
					continue
				}
				if p.Severity != Notice || p.Reason != ReasonRedirectLoop || p.Path != "spec.rules[0]" {
					t.Fatalf("unexpected problem: %+v", p)
				}
				urls = append(urls, strings.Fields(p.Detail)[3])
			}
			if got := strings.Join(urls, " "); got != c.want {
				t.Errorf("the loops are %q, want %q", got, c.want)
			}
		})
	}
}
