package explain

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/gateway/document"
)

func TestMapDescribesGeneratedRoutes(t *testing.T) {
	t.Parallel()
	const toApp = "backendRefs: [{name: web, port: 80}]"
	const strip = "filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}], "
	route := func(name, host string, rules ...string) string {
		return object("HTTPRoute", name, "", "parentRefs: [{name: g, sectionName: http}], hostnames: ["+host+"], rules: ["+strings.Join(rules, ", ")+"]")
	}
	pattern := func(expression string) string {
		return "{matches: [{path: {type: RegularExpression, value: '" + expression + "'}}], " + toApp + "}"
	}
	fleet := translate(t, document.NewValidator(),
		object("Gateway", "g", "", "gatewayClassName: c, listeners: [{name: http, protocol: HTTP, port: 80}, "+
			"{name: https, protocol: HTTPS, port: 443, hostname: shop.test, tls: {certificateRefs: [{name: cert}]}}]"),
		route("shop", "shop.test",
			"{matches: [{path: {value: /api}}], "+strip+toApp+"}",
			"{matches: [{path: {value: /a/long/blocked/path}}], filters: [{type: ExtensionRef, extensionRef: {group: a, kind: B, name: c}}]}",
			"{"+toApp+"}"),
		route("own", "own.test", pattern("/.*"), pattern("/api(?:;[!-.0-~]*)?(?:/[!-~]*)?")),
		route("down-ecp-maintenance", "down.test", pattern("/.*"), pattern(`/v1\.0(/.*)?`), pattern("/[a-z]+(/.*)?")))
	describe := func(query MapQuery) (lines []string) {
		query.Limit = 100
		query.Search = "tcp-80"
		m, err := Map(t.Context(), fleet, query)
		must(t, err)
		for _, r := range m.Listeners[0].Hosts[0].Routes {
			if r.Description == "" {
				lines = append(lines, r.Match)
				continue
			}
			lines = append(lines, r.Description)
			if isRegex := strings.HasPrefix(r.Match, "regex"); isRegex && r.Match != "regex "+quote(r.Expression) {
				t.Errorf("%s has the expression %q", r.Match, r.Expression)
			}
		}
		return lines
	}
	checkLines(t, describe(MapQuery{Host: "shop.test", Describe: true}),
		"Certificate challenges (ACME)", `Paths with a hidden ".."`,
		`segment prefix "/a/long/blocked/path"`, "Other spellings of /a/long/blocked/path",
		`segment prefix "/api"`, "Other spellings of /api",
		"Ambiguous spellings of /a/long/blocked/path", `prefix "/"`)
	checkLines(t, describe(MapQuery{Host: "own.test", Describe: true}), `regex "/api(?:;[!-.0-~]*)?(?:/[!-~]*)?"`, `regex "/.*"`)
	checkLines(t, describe(MapQuery{Host: "down.test", Describe: true}),
		`regex "/[a-z]+(/.*)?"`, "Public path /v1.0, during maintenance", "Every path, during maintenance")
	checkLines(t, describe(MapQuery{Host: "down.test"}), `regex "/[a-z]+(/.*)?"`, `regex "/v1\.0(/.*)?"`, `regex "/.*"`)
}
