package wire

// StreamRoute forwards the TCP connections, TLS connections or UDP datagrams of one listener.
type StreamRoute struct {
	// ID is the route's [MappedRoute.ID]. It is unique within the fleet.
	ID       string `json:"id"`
	Fleet    string `json:"fleet"`
	Listener string `json:"listener"`
	Address  string `json:"address"`
	// Protocol is tcp, tls or udp.
	Protocol string `json:"protocol"`
	// Hostnames are the first TLS server names, or "*". MoreHostnames counts the rest.
	Hostnames     []string `json:"hostnames"`
	MoreHostnames int      `json:"more_hostnames,omitempty"`
	// Name is the stat_prefix, and Document the ID of the document that generated the route.
	Name     string `json:"name"`
	Document string `json:"document,omitempty"`
	// Backends are the first of the route's clusters. MoreBackends counts the rest.
	Backends     []SiteBackend `json:"backends"`
	MoreBackends int           `json:"more_backends,omitempty"`
	Traffic      StreamTraffic `json:"traffic"`
}

// StreamTraffic describes the connections of a [StreamRoute] during a window. A connection of a UDP
// route is a session: the datagrams from one client address and port.
type StreamTraffic struct {
	// Health is one of the Traffic constants, and Reason explains it.
	Health string `json:"health"`
	Reason string `json:"reason,omitempty"`
	// Connections counts those that began during the window. Both are nil without metrics.
	Connections          *int64   `json:"connections,omitempty"`
	ConnectionsPerSecond *float64 `json:"connections_per_second,omitempty"`
	// Shared is set if the figures include another route with the same name.
	Shared bool `json:"shared,omitempty"`
	// Partial is set if the figures lack some of the fleet's proxies.
	Partial bool `json:"partial,omitempty"`
}

// StreamRoutes is a page of stream routes, worst first.
type StreamRoutes struct {
	Items []StreamRoute `json:"items"`
	Next  string        `json:"next,omitempty"`
	// Total counts the routes on all pages.
	Total   int           `json:"total"`
	Missing []MissingNode `json:"missing,omitempty"`
}
