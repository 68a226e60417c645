// Package impact compares two revisions of a fleet by site and rule. It reads Envoy resources, so it
// also works for fleets without documents. Its functions are pure and safe for concurrent use.
//
// Listeners and route configurations are indexed in their encoded form. Only the virtual hosts that a
// change can affect are decoded. Matcher trees have no rules here, and any change to them is unsafe.
package impact

// Diff is the difference between two revisions, as visitors notice it.
type Diff struct {
	// Changes has the added, removed and changed rules.
	Changes []Change
	// Renamed has the unchanged rules whose Stats or Logs differ, with only Site, Rule, Old and New.
	Renamed []Change
	// Unsafe names a difference that must not be reverted automatically, as in "it also changes the
	// login of wiki.example.com". It is empty only if every difference is known to be a backend, a
	// rewrite, a timeout, or a new site that shadows nothing.
	Unsafe string
	// Truncated means that Changes is incomplete, because the difference is too large. Unsafe is set too.
	Truncated bool
}

// Change is a rule that differs. Rules are identified by their match, because inserting one
// renumbers the others.
type Change struct {
	// Site and Rule are unique within a Diff, and the same in every Diff. A site's rules with the same
	// match count as one, even on different listeners.
	Site, Rule string
	// Old is nil for an added rule, and New for a removed one.
	Old, New *Route
	// Partial means that Old and New omit the separate listeners on which the rule is unchanged.
	Partial bool
	Aspects Aspect
	// SiteDeleted is set if the whole site is gone, and no added site has taken over its backends.
	// A renamed site may be a typing error.
	SiteDeleted bool
	// Detail describes the change, as in "backend 10.0.0.5:8080 -> 10.0.0.5:8088".
	Detail string
	// Peers are some of the unchanged rules that use one of this rule's old backends.
	Peers []Peer
}

// Peer is an unchanged rule. Its names may still differ between the revisions.
type Peer struct {
	Site, Rule string
	Old, New   Route
}

// Route has the names under which proxies report a rule's requests in one revision.
type Route struct {
	// Stats are the names of its statistics (see names.RouteStat), and Logs its route names in the
	// request log. Other rules may share them.
	Stats, Logs []string
	// Fixed marks a redirect or a fixed response that the author asked for. The error response that
	// replaces an invalid backend or policy is not one.
	Fixed bool
	// Hidden marks a rule that gets no requests, because the site responds with its maintenance page.
	Hidden bool
	// SmallestShare is the part of the requests that the smaller side of "ecpctl expose --split" gets, or 0.
	SmallestShare float64
}

// Aspect is a set of the ways in which a rule differs.
type Aspect uint8

// The aspects of a rule.
const (
	// Backend covers addresses, services and weights, and a backend that has become invalid.
	Backend Aspect = 1 << iota
	// Protocol covers TLS and the HTTP version towards the backend.
	Protocol
	// Rewrite covers the path and host that the backend receives.
	Rewrite
	Timeout
	// Protection covers logins, allow lists, limits and client certificates.
	Protection
	Other
	// Balancing covers load balancing and health checks, which cannot make a backend refuse connections.
	Balancing
)
