package sitelist

import (
	"cmp"
	"fmt"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// fault is ill health that needs no request to show. The zero value means that there is none.
type fault struct {
	health, reason string
	// backend is set if the backends are the cause, and pending if a certificate is yet to come.
	backend, pending bool
	origin           Origin
}

// worsen returns the worse of the fault's health and another.
func (f fault) worsen(health string) string {
	if f.health != "" && rank(f.health) < rank(health) {
		return f.health
	}
	return health
}

func (f fault) addTo(x *wire.SiteTraffic) {
	if f.reason != "" && x.Reason != "" {
		f.reason += "; "
	}
	x.Health, x.Reason = f.worsen(x.Health), f.reason+x.Reason
}

// join returns the worse health of two faults, with the reasons of both.
func (f fault) join(other fault) fault {
	if f.reason == "" || other.reason == "" {
		return cmp.Or(f, other)
	}
	f.health = other.worsen(f.health)
	f.reason += "; " + other.reason
	return f
}

func (l *Live) fault(site *explain.Site) fault {
	return l.rejectedCertificate(site).join(l.servingFault(site))
}

// servingFault returns the fault of a site on the proxies that have accepted its certificates.
func (l *Live) servingFault(site *explain.Site) fault {
	if problem, pending := site.CertificateProblem(l.State, l.Tenant, l.Fleet, l.Now); problem != "" {
		return fault{health: wire.TrafficFailing, reason: problem, pending: pending, origin: FromCertificate}
	}
	if problem, blocksAll := site.ClientCAProblem(l.State, l.Tenant, l.Fleet, l.Now); blocksAll {
		return fault{health: wire.TrafficFailing, reason: problem, origin: FromSecret}
	}
	for _, name := range site.Credentials {
		// The figures cannot tell these 401s from wrong passwords.
		if secret, ok := l.State.Secret(l.Tenant, name); !ok || !fsm.Serves(secret, l.Fleet) {
			reason := fmt.Sprintf("the fleet has no secret %s, so its users cannot log in", name)
			return fault{health: wire.TrafficFailing, reason: reason, origin: FromSecret}
		}
	}
	if site.Maintenance { // the backends are expected to be down
		return fault{}
	}
	backends := l.backendFault(site.Clusters)
	if site.RedirectLoop == "" || backends.health == wire.TrafficFailing {
		return backends
	}
	loop := fault{health: wire.TrafficDegraded, reason: "redirect loop: " + site.RedirectLoop + " redirects to itself", origin: FromRedirectLoop}
	if site.AllPathsLoop {
		loop.health = wire.TrafficFailing
	}
	return loop
}

// backendFault is failing if no cluster has a healthy endpoint on most proxies, and degraded if some
// endpoint is unhealthy or rejected. A cluster whose unhealthy endpoints serve their requests is not down.
func (l *Live) backendFault(clusters []string) fault {
	down, reason := 0, ""
	origin := FromRequests
	var rejected fault
	for _, name := range clusters {
		name = l.servingCluster(name)
		cluster, _ := l.Revision.Resource(fsm.TypeCluster, name)
		if text := l.rejectedBackend(cluster); text != "" {
			rejected = fault{health: wire.TrafficDegraded, reason: text, backend: true}
		}
		if service := l.emptyService(cluster); service != "" {
			down, reason = down+1, "service "+service+" has no endpoints"
			origin = FromEndpoints
		} else if h := l.Routes.Unhealthy[l.StatName(name, cluster.GetBody())]; h != nil {
			if h.Succeeded {
				reason = cmp.Or(reason, "the health check of "+backendName(name)+" fails although requests succeed; check its path")
				continue
			}
			if h.Total == 1 {
				reason = cmp.Or(reason, "the only endpoint of "+backendName(name)+" is unhealthy")
			}
			reason = cmp.Or(reason, fmt.Sprintf("%d of %d endpoints of %s are unhealthy", h.Total-h.Healthy, h.Total, backendName(name)))
			if 2*int(h.ProxiesWithNone) > l.Routes.Reporting {
				down++
			}
		} else if service := l.missingService(cluster); service != "" {
			reason = cmp.Or(reason, "service "+service+" has no endpoints yet, or they were deleted")
		}
	}
	switch {
	case reason == "":
		return rejected
	case down == len(clusters):
		return rejected.join(fault{health: wire.TrafficFailing, reason: "no healthy backend: " + reason, backend: true, origin: origin})
	}
	return rejected.join(fault{health: wire.TrafficDegraded, reason: reason, backend: true})
}

// servingCluster returns the member that gets the requests of a cluster with a standby, and any other
// cluster itself.
func (l *Live) servingCluster(name string) string {
	primary, standby := generated.SplitStandby(name)
	if standby == "" {
		return name
	}
	cluster, _ := l.Revision.Resource(fsm.TypeCluster, primary)
	if l.emptyService(cluster) != "" || l.missingService(cluster) != "" {
		return standby
	}
	return primary
}

// backendName shortens the name of a generated cluster to that of its Service or Backend.
func backendName(cluster string) string {
	if namespace, name, ok := generated.ParseCluster(cluster); ok {
		return wire.ScopedName(namespace, name)
	}
	return cluster
}

// emptyService returns a cluster's service if its list of endpoints is empty. A missing list proves
// nothing, because proxies keep the endpoints of a deleted service.
func (l *Live) emptyService(cluster *fsmpb.Resource) string {
	for _, ref := range cluster.GetReferences() {
		if ref.GetKind() == fsmpb.Reference_ENDPOINTS && ref.GetOurs() {
			if e, ok := l.State.Endpoints(l.Tenant, ref.GetName()); ok && !fsm.HasEndpoints(e.GetBody()) {
				return ref.GetName()
			}
		}
	}
	return ""
}

// missingService returns a cluster's service if it has no list of endpoints. Running proxies may still
// have a deleted one, so the site is only degraded, which raises no alert.
func (l *Live) missingService(cluster *fsmpb.Resource) string {
	for _, ref := range cluster.GetReferences() {
		if ref.GetKind() == fsmpb.Reference_ENDPOINTS && ref.GetOurs() {
			if _, ok := l.State.Endpoints(l.Tenant, ref.GetName()); !ok {
				return ref.GetName()
			}
		}
	}
	return ""
}
