package nearest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/locality"
)

// Advisor explains why a preference does not work as intended in a fleet. It is for one goroutine.
type Advisor struct {
	st            *fsm.State
	tenant, fleet string
	// proxies caches the connected proxies of each fleet that a cluster with a preference has needed.
	proxies map[string]fleetProxies
	// users has the fleets that use each of this fleet's services. It is nil until it is needed.
	users map[string][]string
}

// NewAdvisor returns an advisor for the clusters of a fleet.
func NewAdvisor(st *fsm.State, tenant, fleet string) *Advisor {
	return &Advisor{st: st, tenant: tenant, fleet: fleet, proxies: map[string]fleetProxies{}}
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
	case service == "":
		return "the target is a list of addresses, which have no locality; use a service"
	case isTaken:
		return fmt.Sprintf("it needs the name %q, which a stored service has", p.Name(service))
	}
	return a.whyNothingIsNear(p, a.primaryEndpoints(service))
}

// needs returns the locality that a preference needs, and the flags that set it.
func (p Preference) needs() (fields, flags string) {
	if p == Region {
		return "a region", "--region"
	}
	return "a zone or a region", "--zone and --region"
}

// cannotLocate reports whether a place lacks all that the preference needs.
func (p Preference) cannotLocate(at Place) bool { return p.Relevant(at) == Place{} }

// withoutNearEndpoints returns the proxies for which all endpoints are distant.
func (p Preference) withoutNearEndpoints(proxies, endpoints census) census {
	distant := census{}
	for proxy, n := range proxies {
		if endpoints.count(func(at Place) bool { return p.distance(proxy, at) != elsewhere }) == 0 {
			distant[proxy] = n
		}
	}
	return distant
}

func (a *Advisor) whyNothingIsNear(p Preference, service primaries) string {
	fields, flags := p.needs()
	proxies, endpoints := a.proxiesOf(a.fleet).places, service.endpoints
	hasBoth := len(endpoints) > 0 && len(proxies) > 0
	switch {
	case len(endpoints) > 0 && endpoints.count(p.cannotLocate) == endpoints.total():
		return fmt.Sprintf("no endpoint of service %q has %s; %s", service.name, fields, a.remedies(p, service))
	case len(proxies) > 0 && proxies.count(p.cannotLocate) == proxies.total():
		return fmt.Sprintf("no connected proxy has %s; give their bootstraps or agents %s", fields, flags)
	case hasBoth && p.withoutNearEndpoints(proxies, endpoints).total() == proxies.total():
		return fmt.Sprintf("no connected proxy shares %s with an endpoint of service %q", fields, service.name)
	}
	return ""
}

// WhyPartlyIneffective returns the reason why a cluster's preference misses at least half of the endpoints
// or of the proxies, or "". Fewer are common, such as the proxies of a region without endpoints. It is for
// clusters for which [Advisor.WhyIneffective] has no reason.
func (a *Advisor) WhyPartlyIneffective(cluster *fsmpb.Resource) string {
	p, _ := Of(cluster)
	if !p.Valid() {
		return ""
	}
	service := a.primaryEndpoints(ServiceOf(cluster))
	proxies, endpoints := a.proxiesOf(a.fleet).places, service.endpoints
	if len(endpoints) == 0 {
		return ""
	}
	fields, flags := p.needs()
	if n := endpoints.count(p.cannotLocate); 2*n >= endpoints.total() {
		return fmt.Sprintf("%d of the %d endpoints of service %q lack %s; %s",
			n, endpoints.total(), service.name, fields, a.remedies(p, service))
	}
	distant := p.withoutNearEndpoints(proxies, endpoints)
	if len(distant) == 0 || 2*distant.total() < proxies.total() {
		return ""
	}
	share := fmt.Sprintf("%d of %d connected proxies", distant.total(), proxies.total())
	located := slices.DeleteFunc(distant.places(), p.cannotLocate)
	if len(located) == 0 {
		return fmt.Sprintf("%s lack %s; give their bootstraps or agents %s", share, fields, flags)
	}
	example := slices.MaxFunc(located, func(a, b Place) int { return cmp.Compare(distant[a], distant[b]) })
	return fmt.Sprintf("%s, such as those in %.100q, are near no endpoint of service %q; check their %s",
		share, strings.Trim(example.Region+"/"+example.Zone, "/"), service.name, flags)
}

// remedies says how to give a locality to the endpoints that lack one, for each of their sources.
func (a *Advisor) remedies(p Preference, service primaries) string {
	fields, flags := p.needs()
	var remedies []string
	for _, name := range slices.Sorted(maps.Keys(service.bySource)) {
		if service.bySource[name].count(p.cannotLocate) == 0 {
			continue
		}
		if source, exists := a.st.Source(a.tenant, name); exists {
			remedies = append(remedies, fmt.Sprintf("in source %q, set %s to %s", name, fields, locality.Choices(source.GetSpec())))
		} else {
			remedies = append(remedies, fmt.Sprintf(`use %s of "ecpctl endpoints put", or the locality in its file`, flags))
		}
	}
	return strings.Join(remedies, "; ")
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
