package envoyfile

import (
	"maps"
	"strings"
)

// Staying returns the names of the static clusters that an Envoy needs in its bootstrap, while a fleet has the others: those
// that the rest of the bootstrap names, such as that of a statistics server, those that bring configuration, such as
// certificates, and all that these name themselves. sources are more clusters that bring configuration.
func Staying(bootstrap map[string]any, sources []string) map[string]bool {
	out := map[string]bool{}
	for _, name := range sources {
		out[name] = true
	}
	rest := maps.Clone(bootstrap)
	for _, name := range []string{"node", "static_resources", "dynamic_resources"} {
		object(rest).remove(name)
	}
	nameClusters(rest, out)
	static, servers := object(bootstrap).object("static_resources"), map[string]bool{}
	visit("", map[string]any(static), func(key string, o object) {
		if Snake(key) == "api_config_source" {
			nameClusters(map[string]any(o), servers)
		}
	})
	for _, left := range serversIn(object(bootstrap).field("dynamic_resources")) { // the new control plane takes its place
		delete(servers, left)
	}
	maps.Copy(out, servers)
	rows, _ := static.field("clusters").([]any)
	for before := -1; before != len(out); {
		before = len(out)
		for _, row := range rows {
			if cluster, ok := row.(map[string]any); ok && out[object(cluster).text("name")] {
				nameClusters(cluster, out)
			}
		}
	}
	return out
}

// nameClusters adds the names in all fields for names of clusters.
func nameClusters(v any, to map[string]bool) {
	visit("", v, func(_ string, o object) {
		for key, value := range o {
			if !strings.Contains(strings.ToLower(key), "cluster") {
				continue
			}
			for _, name := range list(value) {
				if name, ok := name.(string); ok {
					to[name] = true
				}
			}
		}
	})
}
