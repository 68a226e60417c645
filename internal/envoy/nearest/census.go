package nearest

import (
	"cmp"
	"maps"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
)

// census counts proxies, endpoints or weights by their place.
type census map[Place]int

// count returns the sum for the places that match.
func (c census) count(matches func(Place) bool) (sum int) {
	for at, n := range c {
		if matches(at) {
			sum += n
		}
	}
	return sum
}

func (c census) total() int { return c.count(func(Place) bool { return true }) }

// places returns the places in the order of their names.
func (c census) places() []Place {
	return slices.SortedFunc(maps.Keys(c), func(a, b Place) int {
		return cmp.Or(cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.Region, b.Region))
	})
}

// fleetProxies describes the connected proxies of a fleet.
type fleetProxies struct {
	places census
	// hasEnvoys means that not all of them are gRPC clients.
	hasEnvoys bool
}

func (a *Advisor) proxiesOf(fleet string) fleetProxies {
	proxies, known := a.proxies[fleet]
	if known {
		return proxies
	}
	proxies.places = census{}
	for row := range a.st.ProxiesOf(a.tenant, fleet) {
		if len(row.Streams) > 0 {
			proxies.places[PlaceOf(row.Locality)]++
			proxies.hasEnvoys = proxies.hasEnvoys || !proxyless.IsGRPC(row.Build)
		}
	}
	a.proxies[fleet] = proxies
	return proxies
}

// proxiesUsing counts the connected proxies of all fleets that use one of this fleet's services.
func (a *Advisor) proxiesUsing(service string) census {
	if a.users == nil {
		var services []string
		if revision, exists := a.st.Revision(a.tenant, a.fleet, 0); exists {
			for cluster := range revision.Resources(fsm.TypeCluster) {
				services = append(services, ServiceOf(cluster))
			}
		}
		a.users = a.st.FleetsUsing(a.tenant, fsmpb.Reference_ENDPOINTS, services)
	}
	all := census{}
	for _, fleet := range a.users[service] {
		for at, n := range a.proxiesOf(fleet).places {
			all[at] += n
		}
	}
	return all
}

// primaries describes the endpoints of a service that get its requests while all goes well: the usable ones
// with the best priority.
type primaries struct {
	name      string
	endpoints census
	// endpointWeights and localityWeights sum the weights that the endpoints and their localities have.
	endpointWeights, localityWeights census
	// bySource divides endpoints by the name of their source, which is empty for manual ones.
	bySource map[string]census
}

func (a *Advisor) primaryEndpoints(service string) primaries {
	row, _ := a.st.Endpoints(a.tenant, service)
	assignment, sources := fsm.ServedEndpoints(row)
	byPriority := map[uint64]primaries{}
	position := -1
	for group := range encoded.Values(assignment, encoded.AssignmentLocalities) {
		priority, at := encoded.Uint(group, encoded.LocalityPriority), placeOfGroup(group)
		localityWeight := weightOf(group, encoded.LocalityWeight)
		for item := range encoded.Values(group, encoded.LocalityItems) {
			position++
			health := corev3.HealthStatus(encoded.Uint(item, encoded.ItemHealth))
			if health != corev3.HealthStatus_UNKNOWN && health != corev3.HealthStatus_HEALTHY {
				continue
			}
			if _, exists := byPriority[priority]; !exists {
				byPriority[priority] = primaries{service, census{}, census{}, census{}, map[string]census{}}
			}
			byPriority[priority].add(at, sourceAt(row, sources, position), weightOf(item, encoded.ItemWeight), localityWeight)
			localityWeight = 0 // it counts only once
		}
	}
	if len(byPriority) == 0 {
		return primaries{name: service}
	}
	return byPriority[slices.Min(slices.Collect(maps.Keys(byPriority)))]
}

func (p primaries) add(at Place, source string, endpointWeight, localityWeight uint64) {
	p.endpoints[at]++
	p.endpointWeights[at] += int(max(1, endpointWeight))
	p.localityWeights[at] += int(localityWeight)
	if p.bySource[source] == nil {
		p.bySource[source] = census{}
	}
	p.bySource[source][at]++
}

// sourceAt returns the source of a served endpoint, or "" for a manual one. sources is the result of
// [fsm.ServedEndpoints], which is empty unless it has merged the endpoints.
func sourceAt(row *fsmpb.Endpoints, sources []string, position int) string {
	switch {
	case position < len(sources):
		return sources[position]
	case len(row.GetParts()) == 1:
		return row.GetParts()[0].GetSource()
	}
	return ""
}
