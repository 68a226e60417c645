package bootstrap

import (
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// merge returns what an Envoy had in its bootstrap, connected to the control plane. What its fleet has now goes: the
// static listeners, clusters and secrets, and where it got others. Clusters stay that the rest names, such as that of a
// statistics server, or that bring configuration from elsewhere, such as certificates. An Envoy that is connected already
// keeps all but the connection, and of that an address that people have given.
//
// self is the Envoy's node and nodes the cluster of the nodes, as ours has both. detected are the addresses of today, if
// ours has these. sources are more clusters that bring configuration.
func merge(ours, self, nodes, own object, detected, sources []string) object {
	own = snake(own)
	static, out := snake(inside(own["static_resources"])), maps.Clone(own)
	delete(out, "static_resources")
	// A bootstrap from /config_dump has an "@type", which Envoy rejects in a file.
	for _, name := range []string{"@type", "dynamic_resources", "node"} {
		delete(out, name)
	}
	clusters, listeners := rows(static["clusters"]), rows(static["listeners"])
	isNodes := func(c object) bool { return c["name"] == xdscluster.Name }
	i := slices.IndexFunc(clusters, isNodes)
	connected := i >= 0
	if connected && detected != nil {
		before := clusters[i]
		_, listed := inside(inside(own["node"])["metadata"])["nodes"]
		if !listed && !slices.ContainsFunc(addresses(before["load_assignment"]), func(at string) bool { return slices.Contains(detected, at) }) {
			nodes["type"], nodes["load_assignment"] = before["type"], before["load_assignment"]
			delete(inside(self["metadata"]), "nodes")
		}
	}
	clusters = slices.DeleteFunc(clusters, isNodes)
	if !connected {
		staying := envoyfile.Staying(own, sources)
		clusters = slices.DeleteFunc(clusters, func(c object) bool {
			name, _ := c["name"].(string)
			return !staying[name]
		})
		listeners = nil
	}

	node := snake(inside(own["node"]))
	if metadata := inside(node["metadata"]); !connected && metadata["tenant"] != nil {
		metadata = maps.Clone(metadata)
		delete(metadata, "tenant") // a label that people have chosen, which the nodes would take for a tenant of theirs
		node["metadata"] = metadata
	}
	out["node"] = mergeNode(self, node)
	out["dynamic_resources"] = ours["dynamic_resources"]
	if _, ok := out["admin"]; !ok {
		out["admin"] = ours["admin"]
	}
	kept := object{"clusters": slices.Concat([]object{nodes}, clusters)}
	if len(listeners) > 0 {
		kept["listeners"] = listeners
	}
	if secrets := rows(static["secrets"]); len(secrets) > 0 && (connected || len(clusters) > 0) {
		kept["secrets"] = secrets
	}
	out["static_resources"] = kept
	if sinks, ok := ours["stats_sinks"].([]object); ok {
		others := slices.DeleteFunc(rows(out["stats_sinks"]), func(s object) bool { return s["name"] == sinks[0]["name"] })
		out["stats_sinks"], out["stats_flush_interval"] = slices.Concat(sinks, others), ours["stats_flush_interval"]
	}
	return out
}

// SendsMetrics reports whether an existing bootstrap, which may be nil, sends metrics to the nodes.
func SendsMetrics(own map[string]any) bool {
	return slices.ContainsFunc(rows(snake(own)["stats_sinks"]), isNodesSink)
}

func isNodesSink(sink object) bool {
	for _, field := range []string{"typed_config", "grpc_service", "envoy_grpc"} {
		sink = inside(snake(sink)[field])
	}
	return snake(sink)["cluster_name"] == xdscluster.Name
}

// keepStats restores the flush schedule of own, and its metrics services other than the nodes.
func keepStats(merged, own object) {
	ours := metricsSink()
	others := slices.DeleteFunc(rows(own["stats_sinks"]), isNodesSink)
	merged["stats_sinks"] = slices.Concat([]object{ours}, others)
	if interval, ok := own["stats_flush_interval"]; ok {
		merged["stats_flush_interval"] = interval
	} else if _, onAdmin := own["stats_flush_on_admin"]; onAdmin || len(others) > 0 {
		delete(merged, "stats_flush_interval") // Envoy's default applies
	}
}

// mergeNode adds who the Envoy is to what it says about itself.
func mergeNode(ours, own object) object {
	out, metadata := maps.Clone(own), maps.Clone(inside(own["metadata"]))
	if out == nil {
		out = object{}
	}
	if metadata == nil {
		metadata = object{}
	}
	maps.Copy(metadata, inside(ours["metadata"]))
	maps.Copy(out, ours)
	if len(metadata) > 0 {
		out["metadata"] = metadata
	}
	return out
}

// addresses returns the hosts and ports in v.
func addresses(v any) (out []string) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			out = append(out, addresses(item)...)
		}
	case object:
		if host, ok := v["address"].(string); ok {
			out = append(out, net.JoinHostPort(host, fmt.Sprint(v["port_value"])))
		}
		for _, value := range v {
			out = append(out, addresses(value)...)
		}
	}
	return out
}

func inside(v any) object {
	o, _ := v.(object)
	return o
}

func rows(v any) []object {
	var out []object
	list, _ := v.([]any)
	for _, item := range list {
		if o := inside(item); o != nil {
			out = append(out, o)
		}
	}
	return out
}

// snake returns an object whose own fields are in snake case: Envoy takes both.
func snake(o object) object {
	out := object{}
	for name, value := range o {
		out[envoyfile.Snake(name)] = value
	}
	return out
}
