//go:build full

package gateway

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// area is a rule of a host, and the part of the application behind it.
type area struct {
	prefix    string
	protected bool
}

// randomAreas returns the areas of a host, with the longest prefix first and "" last.
func randomAreas(r *rand.Rand) (areas []area) {
	for _, prefix := range []string{"/tasks/keys/x", "/admin/keys", "/tasks/keys", "/admin/x", "/admin", "/tasks", "/@me"} {
		if r.IntN(3) == 0 {
			areas = append(areas, area{prefix, r.IntN(3) > 0})
		}
	}
	return append(areas, area{"", r.IntN(4) == 0})
}

func areaOf(areas []area, path string) area {
	return areas[slices.IndexFunc(areas, func(a area) bool { return strings.HasPrefix(path+"/", a.prefix+"/") })]
}

// The parts of a path that Tomcat and PHP's parse_url drop.
var (
	pathParameters = regexp.MustCompile(`;[^/]*`)
	leadingHost    = regexp.MustCompile(`^//[^/]+/`)
)

// backendReadings returns the paths that nginx, Tomcat and three kinds of PHP application serve for a path.
func backendReadings(sent string) []string {
	decode := func(p string) string { return must(url.PathUnescape(p)) }
	parseURL := func(p string) string { return leadingHost.ReplaceAllString(p, "/") }
	return []string{
		path.Clean(decode(sent)),
		path.Clean(decode(pathParameters.ReplaceAllString(sent, ""))),
		decode(sent), decode(parseURL(sent)), parseURL(decode(sent)),
	}
}

func randomSpelling(r *rand.Rand) string {
	sent := ""
	for i := range 1 + r.IntN(4) {
		separator := pick(r, "/", "/", "/", "/", "//", "%2F", "%2f", ";a/", "/;a/", "/.%2F", "/x%2F..%2F", "/x/..;/", "/%2F")
		if i == 0 && separator[0] != '/' {
			separator = "/"
		}
		sent += separator + pick(r, "admin", "admin", "tasks", "tasks", "keys", "keys", "x", "job", "@me", "%40me", "%61dmin", "admins")
	}
	return sent + pick(r, "", "", "", "/", ";jsessionid=1", "%2F", "//")
}

// areaDocuments returns a route for the areas with a policy that refuses everybody, or the same as Ingresses.
func areaDocuments(r *rand.Rand, name string, areas []area) (route string, ingresses []object) {
	route = fmt.Sprintf("\n--- HTTPRoute %s\nhostnames: [%[1]s.test]\nrules:", name)
	var targets []string
	for i, a := range areas {
		prefix, annotations := "/"+strings.TrimPrefix(a.prefix, "/"), ""
		// A filter makes a rule match other spellings too.
		filters := pick(r, "", `{type: ResponseHeaderModifier, responseHeaderModifier: {remove: [x-other]}}`)
		route += fmt.Sprintf("\n- {name: r%d, matches: [{path: {value: %q}}], filters: [%s], to: a}", i, prefix, filters)
		if a.protected {
			targets = append(targets, fmt.Sprintf("{group: gateway.networking.k8s.io, kind: HTTPRoute, name: %s, sectionName: r%d}", name, i))
			annotations = "allowlist-source-range: " + insider
		}
		ingresses = append(ingresses, ingress(fmt.Sprint(name, "-", i), annotations, name+".test Prefix "+prefix+" a"))
	}
	if targets != nil {
		route += fmt.Sprintf("\n--- SecurityPolicy %s\ntargetRefs: [%s]\nauthorization: {defaultAction: Deny}", name, strings.Join(targets, ", "))
	}
	return route, ingresses
}

// TestAccessControlFailsClosedForPaths sends random spellings to hosts with random protected paths. No
// backend may read a forwarded path as a protected one, and the other paths must be forwarded.
func TestAccessControlFailsClosedForPaths(t *testing.T) {
	r := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	hosts := make([][]area, 30)
	routes, ingresses := passThroughGateway+"--- HTTPRoute ready\nhostnames: [ready.test]\nrules: [{to: a}]", []object{
		ingress("ready", "", "ready.test Prefix / a"),
	}
	for i := range hosts {
		hosts[i] = randomAreas(r)
		route, own := areaDocuments(r, fmt.Sprint("h", i), hosts[i])
		routes += route
		ingresses = append(ingresses, own...)
	}
	for _, version := range [][2]string{{"pinned", ""}, {"oldest", oldestEnvoy(t)}} {
		proxy := startEdgeProxy(t, "spellings-"+version[0], version[1])
		t.Run(version[0]+"/routes", func(t *testing.T) {
			f := newFleet(t, proxy.name, proxy.envoy)
			f.change(t, f.replacement(scenario{documents: routes}))
			f.checkSpellings(t, r, hosts)
		})
		t.Run(version[0]+"/ingresses", func(t *testing.T) {
			f := newFleet(t, proxy.name, proxy.envoy)
			f.migrate(t, version[0] == "oldest", "", ingresses...)
			f.checkSpellings(t, r, hosts)
		})
	}
}

// mayBeRefused matches a hidden parent segment, and a leading host that could end at several slashes.
var mayBeRefused = regexp.MustCompile(`\.\.|^/(/|%2F).*%2[Ff]`)

func (f *fleet) checkSpellings(t *testing.T, r *rand.Rand, hosts [][]area) {
	t.Helper()
	f.eventually(t, call{url: "http://ready.test/", want: "a"})
	statuses := map[int]int{}
	for i, areas := range hosts {
		isProtected := func(path string) bool { return areaOf(areas, path).protected }
		// The spellings of a protected prefix may be refused even if they continue into an open area.
		entersProtected := func(read string) bool {
			return slices.ContainsFunc(areas, func(a area) bool {
				return a.protected && a.prefix != "" && strings.HasPrefix(path.Clean(read)+"/", a.prefix+"/")
			})
		}
		for range 60 {
			sent := randomSpelling(r)
			got := sendVerbatim(t, f.address(80), fmt.Sprintf("h%d.test", i), sent, false)
			statuses[got.status]++
			if got.backend != "" && slices.ContainsFunc(backendReadings(got.uri), isProtected) {
				t.Fatalf("%s is forwarded as %s, which is read as %q; the areas are %v", sent, got.uri, backendReadings(got.uri), areas)
			}
			normal := strings.ReplaceAll(sent, "%61", "a")
			readings := append(backendReadings(normal), normal)
			for _, read := range readings { // a server may pass its reading on to another
				readings = append(readings, backendReadings(read)...)
			}
			harmless := !slices.ContainsFunc(readings, isProtected) && !slices.ContainsFunc(readings, entersProtected)
			if harmless && !mayBeRefused.MatchString(sent) && got.backend == "" {
				t.Fatalf("%s gets %d, although it is read as %q; the areas are %v", sent, got.status, readings, areas)
			}
		}
	}
	if min(statuses[http.StatusOK], statuses[http.StatusBadRequest], statuses[http.StatusForbidden]) < len(hosts) {
		t.Errorf("the requests are too uniform: %v", statuses)
	}
}

// cgiVariable returns the name under which PHP and other CGI applications find a header.
func cgiVariable(header string) string {
	return regexp.MustCompile(`[^A-Z0-9]`).ReplaceAllString(strings.ToUpper(header), "_")
}

// TestAccessControlFailsClosedForHeaders sends random header names to a site with a login. A name must
// reach the backend unless a CGI application takes it for a header of the login.
func TestAccessControlFailsClosedForHeaders(t *testing.T) {
	r := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	f := newFleet(t, "edge", edge)
	f.change(t, f.replacement(scenario{documents: passThroughGateway + `
--- HTTPRoute app
rules: [{to: a}, {name: open, matches: [{path: {value: /open}}], to: a}]
--- SecurityPolicy login
extAuth: {http: {path: /check, backendRefs: [{name: b, port: 80}], headersToBackend: [Remote-User, X-Auth-User]}}
--- SecurityPolicy open
` + skipLogin + "target: app#open"}))
	f.eventually(t, gets("x.test", "a", "/")...)
	forged := 0
	for range 300 {
		name := pick(r, "Remote", "REMOTE", "remote", "Auth", "App")
		if r.IntN(3) == 0 {
			name = "X" + pick(r, "-", "_", ".", "~") + name
		}
		name += pick(r, "-", "_", ".", "+", "|", "--", "") + pick(r, "User", "uSER", "Users")
		c := call{url: pick(r, "http://x.test/", "http://x.test/open"), header: headers{name + ": sent"}, want: "a"}
		c.sawHeader = c.header
		if variable := cgiVariable(name); variable == "REMOTE_USER" || variable == "X_AUTH_USER" {
			c.sawHeader = headers{name}
			forged++
		}
		f.check(t, c)
	}
	if forged < 20 {
		t.Errorf("only %d names were those of the login", forged)
	}
}

// Spellings has the cases that random paths do not reach.
func (policies) Spellings() []scenario {
	const rewriting = "{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: %s}}"
	const denied = "\n--- SecurityPolicy closed\ntarget: app#closed\nauthorization: {defaultAction: Deny}"
	return []scenario{{
		name: "a query that is invalid UTF-8",
		documents: passThroughGateway + `--- HTTPRoute app
rules: [{to: a}, {name: closed, matches: [{path: {type: RegularExpression, value: "/admin(/.*)?"}}], to: a}]` + denied,
		await: gets("x.test", "403", "/admin"),
		then: func(t *testing.T, f *fleet) {
			for path, want := range map[string]string{"/admin%2Fx": "400", "//admin": "400", "/other": "a"} {
				f.check(t, call{url: "http://x.test" + path + "?\xff", http2: true, want: want})
			}
		},
		thenOnOldest: true,
	}, {
		name: "other capitalizations",
		documents: passThroughGateway + `--- HTTPRoute app
rules:
- to: a
- {matches: [{path: {value: /admin/public}}, {path: {value: /Wiki}}], to: a}
- {matches: [{path: {value: /marked}}], to: b, filters: [` + mark + `]}
- name: closed
  to: a
  matches:
  - path: {value: /admin}
  - path: {value: /wiki}
  - path: {value: /api/Keys}
  - path: {type: Exact, value: /metrics}
  - path: {value: /` + strings.Repeat("k", 1023) + `}
  - {path: {value: /orders}, method: DELETE}` + denied,
		await: gets("x.test", "403", "/admin"),
		calls: slices.Concat(
			gets("x.test", "400", "/ADMIN", "/Admin/users?a", "/%41dmin", "//ADMIN", "/ADMIN;x", "/ADMIN%2Fx", "//admin",
				"/WIKI", "/api/keys", "/API/Keys/1", "/Metrics", "/"+strings.Repeat("K", 1023)),
			gets("x.test", "403", "/admin/USERS", "/admin/PUBLIC", "/api/Keys"),
			unchanged("x.test", "/README", "/ADMINS", "/docs/ADMIN", "/admin/public/A", "/Wiki/Home", "/API/users", "/Metrics/x",
				"/MARKED", "/ORDERS"),
			[]call{{url: "http://x.test/ORDERS", method: "DELETE", want: "400"}},
		),
	}, {
		name: "rewrites",
		documents: passThroughGateway + `--- HTTPRouteFilter strip
urlRewrite: {path: {type: ReplaceRegexMatch, replaceRegexMatch: {pattern: "^/app/(.*)$", substitution: '/\1'}}}
--- HTTPRouteFilter join
urlRewrite: {path: {type: ReplaceRegexMatch, replaceRegexMatch: {pattern: "^/(.*)_(.*)$", substitution: '/\1.\2'}}}
--- HTTPRoute app
rules:
- to: a
- {matches: [{path: {value: /app}}], to: a, filters: [` + fmt.Sprintf(rewriting, "strip") + `]}
- {matches: [{path: {value: /img}}], to: a, filters: [` + fmt.Sprintf(rewriting, "join") + `]}
- {name: closed, matches: [{path: {value: /app/admin}}], to: a}` + denied,
		await: gets("x.test", "403", "/app/admin"),
		calls: slices.Concat(gets("x.test", "400", "/app//host/admin", "/img/._/a"), unchanged("x.test", "/other/a_/b"),
			[]call{rewrite("/app/static//a%2Fb", "/static//a%2Fb")}),
	}, {
		name: "other escapes where slashes are allowed",
		documents: httpGateway + `
metadata: {annotations: {ecp.internal/allow: escaped-slashes}}
--- HTTPRoute app
rules: [{name: rest, to: a}, {name: closed, matches: [{path: {value: /@me}}], to: a}]
--- SecurityPolicy rest
target: app#rest
authorization: {rules: [{action: Allow, principal: {clientCIDRs: [127.0.0.0/8]}}]}` + denied,
		await: gets("x.test", "403", "/@me"),
		calls: append(gets("x.test", "403", "/%40me", "/@me;a"), unchanged("x.test", "/a%2Fb")...),
	}, {
		name: "an open rule with a filter below a closed one",
		documents: passThroughGateway + `--- HTTPRoute below
rules:
- {name: closed, to: a}
- {matches: [{path: {value: /public}}, {path: {type: Exact, value: /@me}}], to: a, filters: [` + mark + `]}
- {name: limited, matches: [{path: {value: /limited}}], to: a}
- matches: [{path: {value: /old}}]
  to: a
  filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}]
- matches: [{path: {value: /split}}]
  filters: [` + mark + `]
  backendRefs:
  - {name: a, port: 80, weight: 99}
  - {name: a, port: 80, filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /split}}}]}
--- BackendTrafficPolicy limited
target: below#limited
rateLimit: {local: {rules: [{limit: {requests: 1000, unit: Second}}]}}
--- SecurityPolicy closed
target: below#closed
authorization: {defaultAction: Deny}`,
		await: gets("x.test", "403", "/"),
		calls: slices.Concat(
			unchanged("x.test", "/public/a;jsessionid=1", "/limited/a;jsessionid=1", "/%40me"),
			[]call{
				rewrite("/public;jsessionid=1?a=b", "/public?a=b"), rewrite("/@me;jsessionid=1", "/@me"),
				rewrite("/limited;jsessionid=1", "/limited"), rewrite("/old;x/a", "/new/a"),
				rewrite("/split;jsessionid=1", "/split"),
			},
			gets("x.test", "400", "/public;x", "/public;jsessionid=1/a", "/split;x"),
		),
	}, {
		name:       "an open rule with a rewrite and an invalid backend",
		kubernetes: true,
		documents: passThroughGateway + services("a") + `
--- HTTPRoute app
rules:
- {name: closed, to: a}
- matches: [{path: {value: /invalid}}]
  filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}]
  backendRefs: [{name: a, port: 80, weight: 1}, {name: a, namespace: closed, port: 80, weight: 1000000}]` + denied,
		await: gets("x.test", "403", "/"),
		calls: gets("x.test", "500", "/invalid", "/invalid;x"), // the valid backend's share is rounded to zero
	}, {
		name: "a complex rewrite",
		documents: passThroughGateway + `--- HTTPRouteFilter complex
urlRewrite: {path: {type: ReplaceRegexMatch, replaceRegexMatch: {pattern: "^/files(.*)$", substitution: '/a/\1?` + strings.Repeat(`\1`, 16) + `'}}}
--- HTTPRoute app
rules: [{to: a, filters: [` + fmt.Sprintf(rewriting, "complex") + `]}]`,
		await: gets("x.test", "400", "/files../admin"),
		calls: gets("x.test", "a", "/files/a..b", "/files/..data"),
	}, {
		name: "a direct response for a regular expression",
		documents: passThroughGateway + `--- HTTPRouteFilter closed
directResponse: {statusCode: 403}
--- HTTPRoute app
rules: [{to: a}, {matches: [{path: {type: RegularExpression, value: "/users/[^/]+/keys"}}], filters: [` + fmt.Sprintf(rewriting, "closed") + `]}]`,
		await: gets("x.test", "403", "/users/1/keys"),
		calls: append(gets("x.test", "400", "/users/1/keys;a", "/users;a/1/keys"), unchanged("x.test", "/cart;a")...),
	}}
}
