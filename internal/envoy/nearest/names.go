package nearest

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
)

// Names says which derived names the clusters of a tenant may use. The zero value allows none.
type Names struct {
	// finalized means that all nodes know derived names. An older one would serve no endpoints under them.
	finalized bool
	// stored has the sorted names of the services that look derived. Such a service keeps its name, so a
	// cluster that derived the same one would get that service's endpoints.
	stored []string
}

// NamesOf returns the names that a tenant's clusters may use. It reads the names of all its services.
func NamesOf(st *fsm.State, tenant string) Names {
	if st.FeatureLevel() < fsm.LevelNearest {
		return Names{}
	}
	names := Names{finalized: true}
	for e := range st.EndpointsOf(tenant, "") {
		if IsDerived(e.Service) {
			names.stored = append(names.stored, e.Service)
		}
	}
	return names
}

// Equal reports whether both values allow the same names.
func (n Names) Equal(other Names) bool {
	return n.finalized == other.finalized && slices.Equal(n.stored, other.stored)
}

// For returns the derived name with which a resource is served, or "" if it is served as it is stored.
func (n Names) For(r *fsmpb.Resource) string {
	if !n.finalized {
		return ""
	}
	p, _ := Of(r)
	service := ServiceOf(r)
	if !p.Valid() || service == "" {
		return ""
	}
	if _, isTaken := slices.BinarySearch(n.stored, p.Name(service)); isTaken {
		return ""
	}
	return p.Name(service)
}

// Served returns a resource as proxies get it. That is r itself, unless it has a derived name.
func (n Names) Served(r *fsmpb.Resource) *fsmpb.Resource {
	name := n.For(r)
	if name == "" {
		return r
	}
	out := proto.CloneOf(r)
	for _, ref := range out.References {
		if ref.Kind == fsmpb.Reference_ENDPOINTS {
			ref.Name = name
		}
	}
	rename := func(config []byte) []byte {
		return encoded.Append(encoded.Without(config, encoded.EDSService), encoded.EDSService, []byte(name))
	}
	out.Body = encoded.Replace(r.Body, rename, encoded.ClusterEDS)
	out.Hash = fsm.ResourceHash(out.Body, r.Aliases, r.TtlMs)
	out.Version = fsm.Version(r.Index, out.Hash)
	return out
}

// Content is like [fsm.State.Content] for a resource of a proxy, but also finds the results of
// [Names.Served] and [Rank].
func Content(st *fsm.State, proxy *fsmpb.Proxy, url, name, version string) ([]byte, bool) {
	tenant, fleet := proxy.GetTenant(), proxy.GetFleet()
	if body, ok := st.Content(tenant, fleet, &fsmpb.ResourceKey{TypeUrl: url, Name: name}, version); ok {
		return body, true
	}
	hash := fsm.VersionHash(version)
	switch url {
	case fsm.TypeEndpoints:
		service, p := Split(name)
		if e, exists := st.Endpoints(tenant, service); exists && p != "" {
			assignment, _ := fsm.ServedEndpoints(e)
			body, current := Rank(name, assignment, e.Index, ProxyOf(proxy.GetLocality(), proxy.GetBuild()))
			return body, fsm.VersionHash(current) == hash
		}
	case fsm.TypeCluster:
		// The version decides, so it does not matter whether the name is still allowed.
		all := Names{finalized: true}
		for revision := range st.Revisions(tenant, fleet, 0) {
			stored, _ := revision.Resource(url, name)
			if served := all.Served(stored); served != stored && fsm.VersionHash(served.Version) == hash {
				return served.Body, true
			}
		}
	}
	return nil, false
}
