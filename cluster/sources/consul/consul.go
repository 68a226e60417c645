package consul

import (
	"cmp"
	"encoding/json"
	"net/url"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/sources/blocking"
	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/internal/envoy/locality"
)

// Open makes a registry of a Consul. It connects to nothing yet.
func Open(t registry.Target) (registry.Registry, error) {
	// Consul matches tags in any case, so both the wanted tags and those of instances are lowercased.
	t.Spec = proto.CloneOf(t.Spec)
	for _, s := range t.Spec.GetServices() {
		s.Tag = strings.ToLower(s.GetTag())
	}
	return blocking.Open(t, blocking.Kind{
		Name: "Consul", Path: "/v1/health/service/", MaxWaiting: 150, Parse: parse,
		Query: url.Values{"dc": {t.Spec.GetDatacenter()}, "ns": {t.Spec.GetNamespace()}},
		Causes: map[string]string{
			"No path to datacenter":     "the datacenter is unknown or unreachable",
			"Consul Enterprise feature": "namespaces require Consul Enterprise",
		},
	})
}

// parse returns the instances, and marks those with a critical check and those that an operator has
// excluded: by maintenance mode, or by a weight of 0 for the warning state.
func parse(answer []byte, placed registry.Endpoint) (out []blocking.Instance, err error) {
	var entries []struct {
		Node struct {
			Address  string
			Meta     map[string]string
			Locality locality.Consul
		}
		Service struct {
			Address  string
			Port     int
			Tags     []string
			Meta     map[string]string
			Locality locality.Consul
			Weights  struct{ Passing, Warning uint32 }
		}
		Checks []struct{ CheckID, Status string }
	}
	err = json.Unmarshal(answer, &entries)
	for _, e := range entries {
		one := blocking.Instance{Endpoint: placed, Host: cmp.Or(e.Service.Address, e.Node.Address), Port: e.Service.Port}
		for _, tag := range e.Service.Tags {
			one.Tags = append(one.Tags, strings.ToLower(tag))
		}
		weight := e.Service.Weights.Passing
		for _, check := range e.Checks {
			switch {
			case check.CheckID == "_node_maintenance", strings.HasPrefix(check.CheckID, "_service_maintenance:"):
				one.Excluded = true
			case check.Status == "warning":
				weight = e.Service.Weights.Warning
			case check.Status != "passing":
				one.Unhealthy = true
			}
		}
		if weight == 0 && !one.Unhealthy && e.Service.Weights.Passing > 0 { // Consul before 1.2.3 has no weights
			one.Excluded = true
		}
		one.Weight = cmp.Or(placed.Weight, weight)
		one.Region, one.Zone = locality.Instance{
			Label:  func(key string) string { return cmp.Or(e.Service.Meta[key], e.Node.Meta[key]) },
			Consul: cmp.Or(e.Service.Locality, e.Node.Locality),
		}.Resolve(placed.Region, placed.Zone)
		out = append(out, one)
	}
	return out, err
}
