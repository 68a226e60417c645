package impact

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func rawListener(port int, kind, config string) string {
	return typed("config.listener.v3.Listener", fmt.Sprintf(
		"name: l%d, address: {socket_address: {address: 127.0.0.1, port_value: %[1]d}}, filter_chains: [{filters: [{name: f, typed_config: %s}]}]",
		port, typed("extensions.filters.network."+kind, config)))
}

// rawFleet returns a fleet in whose table, and in each of whose other parts, text replaces old.
func rawFleet(t testing.TB, via carrier, old, text string) []string {
	t.Helper()
	const table = `name: web, virtual_hosts: [{name: web, domains: [a.test, "a.test:80"], routes: [
  {match: {prefix: /admin}, direct_response: {status: 403}}, {match: {prefix: /}, stat_prefix: web, route: {cluster: web}}]},
  {name: b, domains: ["*.b.test"], routes: [{match: {prefix: /}, route: {weighted_clusters: {clusters: [
    {name: auth, weight: 1}, {name: lua, weight: 2}, {name: db, weight: 3}]}}}]}]`
	out := []string{typed("service.runtime.v3.Runtime", "name: flags, layer: {open: true}")}
	for i, name := range []string{"web", "auth", "lua", "db", "spare"} {
		out = append(out, typed("config.cluster.v3.Cluster", fmt.Sprintf(`name: %s, connect_timeout: %ds, load_assignment: {cluster_name: %[1]s,
  endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 10.0.0.%[2]d, port_value: 80}}}}]}]}`, name, i+1)))
	}
	out = append(out, script("h:httpCall('lua')"), rawListener(5432, "tcp_proxy.v3.TcpProxy", "stat_prefix: tcp, cluster: db"))
	settings := "stat_prefix: web, http_filters: [{name: auth, typed_config: " +
		typed("extensions.filters.http.ext_authz.v3.ExtAuthz", "grpc_service: {envoy_grpc: {cluster_name: auth}}") +
		"}, {name: router, typed_config: " + typed("extensions.filters.http.router.v3.Router", "") + "}]"
	if strings.Contains(table, old) {
		return append(out, via.resources(t, strings.Replace(table, old, text, 1), settings)...)
	}
	return replaceInEach(append(out, via.resources(t, table, settings)...), old, text)
}

// TestRawResources expects the same rules, and the same verdict on a rollback, from every carrier.
func TestRawResources(t *testing.T) {
	const admin, root = "{match: {prefix: /admin}, direct_response: {status: 403}}", "{match: {prefix: /}, stat_prefix: web, route: {cluster: web}}"
	site := func(change string) string {
		return "a.test / " + change + " | a.test /admin " + strings.Replace(change, "]", " fixed]", 1)
	}
	everywhere := func(change string) string { return "*.b.test / " + change + " | " + site(change) }
	for _, c := range []struct{ name, old, text, changes, unsafe string }{
		{"address", "10.0.0.1", "10.0.0.9", "a.test / [B] backend 10.0.0.1:80 -> 10.0.0.9:80", ""},
		{"missing cluster", "cluster: web", "cluster: typo", "a.test / [B] backend 10.0.0.1:80 -> cluster typo", ""},
		{"rewrite", "cluster: web", "cluster: web, host_rewrite_literal: x", "a.test / [R] host rewrite added", ""},
		{"mirror", "cluster: web", "cluster: web, request_mirror_policies: [{cluster: db}]", "a.test / [O] request mirror policies added", "mirror"},
		{"circuit breaker", "1s", "1s, circuit_breakers: {}", "a.test / [O] circuit breakers added", "circuit breakers"},
		{"headers of a backend", "weight: 1", "weight: 1, request_headers_to_remove: [user]", "*.b.test / [O] weighted clusters added", "weighted"},
		{"order", admin + ", " + root, root + ", " + admin, site("[O] rule order changed"), "order"},
		{"auth cluster", "2s", "9s", "*.b.test / [TS] login changed; timeout changed | " + site("[S] login changed"), "login"},
		{"cluster of a script", "3s", "9s", "*.b.test / [T] timeout changed", "cluster lua"},
		{"cluster of a TCP proxy", "4s", "9s", "*.b.test / [T] timeout changed", "cluster db"},
		{"unused cluster", "5s", "9s", "", "cluster spare"},
		{"TCP proxy", "cluster: db", "cluster: spare", "", "l5432"},
		{"runtime", "open: true", "open: false", "", "flags"},
		{"extension", "httpCall", "other", "", "script"},
		{"bind", "127.0.0.1", "127.0.0.2", everywhere("[O] listener changed"), "listener"},
		{"manager", "http_filters", "merge_slashes: true, http_filters", everywhere("[O] filter chain changed"), "filter chain"},
		{"host", "name: b,", "name: b, require_tls: ALL,", "*.b.test / [O] require tls added", "require tls"},
		{"filter of a table", "name: web, virtual", "name: web, request_headers_to_remove: [user], virtual", everywhere("[O] route configuration changed"), "of *.b.test"},
		{"other login server", "cluster_name: auth}", "cluster_name: spare}", everywhere("[S] login changed"), "login"},
		{
			"login disabled", "stat_prefix: web, route:", "typed_per_filter_config: {auth: " +
				typed("extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute", "disabled: true") + "}, stat_prefix: web, route:",
			"a.test / [S] login added", "login",
		},
		{"refusal removed", admin + ", ", "", "a.test /admin [] rule removed", "removes the rule"},
		{"new site", "{name: b,", "{name: c, domains: [c.test], routes: [" + root + "]}, {name: b,", "c.test / [] added on port 80: backend 10.0.0.1:80", ""},
		{"empty shadow", "{name: b,", "{name: c, domains: [C.B.test]}, {name: b,", "", "takes requests"},
		{"shadow by port", "{name: b,", `{name: c, domains: ["a.test:81"]}, {name: b,`, "", "adds a.test"},
	} {
		for _, via := range carriers {
			t.Run(c.name+" via "+string(via), func(t *testing.T) {
				changes, unsafe := c.changes, c.unsafe
				switch {
				case c.name == "filter of a table" && via.hasTableInManager():
					changes = everywhere("[O] filter chain changed; route configuration changed")
				case via == viaAPI && c.name == "bind":
					changes = "" // only the TCP proxy has an address
				case via == viaAPI:
					changes = strings.ReplaceAll(changes, "port 80", "listener l80")
				case via == viaVHDS && (c.name == "new site" || c.name == "empty shadow"):
					unsafe = "adds c." // the hosts of other sources may be shadowed
				}
				before, after := rawFleet(t, via, "", ""), rawFleet(t, via, c.old, c.text)
				check(t, Compare(revisionOf(t, before...), revisionOf(t, after...)), changes, unsafe)
			})
		}
	}
}

func TestLargeDifferenceIsUnsafe(t *testing.T) {
	var domains []string
	for i := range 2000 {
		domains = append(domains, fmt.Sprint("s", i))
	}
	d := Compare(revisionOf(t, rawFleet(t, viaRDS, "", "")...), revisionOf(t, append(rawFleet(t, viaRDS, "", ""), typed("config.route.v3.RouteConfiguration", fmt.Sprintf(
		"name: web, virtual_hosts: [{name: all, domains: [%s], routes: [{name: %s, match: {prefix: /}, route: {cluster: web}}]}]",
		strings.Join(domains, ","), strings.Repeat("x", 60_000))))...))
	if !d.Truncated || d.Unsafe == "" || len(d.Changes) >= len(domains) {
		t.Errorf("%d changes, truncated %v, unsafe %q", len(d.Changes), d.Truncated, d.Unsafe)
	}
}

func FuzzCompare(f *testing.F) {
	before := revisionOf(f, append(rawFleet(f, viaRDS, "", ""), fresh+secure+", http_port: 81, rate_limit: 1/s")...)
	var resources []*fsmpb.Resource
	for _, url := range before.Types() {
		resources = slices.AppendSeq(resources, before.Resources(url))
	}
	for i, res := range resources {
		f.Add(uint(i), res.Body)
		f.Add(uint(i), res.Body[:len(res.Body)/2])
	}
	f.Fuzz(func(t *testing.T, i uint, body []byte) {
		old := resources[i%uint(len(resources))]
		after := fsm.NewRevision(before.Info, append(slices.Clip(resources), &fsmpb.Resource{TypeUrl: old.TypeUrl, Name: old.Name, Body: body}))
		for _, d := range []Diff{Compare(before, after), Compare(after, before)} {
			for _, c := range d.Changes {
				if d.Unsafe == "" && (c.New == nil || c.Old != nil && c.Aspects&^revertible != 0) {
					t.Errorf("%+v counts as safe", c)
				}
			}
		}
	})
}
