package explain

import (
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
)

// Stream is a route of a TCP or UDP proxy.
type Stream struct {
	// Route has all the hostnames, and lacks the fleet, the backends and the traffic.
	Route wire.StreamRoute
	// Clusters are those with a share of the traffic.
	Clusters []string
	// Secrets are needed to terminate TLS.
	Secrets []string
}

// addStream records the single route of a host, if it forwards connections or datagrams.
func (m *mapper) addStream(in *entrance, h *mappedHost, route wire.MappedRoute) {
	if route.Outcome != wire.ExplainForward || m.charge(siteBytes+clusterBytes*len(route.Backends)) != nil {
		return
	}
	stream := &Stream{
		Route: wire.StreamRoute{
			ID: routeID(h.ID, 0), Listener: h.listener, Address: h.address, Protocol: h.Protocol, Hostnames: h.Hostnames,
			Name: route.Name, Document: route.Document,
		},
		Clusters: siteRule(route, nil).Clusters,
	}
	for _, g := range in.gates {
		stream.Secrets = append(stream.Secrets, g.secrets...)
	}
	stream.Secrets = slices.Compact(slices.Sorted(slices.Values(stream.Secrets)))
	m.streams = append(m.streams, stream)
}
