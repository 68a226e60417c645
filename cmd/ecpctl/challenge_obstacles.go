package main

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
)

// This file handles what can keep a CA's request from reaching the HTTP-01 challenge route.

// notice adds advice about a virtual host, once.
func (r *fleetRoutes) notice(config *routeConfig, host fields, detail string) {
	n := wire.FieldError{Detail: fmt.Sprintf("%s: virtual host %s %s", config.of.origin, text(host["name"]), detail)}
	if !slices.Contains(r.notices, n) {
		r.notices = append(r.notices, n)
	}
}

// httpFilters returns the names of a connection manager's filters, except the router and the one
// that answers challenges.
func httpFilters(manager fields) (names []string) {
	filters, _ := manager["http_filters"].([]any)
	for _, f := range filters[:max(len(filters)-1, 0)] {
		if name := text(get(f, "name")); name != luaFilter {
			names = append(names, name)
		}
	}
	return names
}

// disableFilters turns filters off for a route. The challenge route needs none, and any of them may
// be a login: Lua, Wasm or an external processor. Leaving one on would also be unsafe, because it
// could select another route after the authentication filters have been skipped.
func disableFilters(route fields, names []string) {
	settings, _ := route["typed_per_filter_config"].(fields)
	if settings == nil && len(names) > 0 {
		settings = fields{}
		route["typed_per_filter_config"] = settings
	}
	for _, name := range names {
		settings[name] = fields{"@type": "type.googleapis.com/envoy.config.route.v3.FilterConfig", "disabled": true}
	}
}

// networkGuard matches the types of network filters that authorize connections.
var networkGuard = regexp.MustCompile(`[.]filters[.]network[.](ext_authz|rbac)[.]`)

// networkGuards describes those of a listener's network filters that authorize connections.
func networkGuards(listener *routeDoc, filters []any) (guards []string) {
	for _, f := range filters {
		if networkGuard.MatchString(text(get(f, "typed_config", "@type"))) {
			guards = append(guards, fmt.Sprintf("the network filter %s of %s", text(get(f, "name")), listener.origin))
		}
	}
	return guards
}

// servedOverHTTPS reports whether all names are served on port 443, where CAs follow redirects to.
func servedOverHTTPS(configs []*routeConfig, names []string) bool {
	for _, name := range names {
		if !slices.ContainsFunc(configs, func(c *routeConfig) bool {
			hosts, _ := c.config["virtual_hosts"].([]any)
			i := hostFor(hosts, name)
			return c.https && i >= 0 && get(hosts[i], "matcher") == nil
		}) {
			return false
		}
	}
	return true
}

// replaceRequireTLS removes a virtual host's require_tls, which Envoy evaluates before any route,
// and returns the routes with a redirect in front that has the same conditions.
func (r *fleetRoutes) replaceRequireTLS(config *routeConfig, host fields, routes []any) []any {
	mode := text(host["require_tls"])
	if mode != "ALL" && mode != "EXTERNAL_ONLY" {
		return routes
	}
	// A prefix does not match CONNECT requests, so they would get past the redirect.
	if slices.ContainsFunc(routes, func(route any) bool { return get(route, "match", "connect_matcher") != nil }) {
		r.notice(config, host, "has require_tls: "+mode+", which redirects the CA to HTTPS before the challenge route can match; "+
			"serve its domains on port 443, or use DNS-01")
		return routes
	}
	unless := func(header, value string) any {
		return fields{"name": header, "string_match": fields{"exact": value}, "invert_match": true, "treat_missing_header_as_empty": true}
	}
	headers := []any{unless("x-forwarded-proto", "https")}
	if mode == "EXTERNAL_ONLY" {
		headers = append(headers, unless("x-envoy-internal", "true"))
	}
	delete(host, "require_tls")
	r.notice(config, host, "had require_tls: "+mode+", which would redirect challenges to HTTPS; it is replaced by "+
		"a route named require-tls, which redirects all other requests and must stay ahead of your own routes")
	redirect := fields{"name": "require-tls", "match": fields{"prefix": "", "headers": headers}, "redirect": fields{"https_redirect": true}}
	return append([]any{redirect}, routes...)
}
