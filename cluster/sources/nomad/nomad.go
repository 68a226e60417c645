package nomad

import (
	"encoding/json"
	"net/url"

	"github.com/org/envoy-control-plane/cluster/sources/blocking"
	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/internal/envoy/locality"
)

// Open makes a registry of a Nomad. It connects to nothing yet.
func Open(t registry.Target) (registry.Registry, error) {
	return blocking.Open(t, blocking.Kind{
		Name: "Nomad", Path: "/v1/service/", Namespaces: true, MaxWaiting: 70, Parse: parse, Health: health,
		Query: url.Values{"namespace": {t.Spec.GetNamespace()}},
	})
}

func parse(answer []byte, placed registry.Endpoint) (out []blocking.Instance, err error) {
	var registrations []struct {
		ID         string
		AllocID    string
		Address    string
		Port       int
		Tags       []string
		Datacenter string
	}
	err = json.Unmarshal(answer, &registrations)
	for _, r := range registrations {
		id := instanceID(r.AllocID, r.ID)
		one := blocking.Instance{Endpoint: placed, Host: r.Address, Port: r.Port, Tags: r.Tags, ID: id}
		one.Region, one.Zone = locality.Instance{NomadDatacenter: r.Datacenter}.Resolve(placed.Region, placed.Zone)
		out = append(out, one)
	}
	return out, err
}
