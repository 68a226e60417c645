// Package locality interprets the region and the zone of a service discovery source. Each is either a
// name, or a selector that reads the name from every instance. A selector that finds nothing leaves the
// field empty, because a literal "meta.zone" would put all instances into one zone. It has no state.
package locality

import (
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The selectors.
const (
	labelPrefix     = "meta."
	consulLocality  = "consul.locality"
	nomadDatacenter = "nomad.datacenter"
)

// Consul is the Locality of a service or a node in Consul's API.
type Consul struct{ Region, Zone string }

// Instance is what a registry says about the location of an instance. The zero value says nothing.
type Instance struct {
	// Label returns the value of a label, or "". It is nil if the registry has no labels.
	Label           func(key string) string
	Consul          Consul
	NomadDatacenter string
}

// Resolve returns the instance's region and zone, given the settings of its service.
func (i Instance) Resolve(regionSetting, zoneSetting string) (region, zone string) {
	return i.resolve(regionSetting, i.Consul.Region), i.resolve(zoneSetting, i.Consul.Zone)
}

func (i Instance) resolve(setting, inConsul string) string {
	key, isLabel := LabelKey(setting)
	switch {
	case isLabel && i.Label == nil:
		return ""
	case isLabel:
		return i.Label(key)
	case setting == consulLocality:
		return inConsul
	case setting == nomadDatacenter:
		return i.NomadDatacenter
	}
	return setting
}

// LabelKey returns the label that a setting selects, if it selects one.
func LabelKey(setting string) (key string, isLabel bool) {
	return strings.CutPrefix(setting, labelPrefix)
}

// WhyEmpty returns the reason why a source can find nothing for a setting, or "".
func WhyEmpty(spec *fsmpb.SourceSpec, setting string) string {
	kind := spec.GetKind()
	key, isLabel := LabelKey(setting)
	hasLabels := kind != "dns" && kind != "nomad"
	readsPods := kind == "kubernetes" && spec.GetReach() != "nodes"
	switch {
	case setting == consulLocality && kind != "consul":
		return "it needs a Consul source"
	case setting == nomadDatacenter && kind != "nomad":
		return "it needs a Nomad source"
	case isLabel && !hasLabels:
		return "this kind of source has no labels"
	case isLabel && key == "":
		return "it names no label"
	case readsPods && setting == labelPrefix+"topology.kubernetes.io/region":
		return "only reach: nodes reads the labels of nodes, and the Service is unlikely to have this one"
	}
	return ""
}

// Choices lists the settings that can give a locality to the instances of a source.
func Choices(spec *fsmpb.SourceSpec) string {
	switch spec.GetKind() {
	case "consul":
		return consulLocality + ", meta.KEY or a name"
	case "nomad":
		return nomadDatacenter + " or a name"
	case "http":
		return "meta.KEY or a name"
	case "kubernetes":
		return "meta.KEY or a name (the zone defaults to the nodes' label topology.kubernetes.io/zone)"
	}
	return "a name"
}
