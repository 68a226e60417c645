package envoyfile

import (
	"cmp"
	"strings"
)

//go:generate go run ../../tools/envoyfilegen

const typePrefix = "type.googleapis.com/"

// extended are the messages that name an extension and have its configuration, with what the names there begin with.
// Envoy finds the extension by the type of the configuration; old ones also found it by the name.
var extended = map[string]string{
	"envoy.config.accesslog.v3.AccessLog":                                    "envoy.access_loggers.",
	"envoy.config.accesslog.v3.ExtensionFilter":                              "envoy.access_loggers.extension_filters.",
	"envoy.config.cluster.v3.Filter":                                         "envoy.filters.upstream_network.",
	"envoy.config.core.v3.HealthCheck.CustomHealthCheck":                     "envoy.health_checkers.",
	"envoy.config.core.v3.RetryPolicy.RetryHostPredicate":                    "envoy.retry_host_predicates.",
	"envoy.config.core.v3.RetryPolicy.RetryPriority":                         "envoy.retry_priorities.",
	"envoy.config.core.v3.TransportSocket":                                   "envoy.transport_sockets.",
	"envoy.config.core.v3.TypedExtensionConfig":                              "",
	"envoy.config.listener.v3.Filter":                                        "envoy.filters.network.",
	"envoy.config.listener.v3.ListenerFilter":                                "envoy.filters.listener.",
	"envoy.config.metrics.v3.StatsSink":                                      "envoy.stat_sinks.",
	"envoy.config.overload.v3.ResourceMonitor":                               "envoy.resource_monitors.",
	"envoy.config.route.v3.RetryPolicy.RetryHostPredicate":                   "envoy.retry_host_predicates.",
	"envoy.config.route.v3.RetryPolicy.RetryPriority":                        "envoy.retry_priorities.",
	"envoy.config.trace.v3.Tracing.Http":                                     "envoy.tracers.",
	"envoy.extensions.filters.network.dubbo_proxy.v3.DubboFilter":            "envoy.filters.dubbo.",
	"envoy.extensions.filters.network.http_connection_manager.v3.HttpFilter": "envoy.filters.http.",
	"envoy.extensions.filters.network.thrift_proxy.v3.ThriftFilter":          "envoy.filters.thrift.",
	"envoy.extensions.filters.udp.udp_proxy.v3.UdpProxyConfig.SessionFilter": "envoy.filters.udp.session.",
	"xds.core.v3.TypedExtensionConfig":                                       "",
}

// NamesExtension reports whether a message names an extension and has its configuration.
func NamesExtension(message string) bool {
	_, ok := extended[message]
	return ok
}

// Untyped returns what to do about an extension whose configuration has no type: message names it, in a cluster or
// elsewhere. It returns "" where Envoy needs no type.
func Untyped(message, name string, inCluster bool) string {
	begin, ok := extended[message]
	if !ok {
		return ""
	}
	if t := typeOf(message, name, inCluster); t != "" {
		return `Envoy looks up extensions by type, not by name: add "@type": ` + typePrefix + t
	}
	if begin == "" {
		return "" // Envoy finds a few by their name
	}
	return "Envoy looks up extensions by type, not by name: add the extension's @type"
}

const (
	httpFilter        = "envoy.extensions.filters.network.http_connection_manager.v3.HttpFilter"
	networkFilter     = "envoy.config.listener.v3.Filter"
	connectionManager = "envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"
)

// SettingsType returns the type of the settings that a route has for an HTTP filter, "" if the filter is unknown.
func SettingsType(filter string) string {
	types := typesOf(newName(httpFilter, filter), false)
	if types == "" {
		return ""
	}
	return typePrefix + types[strings.LastIndexByte(types, ' ')+1:]
}

// typeOf returns the type of the extension with a name in a message, "" if it is unknown.
func typeOf(message, name string, inCluster bool) string {
	of, _, _ := strings.Cut(typesOf(newName(message, name), inCluster), " ")
	return of
}

func typesOf(name string, inCluster bool) string {
	if inCluster && extensions["upstream "+name] != "" {
		return extensions["upstream "+name]
	}
	return extensions[name]
}

// newName returns the present name of an extension. In old files it may be "envoy.router", "envoy.file_access_log" or "tls".
func newName(message, name string) string {
	begin := extended[message]
	last, old := strings.CutPrefix(name, "envoy.")
	if begin == "" || extensions[name] != "" || !old && strings.Contains(name, ".") {
		return name
	}
	last = strings.TrimPrefix(last, "listener.")
	last = strings.Replace(strings.TrimSuffix(last, "_access_log"), "rate_limit", "ratelimit", 1)
	if now := begin + last; cmp.Or(extensions[now], extensions["upstream "+now]) != "" {
		return now
	}
	return name
}
