package wire

// RouteMap is a page of a fleet's routes, grouped by listener and host. A listener or host can appear
// on several pages, each time with some of its routes.
type RouteMap struct {
	Revision  uint64           `json:"revision"`
	Listeners []MappedListener `json:"listeners"`
	// Clusters describes each cluster that this page or the parameter "first" names.
	Clusters []MappedCluster `json:"clusters"`
	// Hosts and Routes count the results on all pages.
	Hosts  int `json:"hosts"`
	Routes int `json:"routes"`
	// Truncated means that the fleet has too many routes to consider them all.
	Truncated bool   `json:"truncated,omitempty"`
	Next      string `json:"next,omitempty"`
	// Missing names the nodes whose proxies are not in the routes' traffic.
	Missing []MissingNode `json:"missing,omitempty"`
}

// MappedListener is a listener in a [RouteMap].
type MappedListener struct {
	Name    string       `json:"name"`
	Address string       `json:"address"`
	Hosts   []MappedHost `json:"hosts"`
}

// MappedHost is a virtual host, or a filter chain that has none.
type MappedHost struct {
	// ID is opaque, and stays the same when other hosts change.
	ID string `json:"id"`
	// Protocol is the scheme of a URL for the host: http, https, tls, tcp or udp.
	Protocol string `json:"protocol"`
	// Hostnames are the first domains or TLS server names, preferring those that match the search.
	// MoreHostnames counts the rest.
	Hostnames     []string `json:"hostnames"`
	MoreHostnames int      `json:"more_hostnames,omitempty"`
	// Notes are further conditions, such as the filter chain's match and the routing scope.
	Notes []string `json:"notes,omitempty"`
	// Problem says why the configuration makes connections to the host fail.
	Problem string `json:"problem,omitempty"`
	// RouteCount is the number of all the host's routes, on any page and regardless of the search.
	RouteCount int           `json:"route_count"`
	Routes     []MappedRoute `json:"routes"`
}

// MappedRoute is a route. A host without routes has one that says what happens instead.
type MappedRoute struct {
	// ID is opaque.
	ID string `json:"id"`
	// Position is the route's place in its host, from 1. Envoy uses the first route that matches.
	Position int    `json:"position"`
	Name     string `json:"name,omitempty"`
	// Match describes the path matcher. Conditions describe the other matchers.
	Match      string   `json:"match,omitempty"`
	Conditions []string `json:"conditions,omitempty"`
	// Description says in words what a route matches that the control plane has added to those of the
	// documents. Expression is the whole regular expression for its path, which Match may shorten. Both
	// are set only if the request has describe=true.
	Description string `json:"description,omitempty"`
	Expression  string `json:"expression,omitempty"`
	// Document is the ID of the document that generated the route.
	Document string `json:"document,omitempty"`
	// Policies are the IDs of the route's effective policies.
	Policies []string `json:"policies,omitempty"`
	// Outcome is a value of [Explanation.Outcome]. Detail describes each but ExplainForward.
	Outcome  string          `json:"outcome"`
	Detail   string          `json:"detail,omitempty"`
	Backends []MappedBackend `json:"backends,omitempty"`
	// Problem says why the route's own configuration makes requests fail.
	Problem string `json:"problem,omitempty"`
	// Metrics is nil if the route has no stat_prefix. Traffic is as in [SiteRule], and is set only for
	// routes with Metrics, if the request has a window.
	Metrics *RouteMetrics `json:"metrics,omitempty"`
	Traffic *SiteTraffic  `json:"traffic,omitempty"`
}

// MappedBackend is a cluster that receives a route's requests in proportion to its weight.
type MappedBackend struct {
	Cluster string `json:"cluster"`
	Weight  uint32 `json:"weight"`
}

// MappedCluster is a cluster in a [RouteMap].
type MappedCluster struct {
	Name string `json:"name"`
	// Service is set if the cluster gets its endpoints from this control plane.
	Service string `json:"service,omitempty"`
	// Endpoints are the first of the cluster's current addresses. MoreEndpoints counts the rest.
	Endpoints     []string `json:"endpoints"`
	MoreEndpoints int      `json:"more_endpoints,omitempty"`
	// Problem says why the configuration makes requests to the cluster fail.
	Problem string `json:"problem,omitempty"`
	// Unknown says why the endpoints cannot be determined from the stored resources.
	Unknown string `json:"unknown,omitempty"`
}
