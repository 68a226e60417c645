package nearest

import (
	"fmt"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
)

// overloadFactor is how many times its share of the weight a zone or a region may have as its share of the
// proxies.
const overloadFactor = 2

// Overload describes the zone or region whose endpoints a cluster's preference overloads most, with a
// remedy, or returns "". It is for clusters for which [Advisor.WhyIneffective] has no reason.
func (a *Advisor) Overload(cluster *fsmpb.Resource) string {
	p, _ := Of(cluster)
	if !p.Valid() {
		return ""
	}
	service := a.primaryEndpoints(ServiceOf(cluster))
	proxies := a.proxiesOf(a.fleet)
	weights := service.endpointWeights
	byLocality := encoded.Last(cluster.Body, encoded.ClusterBalancing, encoded.BalancingByLocality) != nil
	if byLocality || !proxies.hasEnvoys { // gRPC always divides its calls by the weights of the localities
		weights = service.localityWeights
	}

	region := Region.worstOverload(proxies.places, service, weights)
	if region != "" && Region.worstOverload(a.proxiesUsing(service.name), service, weights) == "" {
		region = "" // other fleets, such as one for each region, use the remaining endpoints
	}
	zone := ""
	if p == Zone {
		zone = Zone.worstOverload(proxies.places, service, weights)
	}
	allHaveRegions := service.endpoints.count(Region.cannotLocate) == 0
	regionHelps := region == "" && allHaveRegions && a.whyNothingIsNear(Region, service) == ""
	switch {
	case zone != "" && regionHelps:
		return zone + "; add endpoints there, or use --prefer region"
	case zone != "":
		return zone + "; add endpoints there, or use --without prefer"
	case region != "" && (p == Region || allHaveRegions): // otherwise, proxies may be near by their zone alone
		return region + "; add endpoints there, or use --without prefer"
	}
	return ""
}

// worstOverload describes the zone or region, as p says, whose share of the proxies most exceeds its share
// of the weights. It returns "" if none exceeds overloadFactor.
func (p Preference) worstOverload(proxies census, service primaries, weights census) string {
	allProxies, allEndpoints, allWeight := proxies.total(), service.endpoints.total(), weights.total()
	description, worst := "", float64(overloadFactor)
	for _, area := range weights.places() {
		name, within := area.Zone, sameZone
		if p == Region {
			name, within = area.Region, sameRegion
		}
		isNear := func(at Place) bool { return p.distance(area, at) == within }
		nearProxies, nearEndpoints, nearWeight := proxies.count(isNear), service.endpoints.count(isNear), weights.count(isNear)
		if nearProxies == 0 || nearWeight == 0 {
			continue
		}
		load := float64(nearProxies*allWeight) / float64(nearWeight*allProxies)
		if load <= worst {
			continue
		}
		share := fmt.Sprintf("%d of the %d endpoints", nearEndpoints, allEndpoints)
		if nearWeight*allEndpoints != nearEndpoints*allWeight {
			share = fmt.Sprintf("%.2g%% of the weight", 100*float64(nearWeight)/float64(allWeight))
		}
		worst = load
		description = fmt.Sprintf("%s %q has %d of %d proxies, but only %s of service %q",
			p, name, nearProxies, allProxies, share, service.name)
	}
	return description
}
