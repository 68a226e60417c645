package wire

// ExplainRequest describes a request whose routing is to be explained.
type ExplainRequest struct {
	// URL has the scheme http, https, tls, tcp or udp.
	URL string `json:"url"`
	// Method defaults to GET.
	Method string `json:"method,omitempty"`
	// Headers are the request's headers. Host overrides the URL's host, except in the TLS handshake.
	Headers map[string]string `json:"headers,omitempty"`
	// Revision 0 means the current revision.
	Revision uint64 `json:"revision,omitempty"`
}

// Values of [Explanation.Outcome].
const (
	// ExplainForward means that the proxy sends the request to a backend.
	ExplainForward = "forward"
	// ExplainRedirect means that the proxy responds with a redirect.
	ExplainRedirect = "redirect"
	// ExplainRespond means that the proxy responds without contacting a backend.
	ExplainRespond = "respond"
	// ExplainNoListener means that no listener or filter chain accepts the connection.
	ExplainNoListener = "no_listener"
	// ExplainNoRoute means that no virtual host or route matches.
	ExplainNoRoute = "no_route"
	// ExplainUnknown means that the outcome cannot be determined from the stored resources.
	ExplainUnknown = "unknown"
)

// Explanation says how a fleet's proxies handle a request. The fields for steps that the request
// does not reach are empty.
type Explanation struct {
	Revision uint64 `json:"revision"`
	Outcome  string `json:"outcome"`
	// Detail gives the reason for every outcome but ExplainForward.
	Detail      string `json:"detail,omitempty"`
	Listener    string `json:"listener,omitempty"`
	VirtualHost string `json:"virtual_host,omitempty"`
	// Route is the route's name, or its position, such as "routes[2]", if it has none.
	Route string `json:"route,omitempty"`
	// Match describes the route's path matcher, such as `prefix "/api"`.
	Match string `json:"match,omitempty"`
	// Document and Rule are the ID and the rule index of the document that generated the route.
	Document string `json:"document,omitempty"`
	Rule     *int   `json:"rule,omitempty"`
	// RouteMapIDs are the IDs in the [RouteMap] of the selected host, and then of its selected routes.
	RouteMapIDs []string `json:"route_map_ids,omitempty"`
	// Status is the HTTP status of a response from the proxy itself.
	Status   int    `json:"status,omitempty"`
	Location string `json:"location,omitempty"`
	// Path is the path and query that the backend receives.
	Path     string             `json:"path,omitempty"`
	Backends []ExplainedBackend `json:"backends,omitempty"`
	// OtherResponses are the shares of such requests that get a response other than the outcome.
	OtherResponses []ResponseShare `json:"other_responses,omitempty"`
	// Filters are active for the request, and may reject, answer or reroute it. They are not
	// evaluated: the outcome assumes that they pass the request on unchanged.
	Filters []string `json:"filters,omitempty"`
	// Policies are the IDs of the route's effective policies, and PolicyFeatures say what they require or
	// do. The outcome assumes that the request satisfies them.
	Policies       []string        `json:"policies,omitempty"`
	PolicyFeatures []PolicyFeature `json:"policy_features,omitempty"`
	// Skipped are earlier routes that do not match. If there are many, those whose path matches are
	// preferred, and MoreSkipped counts the rest.
	Skipped     []SkippedRoute `json:"skipped,omitempty"`
	MoreSkipped int            `json:"more_skipped,omitempty"`
	// Warnings name missing clusters, endpoints and secrets, and say if proxies serve another
	// revision.
	Warnings []string `json:"warnings,omitempty"`
	// Notes are other facts that affect the request.
	Notes []string `json:"notes,omitempty"`
	// Missing names the nodes that did not respond when asked for the backends' traffic.
	Missing []MissingNode `json:"missing,omitempty"`
}

// PolicyFeature is an effective setting of a policy.
type PolicyFeature struct {
	// Name is in snake case, such as "basic_auth".
	Name    string `json:"name"`
	Policy  string `json:"policy"`
	Summary string `json:"summary"`
}

// ExplainedBackend is a cluster that receives requests in proportion to its weight.
type ExplainedBackend struct {
	Cluster string `json:"cluster"`
	Weight  uint32 `json:"weight"`
	// Endpoints are the first of the cluster's current addresses. MoreEndpoints counts the rest.
	Endpoints     []string `json:"endpoints"`
	MoreEndpoints int      `json:"more_endpoints,omitempty"`
	// Path is set if this backend receives a path other than [Explanation.Path].
	Path string `json:"path,omitempty"`
	// Traffic is the cluster's live traffic from all routes.
	Traffic *ClusterTraffic `json:"traffic,omitempty"`
	// UnhealthyHosts come from the agents' last reports.
	UnhealthyHosts []UnhealthyEndpoint `json:"unhealthy_hosts,omitempty"`
}

// ResponseShare is a random share of requests that the proxy answers itself, as it does with 500 for
// an invalid backendRef.
type ResponseShare struct {
	Percent  float64 `json:"percent"`
	Status   int     `json:"status"`
	Location string  `json:"location,omitempty"`
}

// SkippedRoute is a route that does not match a request.
type SkippedRoute struct {
	Route  string `json:"route"`
	Reason string `json:"reason"`
}
