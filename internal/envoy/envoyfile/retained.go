package envoyfile

import (
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// Retained returns the part of the bootstrap that Envoy keeps after the import, for validation, or
// nil if there is no bootstrap. Paths in it are those of the input: a cluster that moves to the
// fleet leaves a placeholder. Inline data is blanked, because it may contain private keys.
func (i *Imported) Retained() map[string]any {
	if i.Bootstrap == nil {
		return nil
	}
	rest, _ := copied(i.Bootstrap).(map[string]any)
	object(rest).remove("dynamic_resources")
	object(rest).object("node").remove("id")
	object(rest).object("node").remove("cluster")

	static := object(rest).object("static_resources")
	static.remove("listeners")
	staying, anyStays := Staying(i.Bootstrap, i.Sources), false
	clusters, _ := static.field("clusters").([]any)
	for n, row := range clusters {
		if cluster, _ := row.(keys); staying[object(cluster).text("name")] {
			anyStays = true
		} else {
			clusters[n] = keys{"name": "imported"}
		}
	}
	if !anyStays {
		static.remove("secrets")
	}
	visit("", rest, func(_ string, o object) {
		for _, field := range []string{"inline_string", "inline_bytes"} {
			if o.text(field) != "" {
				o.set("", field)
			}
		}
	})
	return rest
}

// checkStaticClusters reports the clusters that Envoy needs at startup, before it has contacted
// the control plane, and that the bootstrap does not define.
func (i *Importer) checkStaticClusters() (problems []Problem) {
	defined := []string{xdscluster.Name} // every generated bootstrap has this cluster
	for _, row := range list(i.bootstrap.object("static_resources").field("clusters")) {
		cluster, _ := row.(keys)
		defined = append(defined, object(cluster).text("name"))
	}
	for _, setting := range []string{"cluster_manager", "hds_config", "stats_sinks"} {
		visit("", i.bootstrap.field(setting), func(key string, o object) {
			names := []string{o.text("local_cluster_name"), o.text("tcp_cluster_name")}
			if Snake(key) == "envoy_grpc" {
				names = append(names, o.text("cluster_name"))
			}
			for _, name := range names {
				if name != "" && !slices.Contains(defined, name) {
					problems = append(problems, Problem{
						File:   i.bootstrapFile,
						Detail: fmt.Sprintf("%s: Envoy needs cluster %q at startup: define it in static_resources", setting, name),
					})
				}
			}
		})
	}
	return problems
}
