package agentapi

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"
)

// Facts describe a machine for operators. Points in time are sent as ages, so that they are correct
// even if the machine's clock is not.
type Facts struct {
	AgentVersion       string `json:"agent_version,omitempty"`
	AgentUptimeSeconds int64  `json:"agent_uptime_seconds,omitempty"`
	// Envoy is nil while no Envoy is running.
	Envoy *Envoy `json:"envoy,omitempty"`
	// Health is nil if the agent is too old to drain its machine.
	Health *Health `json:"health,omitempty"`
	// InstalledEnvoyVersion is set if the installed binary differs from the running one.
	InstalledEnvoyVersion string `json:"installed_envoy_version,omitempty"`
	// Orders is set if the agent carries out orders. Order describes the latest one, until the next.
	Orders bool         `json:"orders,omitempty"`
	Order  *OrderResult `json:"order,omitempty"`
	// Probes is set if the agent ignores the listeners and clusters of probes. It is always set,
	// because nodes of the previous release send no probes to an agent without it.
	Probes bool `json:"probes,omitempty"`
	// CannotOverlap is the reason why a second Envoy cannot run beside the active one, if there is one.
	CannotOverlap string `json:"cannot_overlap,omitempty"`
	// CertificateExpiry is the expiry of the certificate in Envoy's SDS file.
	CertificateExpiry time.Time `json:"certificate_expiry,omitzero"`
	// Cache is nil if the machine has no valid cache.
	Cache *Cache `json:"cache,omitempty"`
	// Crashes counts Envoy's unexpected exits since the agent started.
	Crashes  int   `json:"crashes,omitempty"`
	LastExit *Exit `json:"last_exit,omitempty"`
	// HangAgeSeconds is the time since an Envoy was last replaced because it hung. Unlike LastExit, it
	// outlasts a later crash.
	HangAgeSeconds *int64 `json:"hang_age_seconds,omitempty"`
	// Stall is the active Envoy's stall, or else one that has just ended its predecessor.
	Stall *Stall `json:"stall,omitempty"`
	// Problems are the agent's current failures, such as a full disk, one sentence each.
	Problems []string `json:"problems,omitempty"`
	// Truncated is set if lists were shortened to fit MaxRequestBytes.
	Truncated bool `json:"truncated,omitempty"`
}

// Stall describes an Envoy with a stuck thread.
type Stall struct {
	// AgeMillis is the time since the thread got stuck.
	AgeMillis uint32 `json:"age_millis"`
	// Killed is set if that Envoy was replaced, or has exited.
	Killed bool `json:"killed,omitempty"`
}

// Unresponsive is the state of an Envoy whose admin interface or worker thread does not respond.
const Unresponsive = "unresponsive"

// Envoy describes the active Envoy process.
type Envoy struct {
	Version string `json:"version,omitempty"`
	// State is Envoy's server state in lower case, such as "initializing" or "live".
	State         string `json:"state,omitempty"`
	UptimeSeconds int64  `json:"uptime_seconds,omitempty"`
	MemoryBytes   uint64 `json:"memory_bytes,omitempty"`
	// FromCache is set while Envoy serves the cached configuration and has not reached a node.
	FromCache      bool            `json:"from_cache,omitempty"`
	Clusters       []ClusterHealth `json:"clusters,omitempty"`
	UnhealthyHosts []UnhealthyHost `json:"unhealthy_hosts,omitempty"`
}

// ClusterHealth counts the hosts of an upstream cluster.
type ClusterHealth struct {
	Name    string `json:"name"`
	Healthy int    `json:"healthy"`
	Total   int    `json:"total"`
}

// UnhealthyHost is an upstream host to which Envoy sends no traffic.
type UnhealthyHost struct {
	Cluster string `json:"cluster"`
	Address string `json:"address"`
	// Reason has Envoy's health flags, such as "failed_active_health_check".
	Reason string `json:"reason,omitempty"`
}

// MaxUnhealthyHosts is the maximum number of unhealthy hosts in a report.
const MaxUnhealthyHosts = 50

// Cache describes the machine's cold-start snapshot.
type Cache struct {
	Revision   uint64 `json:"revision"`
	AgeSeconds int64  `json:"age_seconds"`
}

// Exit describes an unexpected exit of Envoy.
type Exit struct {
	// Instance identifies the process, so that the nodes record each exit once.
	Instance   string `json:"instance"`
	AgeSeconds int64  `json:"age_seconds"`
	// Code is nil if a signal ended the process, or if the agent was not its parent.
	Code *int `json:"code,omitempty"`
	// Signal is a name such as "SIGSEGV".
	Signal       string `json:"signal,omitempty"`
	OOMKilled    bool   `json:"oom_killed,omitempty"`
	EnvoyVersion string `json:"envoy_version,omitempty"`
	// Hang is set if Envoy was killed because it hung. Package wire has the values.
	Hang string `json:"hang,omitempty"`
	// Log has the critical log lines, oldest first.
	Log []string `json:"log,omitempty"`
}

// encode returns the request's JSON, shortening its lists until it fits MaxRequestBytes. Healthy
// clusters are dropped first. The caller's data is not modified.
func (r SyncRequest) encode() ([]byte, error) {
	var envoy Envoy
	var exit Exit
	if r.Facts.Envoy != nil {
		envoy, r.Facts.Envoy = *r.Facts.Envoy, &envoy
	}
	if r.Facts.LastExit != nil {
		exit, r.Facts.LastExit = *r.Facts.LastExit, &exit
	}
	if len(envoy.UnhealthyHosts) > MaxUnhealthyHosts {
		envoy.UnhealthyHosts, r.Facts.Truncated = envoy.UnhealthyHosts[:MaxUnhealthyHosts], true
	}
	envoy.Clusters = slices.SortedStableFunc(slices.Values(envoy.Clusters), func(a, b ClusterHealth) int {
		return cmp.Compare(b.Total-b.Healthy, a.Total-a.Healthy)
	})
	for {
		body, err := json.Marshal(r)
		if err != nil || len(body) <= MaxRequestBytes {
			return body, err
		}
		r.Facts.Truncated = true
		// Each list may keep a quarter of the space, so that a long one does not displace the others.
		if !shorten(&envoy.Clusters) && !shorten(&envoy.UnhealthyHosts) && !shorten(&exit.Log) &&
			!shorten(&r.Facts.Problems) {
			r.Facts = Facts{
				Truncated: true, Health: r.Facts.Health, Orders: r.Facts.Orders, Order: r.Facts.Order, Probes: r.Facts.Probes,
			}
			return json.Marshal(r)
		}
	}
}

// shorten drops the end of a list that takes more than its share of a request.
func shorten[T any](list *[]T) bool {
	const share = MaxRequestBytes/4 - 512
	if encoded, err := json.Marshal(*list); err != nil || len(encoded) <= share {
		return false
	}
	*list = (*list)[:len(*list)*7/8]
	return true
}
