package nearest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
)

// overloadFactor is how many times its share of the endpoints a zone may have as its share of the proxies.
const overloadFactor = 2

// Advisor explains why a preference does not work as intended in a fleet. It is for one goroutine.
type Advisor struct {
	st            *fsm.State
	tenant, fleet string
	// proxies counts the connected proxies. It is nil until a cluster with a preference needs it.
	proxies census
}

// NewAdvisor returns an advisor for the clusters of a fleet.
func NewAdvisor(st *fsm.State, tenant, fleet string) *Advisor {
	return &Advisor{st: st, tenant: tenant, fleet: fleet}
}

// census counts proxies or endpoints by their place.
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

func (a *Advisor) connectedProxies() census {
	if a.proxies == nil {
		a.proxies = census{}
		for row := range a.st.ProxiesOf(a.tenant, a.fleet) {
			if len(row.Streams) > 0 {
				a.proxies[PlaceOf(row.Locality)]++
			}
		}
	}
	return a.proxies
}

// primaryEndpoints counts the endpoints of a service that get its requests while all goes well: the
// usable ones with the best priority.
func (a *Advisor) primaryEndpoints(service string) census {
	row, _ := a.st.Endpoints(a.tenant, service)
	assignment, _ := fsm.ServedEndpoints(row)
	byPriority := map[uint64]census{}
	for group := range encoded.Values(assignment, encoded.AssignmentLocalities) {
		priority, at := encoded.Uint(group, encoded.LocalityPriority), placeOfGroup(group)
		for item := range encoded.Values(group, encoded.LocalityItems) {
			health := corev3.HealthStatus(encoded.Uint(item, encoded.ItemHealth))
			if health != corev3.HealthStatus_UNKNOWN && health != corev3.HealthStatus_HEALTHY {
				continue
			}
			if byPriority[priority] == nil {
				byPriority[priority] = census{}
			}
			byPriority[priority][at]++
		}
	}
	if len(byPriority) == 0 {
		return nil
	}
	return byPriority[slices.Min(slices.Collect(maps.Keys(byPriority)))]
}

// WhyIneffective returns the reason why a cluster's preference changes nothing, or "". The lack of any
// endpoints or proxies is no reason, because it says nothing about those that will come.
func (a *Advisor) WhyIneffective(cluster *fsmpb.Resource) string {
	p, found := Of(cluster)
	if !found {
		return ""
	}
	service := ServiceOf(cluster)
	_, isTaken := a.st.Endpoints(a.tenant, p.Name(service))
	switch {
	case !p.Valid():
		return fmt.Sprintf("the field prefer in the metadata %s must be zone or region, not %.40q", Namespace, p)
	case a.st.FeatureLevel() < fsm.LevelNearest:
		return fmt.Sprintf("nodes ignore it below feature level %d; finalize the upgrade", fsm.LevelNearest)
	case service == "":
		return "the target is a list of addresses, which have no locality; use a service"
	case isTaken:
		return fmt.Sprintf("it needs the name %q, which a stored service has", p.Name(service))
	}
	return p.whyNothingIsNear(service, a.connectedProxies(), a.primaryEndpoints(service))
}

func (p Preference) whyNothingIsNear(service string, proxies, endpoints census) string {
	locality, flags := "a zone or a region", "--zone and --region"
	if p == Region {
		locality, flags = "a region", "--region"
	}
	isKnown := func(at Place) bool { return p.Relevant(at) != Place{} }
	hasNearEndpoint := func(proxy Place) bool {
		return endpoints.count(func(at Place) bool { return p.distance(proxy, at) != elsewhere }) > 0
	}
	switch {
	case len(endpoints) > 0 && endpoints.count(isKnown) == 0:
		return fmt.Sprintf("no endpoint of service %q has %s", service, locality)
	case len(proxies) > 0 && proxies.count(isKnown) == 0:
		return fmt.Sprintf("no connected proxy has %s; give their bootstraps or agents %s", locality, flags)
	case len(endpoints) > 0 && len(proxies) > 0 && proxies.count(hasNearEndpoint) == 0:
		return fmt.Sprintf("no connected proxy shares %s with an endpoint of service %q", locality, service)
	}
	return ""
}

// Overload describes the zone whose endpoints a cluster's preference overloads most, or returns "".
func (a *Advisor) Overload(cluster *fsmpb.Resource) string {
	if p, _ := Of(cluster); p != Zone {
		return ""
	}
	service := ServiceOf(cluster)
	proxies, endpoints := a.connectedProxies(), a.primaryEndpoints(service)
	allProxies, allEndpoints := proxies.total(), endpoints.total()
	byName := func(a, b Place) int { return cmp.Or(cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.Region, b.Region)) }
	description, worst := "", float64(overloadFactor)
	for _, zone := range slices.SortedFunc(maps.Keys(endpoints), byName) {
		if zone.Zone == "" {
			continue
		}
		isInZone := func(at Place) bool { return Zone.distance(zone, at) == sameZone }
		nearProxies, nearEndpoints := proxies.count(isInZone), endpoints.count(isInZone)
		if nearProxies == 0 {
			continue
		}
		if load := float64(nearProxies*allEndpoints) / float64(nearEndpoints*allProxies); load > worst {
			worst = load
			description = fmt.Sprintf("zone %q has %d of %d proxies, but only %d of the %d endpoints of service %q",
				zone.Zone, nearProxies, allProxies, nearEndpoints, allEndpoints, service)
		}
	}
	return description
}

// Pitfalls returns the settings of a revision's cluster that work badly with its preference.
func Pitfalls(revision *fsm.Revision, cluster *fsmpb.Resource) (pitfalls []string) {
	var c clusterv3.Cluster
	if p, _ := Of(cluster); !p.Valid() || proto.Unmarshal(cluster.Body, &c) != nil {
		return nil
	}
	if revision.IsGenerated(cluster.Name) {
		// The translator avoids the other pitfalls. Envoy's TCP proxy cannot retry at the next priority, so
		// connections fail each time that the ejection of a dead endpoint expires.
		isTCP := c.OutlierDetection != nil && len(c.TypedExtensionProtocolOptions) == 0
		if isTCP && ServiceOf(cluster) != "" && len(c.HealthChecks) == 0 {
			return []string{"TCP connections are not retried farther away, so some keep failing while nearby " +
				"endpoints are down; add healthCheck.active to the BackendTrafficPolicy"}
		}
		return nil
	}
	if c.LbPolicy == clusterv3.Cluster_RING_HASH || c.LbPolicy == clusterv3.Cluster_MAGLEV {
		pitfalls = append(pitfalls, "with consistent hashing, proxies in different places choose different endpoints for the same key")
	}
	keepsDeadEndpoints := len(c.HealthChecks) == 0 && c.GetOutlierDetection().GetMaxEjectionPercent().GetValue() < 100
	if keepsDeadEndpoints && !servesOnlyGRPCClients(revision) {
		pitfalls = append(pitfalls, "Envoy keeps using nearby endpoints that are down; add health_checks, or outlier_detection "+
			"with max_ejection_percent: 100, and give the routes a retry_priority of previous_priorities")
	}
	return pitfalls
}

// servesOnlyGRPCClients reports whether a revision has listeners, and all of them are API listeners. gRPC
// fails over as soon as it cannot connect.
func servesOnlyGRPCClients(revision *fsm.Revision) bool {
	for listener := range revision.Resources(fsm.TypeListener) {
		if encoded.Last(listener.Body, encoded.ListenerAPI) == nil {
			return false
		}
	}
	return revision.Len(fsm.TypeListener) > 0
}
