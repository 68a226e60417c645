package envoyfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const (
	apiConfigSource = "envoy.config.core.v3.ApiConfigSource"
	transportField  = "transport_api_version"

	authorizationAPI = "envoy.service.auth.v3.Authorization"
	accessLogAPI     = "envoy.service.accesslog.v3.AccessLogService"
	rateLimitAPI     = "envoy.service.ratelimit.v3.RateLimitService"
)

// services has the messages that make Envoy call a server with a versioned API. holder is the field
// with the server and its transport_api_version, or "" if the message itself has them.
var services = map[string]struct{ holder, api string }{
	"envoy.config.metrics.v3.MetricsServiceConfig":                                 {"", "envoy.service.metrics.v3.MetricsService"},
	"envoy.extensions.access_loggers.grpc.v3.HttpGrpcAccessLogConfig":              {"common_config", accessLogAPI},
	"envoy.extensions.access_loggers.grpc.v3.TcpGrpcAccessLogConfig":               {"common_config", accessLogAPI},
	"envoy.extensions.filters.http.ext_authz.v3.ExtAuthz":                          {"", authorizationAPI},
	"envoy.extensions.filters.http.ratelimit.v3.RateLimit":                         {"rate_limit_service", rateLimitAPI},
	"envoy.extensions.filters.network.ext_authz.v3.ExtAuthz":                       {"", authorizationAPI},
	"envoy.extensions.filters.network.ratelimit.v3.RateLimit":                      {"rate_limit_service", rateLimitAPI},
	"envoy.extensions.filters.network.thrift_proxy.filters.ratelimit.v3.RateLimit": {"rate_limit_service", rateLimitAPI},

	apiConfigSource: {"", "the v3 discovery services"},
}

// requireV3 names a server that Envoy called with the v2 API and will now call with v3. Envoy
// cannot tell a server without v3 from one that is down, so a filter that fails open gets a warning.
func (t *translator) requireV3(message string, o object) {
	service, ok := services[message]
	if !ok {
		return
	}
	holder := o
	if service.holder != "" {
		holder = o.object(service.holder)
	}
	servers := serversIn(map[string]any(holder))
	if len(servers) == 0 || message == apiConfigSource && !t.keepsSource(o, servers) {
		return
	}
	// The default was v2 in every Envoy that could read a v2 file.
	version := strings.ToUpper(fmt.Sprint(cmp.Or(holder.field(transportField), any("AUTO"))))
	if wasV2 := version == "V2" || t.old && version == "AUTO"; !wasV2 {
		return
	}
	holder.set("V3", transportField)
	for _, server := range servers {
		t.note("translated: transport_api_version is now V3, so server %q must implement %s", server, service.api)
		switch {
		case service.api == authorizationAPI && isTrue(o.field("failure_mode_allow")):
			t.failOpen = append(t.failOpen, server)
			t.note("warning: %s: ext_authz fails open (failure_mode_allow): if server %q implements only the v2 API, "+
				"all requests are allowed unchecked; upgrade the server first", t.at.Resource, server)
		case service.api == rateLimitAPI && !isTrue(o.field("failure_mode_deny")):
			t.note("warning: %s: rate limiting fails open (no failure_mode_deny): if server %q implements only the v2 API, "+
				"no requests are rate limited; upgrade the server first", t.at.Resource, server)
		}
	}
}

// keepsSource reports whether Envoy will still use an ApiConfigSource. It will not if the control
// plane replaces the servers, or if they use the v1 API.
func (t *translator) keepsSource(source object, servers []string) bool {
	replaced := !slices.ContainsFunc(servers, func(s string) bool { return !slices.Contains(t.replaced, s) })
	// REST_LEGACY was the default.
	v1 := strings.HasSuffix(strings.ToUpper(source.text("api_type")), "REST_LEGACY") ||
		source.field("api_type") == nil && source.field("cluster_names") != nil
	switch {
	case v1 && replaced:
		t.note("translated: the control plane replaces server %q, whose v1 API (api_type: REST_LEGACY) no longer exists", servers[0])
	case v1:
		t.problem("server %q uses the v1 API (api_type: REST_LEGACY, formerly the default), which no longer exists: "+
			"replace api_config_source with \"ads: {}\" to use the control plane, "+
			"or upgrade the server to v3 and set api_type to REST or GRPC", servers[0])
	}
	return !v1 && !replaced
}

// speakV3 upgrades a transport_api_version that requireV3 has not, because it names no server that
// Envoy will use or is part of an unknown message.
func (t *translator) speakV3(o object) {
	if strings.EqualFold(o.text(transportField), "V2") {
		o.set("V3", transportField)
		t.note("translated: transport_api_version is now V3")
	}
}

// nameServers gives a message the server that older files name elsewhere or in another field.
func (t *translator) nameServers(message string, o object) {
	if services[message].api == rateLimitAPI && o.field("rate_limit_service") == nil && t.rateLimitService != nil {
		o.set(copied(t.rateLimitService), "rate_limit_service")
		t.translated("the bootstrap's rate_limit_service is now part of each rate limit filter")
	}
	if message == apiConfigSource && strings.EqualFold(o.text("api_type"), "GRPC") && o.field("cluster_names") != nil {
		names, _ := o.take("cluster_names")
		putEach("grpc_services", envoyGRPC)(o, names)
		t.translated("cluster_names was replaced with grpc_services, which api_type GRPC requires")
	}
}

func envoyGRPC(cluster any) keys { return keys{"envoy_grpc": keys{"cluster_name": cluster}} }
