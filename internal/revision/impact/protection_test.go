package impact

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func checkLosses(t *testing.T, before, after []string, want string) {
	t.Helper()
	from, to := revisionOf(t, before...), revisionOf(t, after...)
	losses := LostProtections(from, to)
	var lines []string
	for _, l := range losses.Items {
		lines = append(lines, fmt.Sprintf("%s %s > %s: %s", l.Site, l.Rule, l.NewRule, l.Kind))
	}
	if got := strings.Join(lines, " | "); got != want || losses.Incomplete != "" {
		t.Errorf("incomplete: %q\n got %s\nwant %s", losses.Incomplete, got, want)
	}
	diff, shared := CompareWithLosses(from, to)
	if !reflect.DeepEqual(shared, losses) || !reflect.DeepEqual(diff, Compare(from, to)) {
		t.Errorf("CompareWithLosses returns %+v and %+v", diff, shared)
	}
}

func TestLostProtectionsOfSites(t *testing.T) {
	const (
		site  = `a.test targets: ["10.0.0.5:80"]`
		allow = `, allow: [10.0.0.0/8]`
		wild  = `*.test targets: ["10.0.0.4:80"]` + plain
	)
	for _, c := range []struct{ name, before, after, other, want string }{
		{"nothing", plain + allow, plain + allow, "", ""},
		{"added", plain, plain + allow, "", ""},
		{"allow list", plain + allow, plain, "", "a.test / > /: allow list"},
		{"another range", plain + allow, plain + ", allow: [192.168.0.0/16]", "", ""},
		{"limits", secure + ", rate_limit: 9/s, max_body: 1MB", secure, "", "a.test / > /: rate limit | a.test / > /: body limit"},
		{"another rate", plain + ", rate_limit: 9/s", plain + ", rate_limit: 99/s", "", ""},
		{"server", plain + `, forward_auth: "http://10.0.0.7:80/check"`, plain, "", "a.test / > /: authorization server"},
		{"to HTTPS", plain + allow, secure + allow, "", ""},
		{"to open HTTPS", plain + allow, secure, "", "a.test / > /: allow list"},
		{"to open HTTP", secure + allow, plain, "", "a.test / > /: allow list"},
		{"deleted", plain + allow, "", "", ""},
		{"falls to a wildcard", plain + allow, "", wild, "a.test / > /: allow list"},
		{"leaves a wildcard", "", plain, wild + allow, "a.test / > /: allow list"},
		{"leaves an open wildcard", "", plain, wild, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			with := func(options string) []string {
				if options == "" {
					return []string{c.other}
				}
				return []string{c.other, site + options}
			}
			checkLosses(t, with(c.before), with(c.after), c.want)
		})
	}
}

func TestLostProtectionsFollowRequests(t *testing.T) {
	const (
		office = "authorization: {defaultAction: Deny, rules: [{action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}]}"
		banned = "authorization: {defaultAction: Allow, rules: [{action: Deny, principal: {clientCIDRs: [10.0.0.0/8]}}]}"
		token  = `jwt: {providers: [{name: p, remoteJWKS: {uri: "https://one.test/keys"}}]}`
		admins = token + ", authorization: {defaultAction: Deny, rules: [{action: Allow, principal: {jwt: {provider: p, claims: [{name: role, values: [admin]}]}}}]}"
	)
	// route returns a route with one match, and its policy.
	route := func(name, match, policy string) []string {
		out := []string{httpRoute(name, "a.test", "{matches: [{"+match+"}], backendRefs: [{name: web, port: 80}]}")}
		if policy != "" {
			out = append(out, object("SecurityPolicy", name, "targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: "+name+"}], "+policy))
		}
		return out
	}
	regex := func(expression string) string { return "path: {type: RegularExpression, value: '" + expression + "'}" }
	admin := func(policy string) []string { return route("admin", "path: {value: /admin}", policy) }
	andOpen := func(match string) []string { return append(admin(office), route("open", match, "")...) }
	posts := route("posts", "method: POST", office)
	for _, c := range []struct {
		name          string
		before, after []string
		want          string
	}{
		{"removed rule", admin(office), nil, "a.test /admin > /: allow list"},
		{"narrowed rule", admin(office), route("admin", "path: {type: Exact, value: /admin}", office), "a.test /admin > /: allow list"},
		{"widened rule", route("admin", "path: {value: /admin/users}", office), admin(office), ""},
		{"renamed route", admin(office), route("other", "path: {value: /admin}", office), ""},
		{"open rule below", admin(office), andOpen("path: {value: /admin/api}"), "a.test /admin > /admin/api: allow list"},
		{"open rule beside", admin(office), andOpen("path: {value: /administrator}"), ""},
		{"open method", admin(office), andOpen("path: {value: /admin}, method: GET"), "a.test /admin > /admin, method GET: allow list"},
		{"open method behind", admin(office), andOpen("method: GET"), ""},
		{"another method", posts, append(route("open", "method: GET", ""), posts...), ""},
		{"path before a method", posts, append(route("open", "path: {value: /api}", ""), posts...), "a.test /, method POST > /api: allow list"},
		{"open ending", admin(office), andOpen(regex(`.*\.png`)), `a.test /admin > regex .*\.png: allow list`},
		{"open expression beside", admin(office), andOpen(regex(`/img/.*`)), ""},
		{
			"narrowed expression", route("admin", regex("/(admin|ops)/.*"), office), route("admin", regex("/admin/.*"), office),
			"a.test regex /(admin|ops)/.* > /: allow list",
		},
		{"prefix to expression", admin(office), route("admin", regex("/admin(/.*)?"), office), ""},
		{"closed", admin(token), admin("authorization: {defaultAction: Deny}"), ""},
		{"failing closed", admin(office), admin("basicAuth: {users: {name: missing}}"), ""},
		{"no longer failing closed", admin("basicAuth: {users: {name: missing}}"), admin(""), "a.test /admin > /admin: access block"},
		{"repaired", admin("basicAuth: {users: {name: missing}}"), admin(token), ""},
		{"deny list", admin(banned), admin(""), "a.test /admin > /admin: deny list"},
		{"allow list to deny list", admin(office), admin(banned), "a.test /admin > /admin: allow list"},
		{"login for a list", admin(office), admin(token), "a.test /admin > /admin: allow list"},
		{"claims", admin(admins), admin(token), "a.test /admin > /admin: restriction to certain users"},
	} {
		t.Run(c.name, func(t *testing.T) {
			rest := append(route("root", "path: {value: /}", ""), twoPorts)
			checkLosses(t, slices.Concat(rest, c.before), slices.Concat(rest, c.after), c.want)
		})
	}
	checkLosses(t, append(admin(office), twoPorts), []string{twoPorts}, "")
}

func TestLostProtectionsOfRawResources(t *testing.T) {
	disabled := func(config string) string {
		return "typed_per_filter_config: {auth: " + typed(config, "disabled: true") + "}, stat_prefix: web, route:"
	}
	for _, c := range []struct{ name, old, text, want string }{
		{"address", "10.0.0.1", "10.0.0.9", ""},
		{"another server", "cluster_name: auth}", "cluster_name: spare}", ""},
		{"disabled", "stat_prefix: web, route:", disabled("extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute"), "a.test / > /: authorization server"},
		{"skipped", "stat_prefix: web, route:", disabled("config.route.v3.FilterConfig"), "a.test / > /: authorization server"},
		{"off by default", "{name: auth, typed", "{name: auth, disabled: true, typed", "*.b.test / > /: authorization server | a.test / > /: authorization server"},
	} {
		for _, via := range carriers {
			t.Run(c.name+"/"+string(via), func(t *testing.T) {
				checkLosses(t, rawFleet(t, via, "", ""), rawFleet(t, via, c.old, c.text), c.want)
			})
		}
	}

	open := rawListener(5432, "tcp_proxy.v3.TcpProxy", "stat_prefix: tcp, cluster: db")
	rbac := typed("extensions.filters.network.rbac.v3.RBAC",
		"stat_prefix: db, rules: {policies: {office: {permissions: [{any: true}], principals: [{direct_remote_ip: {address_prefix: 10.0.0.1}}]}}}")
	guarded := strings.Replace(open, "filters: [", "filters: [{name: rbac, typed_config: "+rbac+"}, ", 1)
	checkLosses(t, []string{guarded}, []string{open}, "* port 5432 > port 5432: allow list")
}

func FuzzCompilePattern(f *testing.F) {
	for _, expression := range []string{`.*\.png`, `(?i)/(a|bc)+/[^/]{2,}$`, `a)|(b`, `[^\x00-\x{10FFFF}]`} {
		f.Add(expression)
	}
	f.Fuzz(func(t *testing.T, expression string) {
		if p := compilePattern(expression); p != nil && len(p.examples) > maxExamples {
			t.Errorf("%d examples", len(p.examples))
		}
	})
}
