package wire

import "time"

// Values of [Site.Source].
const (
	// SiteFromExpose is a site that "ecpctl expose", the console or PATCH manages.
	SiteFromExpose = "expose"
	// SiteFromDocuments is a site from other Gateway API documents.
	SiteFromDocuments = "documents"
	// SiteFromRaw is a site from Envoy resources.
	SiteFromRaw = "raw"
)

// SiteSlow is the health of a site at which half of the responses take a second or more to begin.
// A site's other health values are SiteMaintenance and the Traffic constants.
const SiteSlow = "slow"

// SiteMaintenance is the health of a site that responds with its maintenance page.
const SiteMaintenance = "maintenance"

// Site is a domain of a fleet's virtual hosts, merged over listeners.
type Site struct {
	// Host is in lower case and has no port. It may be a wildcard. A site of expose that serves all
	// other hostnames on a port is named :PORT.
	Host   string   `json:"host"`
	Fleet  string   `json:"fleet"`
	Source string   `json:"source"`
	URLs   []string `json:"urls"`
	// Protection names the kinds of access control that any of the site's routes enables.
	Protection []string `json:"protection"`
	// PartialProtection has the items of Protection that one of the routes that forward lacks.
	PartialProtection []string `json:"partial_protection,omitempty"`
	// Policies are the IDs of the policies that apply to any of the site's routes.
	Policies []string `json:"policies,omitempty"`
	// Backends are the first of the site's clusters. MoreBackends counts the rest.
	Backends     []SiteBackend    `json:"backends"`
	MoreBackends int              `json:"more_backends,omitempty"`
	Certificate  *SiteCertificate `json:"certificate,omitempty"`
	// AliasOf is the main name of the site that has Host as an alias. Spec is then that site's.
	AliasOf string `json:"alias_of,omitempty"`
	// Spec is set only for SiteFromExpose. Lists omit its maintenance page, unless they select a host.
	Spec *SiteSpec `json:"spec,omitempty"`
	// Version is set with Spec. It changes with the site's own documents, passwords and client secret, but
	// not with its Gateway or its certificate.
	Version string      `json:"version,omitempty"`
	Traffic SiteTraffic `json:"traffic"`
	// Readiness says whether the site is live. Lists omit it, unless they select a host.
	Readiness *SiteReadiness `json:"readiness,omitempty"`
	// Rules are the first of the site's routes that forward requests. MoreRules counts the rest. Lists
	// omit both, unless they select a host.
	Rules     []SiteRule `json:"rules,omitempty"`
	MoreRules int        `json:"more_rules,omitempty"`
	// Timeline has the window's completed intervals, oldest first, and Changes the site's recent changes,
	// newest first. LastChange is the last of them before the site or one of its rules began to fail.
	// Lists omit all three, unless they select a host.
	Timeline   []SiteInterval     `json:"timeline,omitempty"`
	Changes    []SiteHistoryEntry `json:"changes,omitempty"`
	LastChange *SiteHistoryEntry  `json:"last_change,omitempty"`
	// Missing names the nodes whose proxies are not in Traffic. Lists have it once, in [Sites].
	Missing []MissingNode `json:"missing,omitempty"`
}

// SiteInterval counts a site's requests during 30 seconds. A 4xx is neither a success nor an error.
type SiteInterval struct {
	From      time.Time `json:"from"`
	Successes float64   `json:"successes"`
	Errors    float64   `json:"errors"`
}

// Values of [SiteHistoryEntry.Kind].
const (
	SiteChangeRevision  = "revision"
	SiteChangeEndpoints = "endpoints"
	SiteChangeSecret    = "secret"
)

// SiteHistoryEntry is a change that affected a site.
type SiteHistoryEntry struct {
	Kind string `json:"kind"`
	// Name is the number of the revision, or the name of the service or secret.
	Name   string    `json:"name"`
	At     time.Time `json:"at"`
	Detail string    `json:"detail,omitempty"`
	// By is the author. It is empty for a deletion and for service discovery.
	By string `json:"by,omitempty"`
	// Message is set only for a revision.
	Message string `json:"message,omitempty"`
	// Revert is the command that restores the state before the change, if there is one. It also reverts
	// the fleet's LaterRevisions.
	Revert         string `json:"revert,omitempty"`
	LaterRevisions uint64 `json:"later_revisions,omitempty"`
	// RevertTo is the revision or version that Revert restores.
	RevertTo uint64 `json:"revert_to,omitempty"`
	// RevertOnly is the command that undoes only this revision, unless a later one conflicts with it.
	RevertOnly string `json:"revert_only,omitempty"`
}

// Sites is a page of sites, worst first.
type Sites struct {
	Items []Site `json:"items"`
	Next  string `json:"next,omitempty"`
	// Total counts the sites on all pages.
	Total int `json:"total"`
	// Truncated names the fleets whose configuration is too large to list all their sites.
	Truncated []string      `json:"truncated,omitempty"`
	Missing   []MissingNode `json:"missing"`
	// RolledBack has, by fleet, why the selected host is missing, if a rollback has removed its site.
	RolledBack map[string]SiteReadiness `json:"rolled_back,omitempty"`
}

// SiteBackend is a cluster to which a site forwards requests.
type SiteBackend struct {
	Cluster string `json:"cluster"`
	// Service is set if the cluster gets its endpoints from this control plane.
	Service string `json:"service,omitempty"`
	// Endpoints are the first of the cluster's current addresses. MoreEndpoints counts the rest.
	Endpoints     []string `json:"endpoints"`
	MoreEndpoints int      `json:"more_endpoints,omitempty"`
	// Problem says why the configuration makes requests to the cluster fail.
	Problem string `json:"problem,omitempty"`
	// Traffic is set only if the site splits its requests, and proxies send metrics. Lists omit it, unless
	// they select a host.
	Traffic *SiteBackendTraffic `json:"traffic,omitempty"`
}

// SiteBackendTraffic counts the responses of a cluster during a window.
type SiteBackendTraffic struct {
	Requests     int64 `json:"requests"`
	ClientErrors int64 `json:"client_errors"`
	// Errors are 5xx responses, including the proxy's own when it cannot reach the cluster.
	Errors int64 `json:"errors"`
	// Shared is set if other sites use the cluster, so that their requests count too.
	Shared bool `json:"shared,omitempty"`
}

// SiteCertificate is the secret with which a site terminates TLS. Of several, it is the one that is
// missing or expires first.
type SiteCertificate struct {
	Secret string `json:"secret"`
	// Expires and DaysLeft are absent while the fleet has no such secret, or the certificate has not been
	// issued yet. DaysLeft is negative once the certificate has expired.
	Expires  time.Time `json:"expires,omitzero"`
	DaysLeft *int      `json:"days_left,omitempty"`
	// RenewCommand is set if the certificate was issued automatically, but is no longer renewed. It is
	// the command that resumes the renewals.
	RenewCommand string `json:"renew_command,omitempty"`
}

// SiteTraffic describes the requests to a site or to one of its routes during a window.
type SiteTraffic struct {
	Health string `json:"health"`
	// Reason is the most frequent cause of failures. For TrafficNoData, it gives the remedy.
	Reason            string  `json:"reason"`
	Requests          int64   `json:"requests"`
	RequestsPerSecond float64 `json:"requests_per_second"`
	// ClientErrorPercent is the share of 4xx responses. ErrorPercent is that of 5xx responses, cut-off
	// responses and gRPC server errors. Both are nil for TrafficNoData.
	ClientErrorPercent *float64 `json:"client_error_percent,omitempty"`
	ErrorPercent       *float64 `json:"error_percent,omitempty"`
	// SlowPercent is the share of responses whose headers took a second or more.
	SlowPercent float64 `json:"slow_percent,omitempty"`
	// P50Ms and P99Ms last until the end of the response. They are nil if no request was timed.
	P50Ms *float64 `json:"p50_ms,omitempty"`
	P99Ms *float64 `json:"p99_ms,omitempty"`
	// LoggedFailures counts the failures in the request log. It is set only for TrafficNoData.
	LoggedFailures int64 `json:"logged_failures,omitempty"`
	// Estimated is set if only some proxies send a request log, and its counts were scaled up.
	Estimated bool `json:"estimated"`
	// Partial says what the figures lack, if anything.
	Partial string `json:"partial,omitempty"`
}

// SiteRule is a route of a site that forwards requests.
type SiteRule struct {
	Name string `json:"name,omitempty"`
	// Match describes the path matcher. Conditions describe the other matchers.
	Match      string   `json:"match"`
	Conditions []string `json:"conditions,omitempty"`
	// Clusters refer to [Site.Backends].
	Clusters []string `json:"clusters"`
	// Policies are the IDs of the route's effective policies.
	Policies []string `json:"policies,omitempty"`
	// Metrics is nil if the route has no stat_prefix.
	Metrics *RouteMetrics `json:"metrics,omitempty"`
	// Traffic is the same for routes with the same Metrics, such as the matches of a Gateway API rule.
	Traffic SiteTraffic `json:"traffic"`
}

// RouteMetrics has the values of the labels envoy.virtual_host and envoy.route, by which the metrics
// report and Prometheus identify a route.
type RouteMetrics struct {
	VirtualHost string `json:"virtual_host"`
	Route       string `json:"route"`
}
