package kubernetes

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/locality"
)

// labelKeysOf returns the labels from which a source reads localities.
func labelKeysOf(spec *fsmpb.SourceSpec) (keys []string) {
	for _, s := range spec.GetServices() {
		placed := registry.Placed(spec, s)
		for _, setting := range []string{placed.Region, placed.Zone} {
			if key, isLabel := locality.LabelKey(setting); isLabel && !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// localityLabels returns those of an object's labels that the source reads. The others would cost memory,
// and their changes would cause needless results.
func (v *view) localityLabels(all map[string]string) map[string]string {
	if len(v.labelKeys) == 0 {
		return nil
	}
	labels := map[string]string{}
	for _, key := range v.labelKeys {
		labels[key] = all[key]
	}
	return labels
}

// locality returns the region and the zone of a place, given the settings of its service.
func (p place) locality(regionSetting, zoneSetting string) (region, zone string) {
	region, zone = locality.Instance{Label: p.label}.Resolve(regionSetting, zoneSetting)
	if zoneSetting == "" {
		zone = p.zone.Value()
	}
	return region, zone
}

// label returns a label of the Service, or else of the node. Of a pod's node, only the zone is known.
func (p place) label(key string) string {
	if key == corev1.LabelTopologyZone {
		return cmp.Or(p.serviceLabels[key], p.zone.Value())
	}
	return cmp.Or(p.serviceLabels[key], p.nodeLabels[key])
}
