package explain

import (
	"fmt"
	"strings"
	"testing"
)

func TestSites(t *testing.T) {
	t.Parallel()
	const rds = "rds: {route_config_name: main, config_source: {ads: {}}}"
	const counted = `{match: {prefix: /}, stat_prefix: all, route: {cluster: web}}`
	main := func(hosts string) string {
		return typed("config.route.v3.RouteConfiguration", "name: main, virtual_hosts: ["+hosts+"]")
	}
	filtered := func(filters ...string) string {
		return manager(rds + ", http_filters: [" + strings.Join(append(filters, router), ", ") + "]")
	}
	with := func(host, filter, config string) string {
		return fmt.Sprintf(`{name: %s, domains: [%[1]s], routes: [{match: {path: /x}, route: {cluster: web}, `+
			`typed_per_filter_config: {%s: %s}}]}`, host, filter, config)
	}
	exempting := func(host, action string) string {
		return fmt.Sprintf(`{name: %s, domains: [%[1]s], routes: [{match: {path: /x}, %s, typed_per_filter_config: {authz: %s}}, %s]}`,
			host, action, typed("extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute", "disabled: true"), toWeb)
	}
	const rbac, limit = "extensions.filters.http.rbac.v3.RBACPerRoute", "http.local_ratelimit.v3.LocalRateLimit"
	mutualTLS := strings.Replace(terminateTLS, "common_tls_context", "require_client_certificate: true, common_tls_context", 1)
	for name, c := range map[string]struct{ resources, want []string }{
		"listeners and domains": {
			[]string{
				main(`{name: s, domains: [Shop.test, "shop.test:443", "*.shop.test"], routes: [` + counted + `]}`),
				listenerAt("a", "0.0.0.0", 8080, "filter_chains: [{"+manager(rds)+"}]"),
				listenerAt("b", "0.0.0.0", 443, "filter_chains: [{"+terminateTLS+manager(rds)+"}]"),
				onPort80(manager(`route_config: {virtual_hosts: [{name: r, domains: [shop.test, old.test],
					routes: [{match: {prefix: /}, redirect: {https_redirect: true}}]}]}`)),
			},
			[]string{
				"*.shop.test [https://*.shop.test/ http://*.shop.test:8080/] [cert] [] 1 rules [s.route.all] shared",
				"old.test [http://old.test/] [] [] 0 rules []",
				"shop.test [https://shop.test/ http://shop.test:8080/] [cert] [] 1 rules [s.route.all] shared",
			},
		},
		"chains that share routes": {
			[]string{
				main(`{name: s, domains: [a.test, b.x.test, c.test], routes: [` + toWeb + `]}`),
				listenerAt("in", "0.0.0.0", 443, tlsInspector+"filter_chains: ["+
					"{filter_chain_match: {server_names: [a.test]}, "+mutualTLS+filtered(filter("limit", "http.ext_authz.v3.ExtAuthz", ""))+"}, "+
					`{filter_chain_match: {server_names: ["*.x.test"]}, `+strings.Replace(terminateTLS, "name: cert", "name: other", 1)+manager(rds)+"}]"),
			},
			[]string{
				"a.test [https://a.test/] [cert] [client_certificate ext_auth] 1 rules []",
				"b.x.test [https://b.x.test/] [other] [] 1 rules []",
				"c.test [] [] [] 1 rules []",
			},
		},
		"a listener without the filter": {
			[]string{
				main(`{name: s, domains: [a.test], routes: [` + toWeb + `]}`),
				listenerAt("a", "0.0.0.0", 8080, "filter_chains: [{"+manager(rds)+"}]"),
				onPort80(filtered(filter("authz", "http.ext_authz.v3.ExtAuthz", ""))),
			},
			[]string{"a.test [http://a.test/ http://a.test:8080/] [] [ext_auth] 1 rules [] partial [ext_auth]"},
		},
		"a route without the filter": {
			[]string{
				main(exempting("forwards", "route: {cluster: web}") + ", " + exempting("redirects", "redirect: {path_redirect: /}")),
				onPort80(filtered(filter("authz", "http.ext_authz.v3.ExtAuthz", ""))),
			},
			[]string{
				"forwards [http://forwards/] [] [ext_auth] 2 rules [] partial [ext_auth]",
				"redirects [http://redirects/] [] [ext_auth] 1 rules []",
			},
		},
		"filters by route": {
			[]string{
				main(strings.Join([]string{
					with("open", "authz", typed("extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute", "disabled: true")),
					with("listed", "rbac", typed(rbac, "rbac: {rules: {}}")), with("unlisted", "rbac", typed(rbac, "")),
					with("limited", "limit", typed("extensions.filters."+limit, "stat_prefix: l, token_bucket: {max_tokens: 1, fill_interval: 1s}")),
				}, ", ")),
				onPort80(filtered(filter("authz", "http.ext_authz.v3.ExtAuthz", ""), filter("rbac", "http.rbac.v3.RBAC", ""),
					filter("limit", limit, "stat_prefix: l"))),
			},
			[]string{
				"limited [http://limited/] [] [ext_auth rate_limit] 1 rules []", "listed [http://listed/] [] [allow_list ext_auth] 1 rules []",
				"open [http://open/] [] [] 1 rules []", "unlisted [http://unlisted/] [] [ext_auth] 1 rules []",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			list, err := Sites(t.Context(), fleetOf(t, decodeResources(t, c.resources...)))
			must(t, err)
			var got []string
			for _, s := range list.Sites {
				line := fmt.Sprintf("%s %v %v %v %d rules %v", s.Host, s.URLs, s.Secrets, s.Protection, len(s.Rules), s.Statistics)
				if s.Shared {
					line += " shared"
				}
				if s.PartialProtection != nil {
					line += fmt.Sprint(" partial ", s.PartialProtection)
				}
				got = append(got, line)
			}
			checkLines(t, got, c.want...)
		})
	}
}

func TestSitesOfHugeVirtualHost(t *testing.T) {
	t.Parallel()
	var domains []string
	for i := range 1000 {
		domains = append(domains, fmt.Sprint("h", i))
	}
	list, err := Sites(t.Context(), fleetOf(t, decodeResources(t, onPort80(manager("route_config: {virtual_hosts: [{name: s, domains: ["+
		strings.Join(domains, ",")+"], routes: ["+strings.Repeat(toWeb+",", 400)+"]}]}")))))
	if must(t, err); !list.Truncated || len(list.Sites) == 0 || len(list.Sites) == len(domains) {
		t.Errorf("%d sites, truncated: %t", len(list.Sites), list.Truncated)
	}
}
