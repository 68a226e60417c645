package envoyfile

import (
	"encoding/json"
	"slices"
	"strings"
)

// Foreign returns what to do with a file that is valid for an Envoy or comes from one, but is no resource.
// It returns "" for everything else.
func Foreign(raw []byte) string {
	const send = "send each listener and cluster in static_resources as a separate item with its @type"
	switch kindOf(raw) {
	case dump:
		return `this is a /config_dump: send each "listener", "cluster" and "route_config" in it ` +
			`as a separate item with its @type, or use "ecpctl import"`
	case configMap:
		return `this is a Kubernetes ConfigMap: use "ecpctl import" to import the Envoy configuration in it`
	case version1:
		return "this file uses the v1 API, which Envoy dropped in 2018: rewrite its listeners and clusters for v3"
	case bootstrap:
		return "this is a complete bootstrap file: " + send + `, or use "ecpctl import", which also translates v2 files`
	default:
		return ""
	}
}

// telling are fields that only one type of resource has.
var telling = []struct{ field, typeURL string }{
	{"filter_chains", TypeListener},
	{"virtual_hosts", TypeRoute},
	{"endpoints", TypeEndpoints},
	{"typed_config", TypeExtension},
}

// Typeless says what to do about an object without @type.
func Typeless(raw []byte) string {
	if fromIstio(raw) {
		return wholeDump
	}
	typeURL, keys := TypeCluster, map[string]json.RawMessage{}
	_ = json.Unmarshal(raw, &keys) // it is an object
	for _, t := range telling {
		if _, ok := keys[t.field]; ok {
			typeURL = t.typeURL
			break
		}
	}
	return `@type is missing: add the resource's type, such as "@type": ` + typeURL
}

const wholeDump = `this looks like a partial Istio proxy configuration: run "istioctl proxy-config all POD -o json" ` +
	`and pass the output to "ecpctl import"`

// fromIstio reports whether raw looks like what "istioctl proxy-config" prints of one type: objects in camel case, without
// their types, or a list of them.
func fromIstio(raw []byte) bool {
	var keys map[string]json.RawMessage
	if json.Unmarshal(raw, &keys) != nil {
		var list []json.RawMessage
		return json.Unmarshal(raw, &list) == nil && len(list) > 0 && fromIstio(list[0])
	}
	for _, field := range []string{"connectTimeout", "edsClusterConfig", "filterChains", "virtualHosts", "hostStatuses", "dynamicActiveSecrets"} {
		if _, ok := keys[field]; ok && keys["@type"] == nil {
			return true
		}
	}
	return false
}

// kind is what an Envoy reads or prints beside resources.
type kind int

const (
	other kind = iota
	bootstrap
	dump      // the answer of /config_dump, or one of its parts
	response  // what an Envoy reads from the files that its dynamic_resources name
	version1  // a file of the v1 API
	configMap // an object of Kubernetes
)

func kindOf(raw []byte) kind {
	var keys map[string]json.RawMessage
	if json.Unmarshal(raw, &keys) != nil {
		return other
	}
	has := func(names ...string) bool {
		for _, name := range names {
			if _, ok := keys[name]; ok {
				return true
			}
		}
		return false
	}
	var typeURL string
	_ = json.Unmarshal(keys["@type"], &typeURL) // it may be missing
	_, name, _ := strings.Cut(typeURL, "/")
	switch {
	case strings.HasPrefix(name, "envoy.admin."), typeURL == "" && has("configs", "bootstrap"):
		return dump
	case strings.HasPrefix(name, "envoy.config.bootstrap."),
		typeURL == "" && has("static_resources", "staticResources", "dynamic_resources", "dynamicResources"),
		typeURL == "" && has("overload_manager", "overloadManager"):
		return bootstrap
	case strings.HasSuffix(name, ".DiscoveryResponse"), typeURL == "" && has("resources"):
		return response
	case has("apiVersion") && string(keys["kind"]) == `"ConfigMap"`:
		return configMap
	case typeURL == "" && has("cluster_manager"):
		return version1
	}
	return other
}

// bootstrapFields are the top-level fields of Envoy's bootstrap.
const bootstrapFields = `admin application_log_config bootstrap_extensions certificate_provider_instances cluster_manager
	config_sources default_config_source default_regex_engine default_socket_interface deferred_stat_options
	dns_resolution_config dynamic_resources enable_dispatcher_stats enable_worker_cpu_affinity fatal_actions flags_path
	grpc_async_client_manager_config hds_config header_prefix inline_headers layered_runtime listener_manager
	memory_allocator_manager node node_context_params overload_manager perf_tracing_file_path static_resources
	stats_config stats_eviction_interval stats_flush_interval stats_flush_on_admin stats_server_version_override
	stats_sinks tracing typed_dns_resolver_config use_tcp_for_dns_lookups watchdog watchdogs
	xds_config_tracker_extension xds_delegate_extension`

// onlyBootstrapFields reports whether a document is a bootstrap, even if it has no resources.
func onlyBootstrapFields(raw []byte) bool {
	var file object
	if json.Unmarshal(raw, &file) != nil || len(file) == 0 || file.object("cluster_manager").field("clusters") != nil {
		return false // only the v1 API has clusters there
	}
	fold := func(s string) string { return strings.ToLower(strings.ReplaceAll(s, "_", "")) }
	known := strings.Fields(fold(bootstrapFields))
	for name := range file {
		if !slices.Contains(known, fold(name)) {
			return false
		}
	}
	return true
}
