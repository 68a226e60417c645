package impact

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// carrier is a way in which a listener reaches its routes.
type carrier string

const (
	viaRDS        carrier = "RDS"
	viaInline     carrier = "inline"
	viaECDS       carrier = "ECDS"
	viaECDSAndRDS carrier = "ECDS and RDS"
	viaScopeList  carrier = "scope list"
	viaSRDS       carrier = "SRDS"
	viaSRDSAndRDS carrier = "SRDS and RDS"
	viaVHDS       carrier = "VHDS"
	viaAPI        carrier = "API listener"
)

var carriers = []carrier{
	viaRDS, viaInline, viaECDS, viaECDSAndRDS, viaScopeList, viaSRDS, viaSRDSAndRDS, viaVHDS, viaAPI,
}

func (c carrier) hasTableInManager() bool {
	return slices.Contains([]carrier{viaInline, viaECDS, viaScopeList, viaAPI}, c)
}

const managerType = "http_connection_manager.v3.HttpConnectionManager"

// resources returns the listener l80 with a table named "web", and with further settings of its
// connection manager.
func (c carrier) resources(t testing.TB, table, settings string) []string {
	t.Helper()
	routes, resources := c.routes(t, table)
	fields := routes + ", " + settings
	manager := typed("extensions.filters.network."+managerType, fields)
	switch c {
	case viaAPI:
		return append(resources, typed("config.listener.v3.Listener", "name: l80, api_listener: {api_listener: "+manager+"}"))
	case viaECDS, viaECDSAndRDS:
		return append(resources,
			typed("config.core.v3.TypedExtensionConfig", "name: manager, typed_config: "+manager),
			typed("config.listener.v3.Listener", `name: l80, address: {socket_address: {address: 127.0.0.1, port_value: 80}},
  filter_chains: [{filters: [{name: manager, config_discovery: {config_source: {ads: {}},
    type_urls: [type.googleapis.com/envoy.extensions.filters.network.`+managerType+`]}}]}]`))
	}
	return append(resources, rawListener(80, managerType, fields))
}

// routes returns the field of a connection manager that leads to a table, and the resources on the way.
func (c carrier) routes(t testing.TB, table string) (field string, resources []string) {
	t.Helper()
	const (
		rds    = "rds: {route_config_name: web, config_source: {ads: {}}}"
		scopes = `scoped_routes: {name: web, rds_config_source: {ads: {}},
  scope_key_builder: {fragments: [{header_value_extractor: {name: x-region}}]}, %s}`
		srds  = "scoped_rds: {scoped_rds_config_source: {ads: {}}}"
		scope = "name: web, key: {fragments: [{string_key: eu}]}, "
	)
	stored := typed("config.route.v3.RouteConfiguration", table)
	inlineScope := scope + "route_configuration: {" + table + "}"
	switch c {
	case viaRDS, viaECDSAndRDS:
		return rds, []string{stored}
	case viaScopeList:
		return fmt.Sprintf(scopes, "scoped_route_configurations_list: {scoped_route_configurations: [{"+inlineScope+"}]}"), nil
	case viaSRDS:
		return fmt.Sprintf(scopes, srds), []string{typed("config.route.v3.ScopedRouteConfiguration", inlineScope)}
	case viaSRDSAndRDS:
		byName := typed("config.route.v3.ScopedRouteConfiguration", scope+"route_configuration_name: web")
		return fmt.Sprintf(scopes, srds), []string{byName, stored}
	case viaVHDS:
		return rds, splitHosts(t, table)
	}
	return "route_config: {" + table + "}", nil
}

// splitHosts returns a table that uses VHDS, and a resource for each of its virtual hosts.
func splitHosts(t testing.TB, table string) (resources []string) {
	t.Helper()
	var fields map[string]json.RawMessage
	var hosts []json.RawMessage
	must(t, json.Unmarshal(toJSON(t, "{"+table+"}"), &fields))
	must(t, json.Unmarshal(fields["virtual_hosts"], &hosts))
	for _, host := range hosts {
		resources = append(resources, typed("config.route.v3.VirtualHost", "route_config: web, "+string(host[1:len(host)-1])))
	}
	settings := []string{"vhds: {config_source: {ads: {}}}"}
	for name, value := range fields {
		if name != "virtual_hosts" {
			settings = append(settings, name+": "+string(value))
		}
	}
	return append(resources, typed("config.route.v3.RouteConfiguration", strings.Join(settings, ", ")))
}

// TestCarriersThemselves changes the way to the routes, which is never safe to revert.
func TestCarriersThemselves(t *testing.T) {
	const (
		table = `name: web, virtual_hosts: [{name: a, domains: [a.test], routes: [{match: {prefix: /}, route: {cluster: web}}]}]`
		empty = "name: web"
		chain = "a.test / [O] filter chain changed"
		file  = "path_config_source: {path: /etc/envoy/other.yaml}"
		gone  = "a.test / [deleted] no longer served"
	)
	for _, c := range []struct {
		name            string
		via             carrier
		table           string
		old, text       string
		changes, unsafe string
	}{
		{"ECDS warming", viaECDS, table, "config_source: {ads: {}}", "config_source: {ads: {}, initial_fetch_timeout: 1s}", chain, "filter chain"},
		{"ECDS from a file", viaECDS, table, "ads: {}", file, gone, "removes"},
		{"ECDS without hosts", viaECDS, empty, "stat_prefix: s", "stat_prefix: s, merge_slashes: true", "", "filter chain"},
		{"ECDS table without hosts", viaECDS, empty, "{name: web", "{internal_only_headers: [x], name: web", "", "filter chain"},
		{"API listener without hosts", viaAPI, empty, "stat_prefix: s", "stat_prefix: s, merge_slashes: true", "", "filter chain"},
		{"key builder", viaSRDS, table, "x-region", "x-other", chain, "filter chain"},
		{
			"scope key", viaSRDSAndRDS, table, "string_key: eu", "string_key: us",
			"a.test / [O] removed from port 80; added on port 80: backend cluster web", "removes",
		},
		{"listed scope without hosts", viaScopeList, empty, "string_key: eu", "string_key: us", "", "filter chain"},
		{"discovered scope without hosts", viaSRDS, empty, "string_key: eu", "string_key: us", "", "scoped_route web"},
		{"scope on demand", viaSRDSAndRDS, table, "key: {fragments: [{s", "on_demand: true, key: {fragments: [{s", "", "scoped_route web"},
		{"VHDS from a file", viaVHDS, table, "vhds: {config_source: {ads: {}}}", "vhds: {config_source: {" + file + "}}", gone, "removes"},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := c.via.resources(t, c.table, "stat_prefix: s")
			check(t, Compare(revisionOf(t, before...), revisionOf(t, replaceInEach(before, c.old, c.text)...)), c.changes, c.unsafe)
		})
	}
}

// A bootstrap may have another name for the nodes' cluster.
func TestRoutesFromAnotherClusterName(t *testing.T) {
	before := replaceInEach(rawFleet(t, viaRDS, "", ""), "ads: {}",
		"api_config_source: {api_type: GRPC, grpc_services: [{envoy_grpc: {cluster_name: nodes}}]}")
	d := Compare(revisionOf(t, before...), revisionOf(t, replaceInEach(before, "10.0.0.1", "10.0.0.9")...))
	check(t, d, "a.test / [B] backend 10.0.0.1:80 -> 10.0.0.9:80", "")
}

// replaceInEach replaces the first occurrence of old in each step.
func replaceInEach(steps []string, old, text string) (out []string) {
	for _, step := range steps {
		out = append(out, strings.Replace(step, old, text, 1))
	}
	return out
}
